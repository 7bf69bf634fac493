package io.mirrorctl.core.array.internal.atomic;

import static io.mirrorctl.core.array.internal.member.IoTask.uninterruptibly;

import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.internal.io.ArrayData;
import io.mirrorctl.core.array.internal.io.ArrayHalt;
import io.mirrorctl.core.array.internal.io.AtomicWriter;
import io.mirrorctl.core.array.internal.io.RangeLock;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.ClientLease;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.UnfinishedWriteException;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.RedoArea;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.ByteBuffer;
import java.util.Optional;

/**
 * Writes of which all is there or nothing, whatever happens: for every reader, on every member, and
 * after a power cut.
 *
 * <p>Each step is durable before the next one begins: the data is kept in the array's {@link
 * RedoArea}; it is written in place; nothing is kept any more. Only then the range goes: else newer
 * data could be there when the write is done again.
 *
 * <p>What the range holds is read before, to be put back if the write fails. So a block that no
 * member can read has to be written by an ordinary write first.
 */
public final class AtomicWrites implements AtomicWriter {
  private static final System.Logger LOG = System.getLogger(AtomicWrites.class.getName());

  /** Of a write that has begun: it goes on without its client. */
  private static final ClientLease BEGUN = new ClientLease(() -> true);

  private final RedoReservation redo;
  private final String name;
  private final RangeLock ranges;
  private final ArrayHalt halt;
  private final ClusterPort cluster;
  private final Env env;
  private final ArrayData data;
  private final AlignedBuffers buffers = AlignedBuffers.shared();
  private final int own;

  public AtomicWrites(
      RedoReservation redo,
      String name,
      RangeLock ranges,
      ArrayHalt halt,
      ClusterPort cluster,
      Env env,
      ArrayData data) {
    this.redo = redo;
    this.name = name;
    this.ranges = ranges;
    this.halt = halt;
    this.cluster = cluster;
    this.env = env;
    this.data = data;
    this.own = cluster.slot();
  }

  @Override
  public boolean arePossible() {
    return redo.area().isPresent();
  }

  /** See {@link io.mirrorctl.core.block.BlockDevice#writeAtomically}. */
  @Override
  public void write(long offset, ByteBuffer from) throws IOException {
    int length = from.remaining();
    data.checkRequest(offset, length);
    RedoArea area = redo.area().orElseThrow(this::missing);
    if (length == 0) {
      return;
    }
    while (!write(offset, from, area)) {
      // a member with larger sectors has come in
    }
    from.position(from.limit());
  }

  /** False, and nothing is written, if what it touches is not of whole sectors any more. */
  private boolean write(long offset, ByteBuffer from, RedoArea area) throws IOException {
    int length = from.remaining();
    long start = data.alignDown(offset);
    int span = (int) (data.alignUp(offset + length) - start);
    if (span > area.mostBytes()) {
      throw new DeviceException(
          IoFailure.INVALID,
          "%s: an atomic write of %d bytes is too large; at most %d are supported"
              .formatted(name, length, area.mostBytes()));
    }
    RedoPlace place = redo.place(area, own);
    try (var _ = ranges.acquire(data.verifier().toHold(start, span), place.range())) {
      data.checkNotStopping();
      if (!redo.area().equals(Optional.of(area))) { // it was given back, and may be elsewhere now
        throw missing();
      }
      if (!data.isAligned(start, span)) {
        return false;
      }
      writeHeld(place, start, span, (int) (offset - start), from);
      return true;
    }
  }

  /**
   * The caller has the ranges. Writes that wait for them take no memory.
   *
   * @param skip bytes of the span that stay as they are, in front of the data
   */
  private void writeHeld(RedoPlace place, long start, int span, int skip, ByteBuffer from)
      throws IOException {
    ByteBuffer old = buffers.acquire(span);
    ByteBuffer block = buffers.acquire(RedoArea.BLOCK_BYTES + span);
    try {
      data.read(start, old, true);
      block.put(RedoArea.BLOCK_BYTES, old.flip(), 0, span);
      block.put(RedoArea.BLOCK_BYTES + skip, from, from.position(), from.remaining());
      ClientLease.check();
      Void _ =
          BEGUN.run(() -> {
            write(place, start, block, old);
            return null;
          });
    } finally {
      buffers.release(block);
      buffers.release(old);
    }
  }

  private DeviceException missing() {
    return new DeviceException(IoFailure.NOT_SUPPORTED, name + " has no place for atomic writes");
  }

  /**
   * Writes it, or nothing.
   *
   * @param block as {@link RedoPlace#put} takes it
   * @param old what the range holds
   */
  private void write(RedoPlace place, long start, ByteBuffer block, ByteBuffer old)
      throws IOException {
    boolean kept = false;
    try {
      uninterruptibly(() -> place.put(block, start, env.wallClock().millis()));
      kept = true;
      ByteBuffer written = block.slice(RedoArea.BLOCK_BYTES, old.limit());
      uninterruptibly(() -> data.goOnWriting(start, written));
    } catch (IOException e) {
      if (kept) {
        takeBack(start, old);
      }
      forget(place);
      throw e;
    }
    forget(place);
  }

  /** No in-sync member could write all of it: what is there of it goes again. */
  private void takeBack(long start, ByteBuffer old) throws IOException {
    try {
      uninterruptibly(() -> data.goOnWriting(start, old));
    } catch (IOException e) {
      int half = (int) data.alignDown(old.limit() / 2);
      if (half > 0) {
        takeBack(start, old.slice(0, half));
        takeBack(start + half, old.slice(half, old.limit() - half));
      } else if (!isThere(start, old)) {
        halt("an atomic write could be neither completed nor rolled back", e);
      }
    }
  }

  /** What cannot be written may be so just because it never was. */
  private boolean isThere(long start, ByteBuffer old) {
    ByteBuffer now = ByteBuffer.allocate(old.limit());
    try {
      uninterruptibly(() -> data.read(start, now.clear(), true));
      return now.flip().equals(old);
    } catch (IOException e) {
      return false;
    }
  }

  /** From now on nobody does it again; if that cannot be made sure, nobody may write there. */
  private void forget(RedoPlace place) throws IOException {
    try {
      uninterruptibly(place::clear);
    } catch (IOException e) {
      if (cluster.isShared()) {
        halt("the end of an atomic write could not be recorded on any disk", e);
      }
      LOG.log(
          Level.WARNING,
          "{0}: atomic writes are disabled until its LUN is unmapped and mapped again: {1}",
          name,
          e.getMessage());
      try {
        uninterruptibly(() -> redo.keep(false));
      } catch (IOException also) {
        halt("the end of an atomic write could not be recorded on any disk", also);
      }
    }
  }

  private void halt(String reason, IOException cause) throws IOException {
    redo.leave();
    String text = "%s: %s".formatted(reason, cause.getMessage());
    halt.run(text + "; stop the array and assemble it again");
    throw cluster.isShared() ? new UnfinishedWriteException(text, cause) : cause;
  }
}
