package io.mirrorctl.core.copy;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.checksum.BlockChecksums;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.ChecksumArea;
import io.mirrorctl.core.format.ChecksumKind;
import io.mirrorctl.core.format.VolumeLayout;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.function.Consumer;

/**
 * Makes the data area of new member files equal to an image, and stores its checksums. Every piece
 * is read back from every member, and the checksums come from the image rather than the members.
 */
public final class MemberFiller {
  /**
   * A new member file.
   *
   * @param sharedWith receives the ranges that differ from the image, if the file was cloned from
   *     an unverified copy of it; empty if the file contains only zeroes
   */
  public record Member(BlockDevice device, Optional<Consumer<SectorRange>> sharedWith) {}

  private final List<Member> members;
  private final List<DataFinder> cloned;
  private final long dataOffset;
  private final long sizeBytes;
  private final ChecksumPageWriter checksums;
  private final TaskWindow<BlockChecksums> tasks;
  private final AlignedBuffers buffers = AlignedBuffers.shared();

  /** The end of the last piece. */
  private long position;

  private MemberFiller(List<Member> members, VolumeLayout layout, UUID array, Env env) {
    this.members = members;
    dataOffset = layout.dataOffsetBytes();
    sizeBytes = layout.sizeBytes();
    cloned =
        members.stream().map(one -> new DataFinder(one.device(), dataOffset + sizeBytes)).toList();
    checksums =
        new ChecksumPageWriter(
            new ChecksumArea(sizeBytes, layout.slots(), ChecksumArea.MAX_VALUES_PER_PAGE),
            ChecksumKind.COMBINED,
            array,
            this::writeToAll);
    tasks = new TaskWindow<>(env);
  }

  /** Fills the members durably. The part of the volume after the image contains zeroes. */
  public static void fill(
      List<Member> members, VolumeLayout layout, UUID array, ImageSource image, Env env)
      throws IOException {
    var filler = new MemberFiller(members, layout, array, env);
    try (var _ = filler.tasks) {
      image.transferTo(filler::accept);
      filler.finish();
    }
  }

  /**
   * Gives members that are complete clones of a snapshot's images its checksums, without reading
   * the data. The snapshot's checksums must be {@linkplain SnapshotReader#isCombined combined}.
   */
  public static void adopt(
      List<Member> members, VolumeLayout layout, UUID array, SnapshotReader snapshot, Env env)
      throws IOException {
    var filler = new MemberFiller(members, layout, array, env);
    RangeFinder ranges = DataRanges.ofEveryCopy(snapshot);
    long size = snapshot.description().sizeBytes();
    for (RangeFinder.Run run = ranges.next(0); run.start() < size; run = ranges.next(run.end())) {
      if (!run.isEmpty()) {
        filler.checksums.add(snapshot.checksums(run.start(), (int) (run.end() - run.start())));
      }
    }
    filler.position = size;
    filler.finish();
  }

  private void accept(long offset, ByteBuffer data) throws IOException {
    if (offset < position
        || offset > sizeBytes - data.remaining()
        || (offset | data.remaining()) % BLOCK_BYTES != 0) {
      throw new IOException(
          "the image has a misplaced piece of %d bytes at offset %d"
              .formatted(data.remaining(), offset));
    }
    eraseUpTo(offset);
    if (data.hasRemaining()) {
      if (tasks.isFull()) {
        checksums.add(tasks.take());
      }
      ByteBuffer piece = buffers.acquire(data.remaining()).put(data).flip();
      position += piece.remaining();
      tasks.start(() -> store(offset, piece));
    }
  }

  /** Removes what the cloned members have between two pieces. */
  private void eraseUpTo(long end) throws IOException {
    for (int i = 0; i < members.size(); i++) {
      long limit = dataOffset + end;
      long at = members.get(i).sharedWith().isPresent() ? dataOffset + position : limit;
      while (at < limit) {
        long next = cloned.get(i).skipHole(at);
        if (next == at) {
          next = cloned.get(i).endOfData(at, limit);
          members.get(i).device().writeZeroes(at, next - at, WriteOption.NONE);
        }
        at = next;
      }
    }
    position = end;
  }

  private BlockChecksums store(long offset, ByteBuffer piece) throws IOException {
    ByteBuffer found = buffers.acquire(piece.remaining());
    try {
      for (Member member : members) {
        if (member.sharedWith().isEmpty()) {
          DataRuns.forEach(offset, piece, (at, run) -> member.device().write(dataOffset + at, run));
          verify(member.device(), offset, piece, found);
        } else if (repair(member, offset, piece, found)) {
          verify(member.device(), offset, piece, found);
        }
      }
      return BlockChecksums.of(ChecksumKind.COMBINED, offset, piece);
    } finally {
      buffers.release(found);
      buffers.release(piece);
    }
  }

  /** Rewrites the blocks of a cloned member that differ, and returns whether there were any. */
  private boolean repair(Member member, long offset, ByteBuffer piece, ByteBuffer found)
      throws IOException {
    Consumer<SectorRange> differences = member.sharedWith().orElseThrow();
    try {
      member.device().read(dataOffset + offset, found.duplicate());
    } catch (IOException e) {
      if (DeviceException.kindOf(e) != IoFailure.MEDIUM) {
        throw e;
      }
      // The member shares the unreadable sectors of its image, until they are overwritten.
      member.device().write(dataOffset + offset, piece.duplicate());
      differences.accept(SectorRange.coveringBytes(offset, piece.remaining()));
      return true;
    }
    if (found.equals(piece)) {
      return false;
    }
    for (int at = 0; at < piece.remaining(); at += BLOCK_BYTES) {
      if (!found.slice(at, BLOCK_BYTES).equals(piece.slice(at, BLOCK_BYTES))) {
        member.device().write(dataOffset + offset + at, piece.slice(at, BLOCK_BYTES));
        differences.accept(SectorRange.coveringBytes(offset + at, BLOCK_BYTES));
      }
    }
    return true;
  }

  private void verify(BlockDevice member, long offset, ByteBuffer piece, ByteBuffer found)
      throws IOException {
    member.read(dataOffset + offset, found.duplicate());
    int difference = found.mismatch(piece);
    if (difference >= 0) {
      throw ArrayException.failed(
          "%s returned other data than was written to sector %d of the volume; check the disk of its pool, or choose other pools"
              .formatted(member.name(), (offset + difference) / SectorRange.SECTOR_BYTES));
    }
  }

  private void writeToAll(long offset, ByteBuffer blocks) throws IOException {
    for (Member member : members) {
      member.device().write(dataOffset + offset, blocks.duplicate());
    }
  }

  private void finish() throws IOException {
    eraseUpTo(sizeBytes);
    while (!tasks.isEmpty()) {
      checksums.add(tasks.take());
    }
    checksums.finish();
    for (Member member : members) {
      member.device().flush();
    }
  }
}
