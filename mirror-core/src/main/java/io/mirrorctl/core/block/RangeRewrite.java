package io.mirrorctl.core.block;

import static com.google.common.base.Preconditions.checkArgument;

import com.google.common.collect.ImmutableRangeSet;
import com.google.common.collect.Lists;
import com.google.common.collect.Range;
import com.google.common.collect.RangeSet;
import com.google.common.collect.TreeRangeSet;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Comparator;
import java.util.List;
import org.jspecify.annotations.NullMarked;

/**
 * Moves the data in one range of a file to contiguous storage, while the file is in use. The data
 * is copied to a scratch file, and then cloned back. The file reads the same at every moment, and
 * after a crash. Holes, unwritten extents and blocks that change meanwhile stay as they are.
 *
 * <p>All changes of the file must pass through the given device.
 *
 * <p>Threading: one thread, and one rewrite of a file at a time.
 */
@NullMarked
public final class RangeRewrite implements AutoCloseable {
  /** Limits the seeks that a client's request can find ahead of it in the disk's queue. */
  private static final int EXTENTS_PER_READ = 8;

  /**
   * Each clone waits for all I/O to the file, while the changes of the range wait for all clones.
   */
  private static final int MAX_CLONES = 4;

  private final FileDevice file;
  private final List<MappedExtent> extents;

  private RangeRewrite(FileDevice file, List<MappedExtent> extents) {
    this.file = file;
    this.extents = extents;
  }

  /** Maps a range of 4096-byte blocks, without changing anything. */
  public static RangeRewrite begin(FileDevice file, long offset, int length) throws IOException {
    checkArgument((offset | length) % ChangeWatch.BLOCK_BYTES == 0, "the range has partial blocks");
    file.changeWatch().watch(Range.closedOpen(offset, offset + length));
    try {
      return new RangeRewrite(
          file, file.map(offset, length).stream().filter(MappedExtent::isWritten).toList());
    } catch (IOException | RuntimeException | Error e) {
      file.changeWatch().stop();
      throw e;
    }
  }

  /** Returns the written extents of the range. */
  public List<MappedExtent> extents() {
    return extents;
  }

  /**
   * Moves the most fragmented runs of data between the holes, unless many parts of them change
   * meanwhile.
   *
   * @param scratch a file on the same file system, which is a hole of at least the range's length
   * @return false if a fragmented run has been left where it was
   * @throws IOException if the copy cannot be made, differs from the data, or would not halve the
   *     number of fragments
   */
  public boolean moveThrough(FileDevice scratch) throws IOException {
    RangeSet<Long> chosen =
        ImmutableRangeSet.copyOf(
            runsOf(extents).asRanges().stream()
                .filter(run -> jumpsIn(run) > 0)
                .sorted(Comparator.comparingInt(this::jumpsIn).reversed())
                .limit(MAX_CLONES)
                .toList());
    List<MappedExtent> moved =
        extents.stream().filter(one -> chosen.contains(one.offset())).toList();
    try {
      copy(moved, scratch);
      RangeSet<Long> parts = file.changeWatch().freeze().intersection(chosen);
      if (parts.asRanges().size() > MAX_CLONES) {
        return false;
      }
      long at = 0;
      for (Range<Long> run : chosen.asRanges()) {
        for (Range<Long> part : parts.subRangeSet(run).asRanges()) {
          long start = part.lowerEndpoint();
          file.cloneFrom(scratch, at + start - run.lowerEndpoint(), start, lengthOf(part));
        }
        at += lengthOf(run);
      }
      return MappedExtent.jumps(moved) == MappedExtent.jumps(extents);
    } finally {
      // A write to a block that the scratch file still shares would move that block again.
      scratch.discard(0, scratch.sizeBytes(), WriteOption.NONE);
    }
  }

  private int jumpsIn(Range<Long> run) {
    return MappedExtent.jumps(extents.stream().filter(one -> run.contains(one.offset())).toList());
  }

  private void copy(List<MappedExtent> moved, FileDevice scratch) throws IOException {
    int bytes = Math.toIntExact(moved.stream().mapToLong(MappedExtent::length).sum());
    ByteBuffer data = AlignedBuffers.shared().acquire(bytes);
    ByteBuffer stored = AlignedBuffers.shared().acquire(bytes);
    try {
      int at = 0;
      for (List<MappedExtent> group : Lists.partition(moved, EXTENTS_PER_READ)) {
        for (Range<Long> run : runsOf(group).asRanges()) {
          file.read(run.lowerEndpoint(), data.slice(at, lengthOf(run)));
          at += lengthOf(run);
        }
      }
      scratch.write(0, data.duplicate(), WriteOption.NONE);
      scratch.flush();
      scratch.read(0, stored.duplicate());
      if (!stored.equals(data)) {
        throw new IOException("its disk has not stored what was written; check the disk");
      }
      if (2 * MappedExtent.jumps(scratch.map(0, bytes)) > MappedExtent.jumps(moved)) {
        throw new IOException("the free space of its file system is fragmented; free some space");
      }
    } finally {
      AlignedBuffers.shared().release(data);
      AlignedBuffers.shared().release(stored);
    }
  }

  /** Returns the ranges of the file that the extents cover, joined where they are adjacent. */
  private static RangeSet<Long> runsOf(List<MappedExtent> extents) {
    RangeSet<Long> runs = TreeRangeSet.create();
    extents.forEach(extent -> runs.add(Range.closedOpen(extent.offset(), extent.end())));
    return runs;
  }

  private static int lengthOf(Range<Long> range) {
    return Math.toIntExact(range.upperEndpoint() - range.lowerEndpoint());
  }

  /** Lets the changes proceed that wait for the end of the move. */
  @Override
  public void close() {
    file.changeWatch().stop();
  }
}
