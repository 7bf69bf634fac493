package io.mirrorctl.core.array.internal.io;

import io.mirrorctl.core.array.internal.member.DiskRequest.SlowReadException;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.member.ParallelMemberIo;
import io.mirrorctl.core.array.internal.membership.MemberIoQuiesceGate;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.SectorRange;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.nio.ByteBuffer;
import java.util.Optional;

/**
 * A reader that serves a read of a shared array from a member on this host, in place of a member
 * across the network. It returns only data for which it has an {@link IdenticalCopyProof}, so no
 * client can tell which member was read; see docs/protocols/sole-writer.md.
 *
 * <p>Offsets and lengths are in bytes. Threading: any thread.
 */
public final class LocalMemberReader {
  private final MemberSetManager members;
  private final MemberIoQuiesceGate gate;
  private final ReadMemberSelector selector;
  private final ReadRepair repair;
  private final ReadIntegrityHook integrity;
  private final IdenticalCopyProof proof;
  private final AlignedBuffers buffers = AlignedBuffers.shared();

  LocalMemberReader(
      MemberSetManager members,
      MemberIoQuiesceGate gate,
      ReadMemberSelector selector,
      ReadRepair repair,
      ReadIntegrityHook integrity,
      IdenticalCopyProof proof) {
    this.members = members;
    this.gate = gate;
    this.selector = selector;
    this.repair = repair;
    this.integrity = integrity;
    this.proof = proof;
  }

  /**
   * Returns the local member, if a read of the range should try it first. This method does not
   * block.
   */
  Optional<MirrorLeg> select(MemberSet set, long offset, int length) throws IOException {
    if (length == 0 || !proof.isAvailable()) {
      return Optional.empty();
    }
    SectorRange blocks = SectorAlignmentAdapter.coveringBlocks(offset, length);
    Optional<MirrorLeg> local =
        ReadBalancingStrategy.CLUSTERED.choose(
            set, offset / ReadBalancingStrategy.UNIT_BYTES, true, leg -> isUsable(leg, blocks));
    return local.isPresent()
            && crossesNetwork(set, offset, length)
            && (proof.needsPreparation(blocks) || proof.covers(blocks))
        ? local
        : Optional.empty();
  }

  private boolean isUsable(MirrorLeg leg, SectorRange blocks) {
    return leg.member().device().isOnThisHost()
        && leg.member().device().isConnected()
        && !leg.member().device().isLagging()
        && !leg.member().isWriteMostly()
        && !members.isFailing(leg.member())
        && leg.member().canRead(blocks.startBytes(), blocks.lengthBytes());
  }

  private boolean crossesNetwork(MemberSet set, long offset, int length) throws IOException {
    return selector.splitByMember(set, offset, length, Integer.MAX_VALUE, false).stream()
        .anyMatch(part -> !part.leg().member().device().isOnThisHost());
  }

  /** Returns whether a range consists of whole blocks, so that it can be read as it is. */
  static boolean isWholeBlocks(long offset, int length) {
    return SectorAlignmentAdapter.coveringBlocks(offset, length).lengthBytes() == length;
  }

  /** Returns whether whole blocks that were just read from a local member may be returned. */
  boolean accepts(long offset, ByteBuffer data) {
    return proof.proves(offset, data);
  }

  /**
   * Fills the buffer from the local member, if possible. A local copy that is corrupt or unreadable
   * is repaired, unless the caller holds the range lock.
   *
   * @return false if the caller must read the range in the usual way; the buffer's position is then
   *     unchanged
   */
  boolean read(long offset, ByteBuffer into, boolean rangeHeld) throws IOException {
    int length = into.remaining();
    if (select(members.current(), offset, length).isEmpty()) {
      return false;
    }
    SectorRange blocks = SectorAlignmentAdapter.coveringBlocks(offset, length);
    proof.prepare(blocks);
    if (!proof.covers(blocks)) {
      return false;
    }
    if (isWholeBlocks(offset, length)) {
      boolean done = readBlocks(offset, length, offset, into.slice(), rangeHeld);
      into.position(done ? into.limit() : into.position());
      return done;
    }
    ByteBuffer widened = buffers.acquire((int) blocks.lengthBytes());
    try {
      boolean done = readBlocks(offset, length, blocks.startBytes(), widened, rangeHeld);
      if (done) {
        into.put(widened.slice((int) (offset - blocks.startBytes()), length));
      }
      return done;
    } finally {
      buffers.release(widened);
    }
  }

  /** Reads the whole blocks that begin at {@code start} and cover the client's range. */
  private boolean readBlocks(
      long offset, int length, long start, ByteBuffer data, boolean rangeHeld) throws IOException {
    Optional<ParallelMemberIo.Failure> failure = Optional.empty();
    gate.enter();
    try {
      MirrorLeg local = select(members.current(), offset, length).orElse(null);
      if (local == null) {
        return false;
      }
      try {
        local.member().read(start, data.duplicate(), true);
      } catch (InterruptedIOException e) {
        throw e;
      } catch (SlowReadException e) {
        return false;
      } catch (IOException e) {
        failure = Optional.of(new ParallelMemberIo.Failure(local, e));
      }
    } finally {
      gate.exit();
    }
    if (failure.isPresent()) {
      repair.read(failure.get(), start, data.duplicate(), rangeHeld);
      return false;
    }
    if (accepts(start, data)) {
      return true;
    }
    var _ = integrity.verify(start, data, rangeHeld);
    return false;
  }
}
