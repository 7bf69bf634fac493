package io.mirrorctl.core.format;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.BlockDevice.Extent;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.OptionalLong;
import java.util.TreeSet;

/**
 * Looks whether there is anything on a disk, whatever it is: in all of its first and last MiB, and
 * in samples of what lies between and is no hole. Zeroes are nothing, and so are ones, which erased
 * flash memory returns.
 */
public final class PlainLook {
  private static final long END_BYTES = 1 << 20;
  private static final int STEP_BYTES = 64 << 10;
  private static final int SAMPLE_BYTES = 4096;
  private static final int SAMPLES = 64;
  private static final int MOST_QUESTIONS = 64;

  private final BlockDevice device;
  private final AlignedReader reader;

  public PlainLook(BlockDevice device, AlignedReader reader) {
    this.device = device;
    this.reader = reader;
  }

  /** Bytes that may hold something. */
  private record Stretch(long start, long length) {}

  /**
   * Where something is, in bytes; empty if nothing was seen.
   *
   * @param from what lies before is not looked at
   */
  public OptionalLong find(long from) throws IOException {
    long size = device.sizeBytes();
    long head = Math.min(size, END_BYTES);
    long tail = Math.max(head, size - END_BYTES);
    OptionalLong found = findIn(from, head);
    if (found.isEmpty()) {
      found = findIn(tail, size);
    }
    if (found.isPresent()) {
      return found;
    }
    for (long at : samples(stretches(head, tail))) {
      if (holds(at, SAMPLE_BYTES)) {
        return OptionalLong.of(at);
      }
    }
    return OptionalLong.empty();
  }

  private OptionalLong findIn(long from, long to) throws IOException {
    for (long at = from; at < to; at += STEP_BYTES) {
      if (holds(at, (int) Math.min(STEP_BYTES, to - at))) {
        return OptionalLong.of(at);
      }
    }
    return OptionalLong.empty();
  }

  private boolean holds(long offset, int length) throws IOException {
    ByteBuffer bytes = reader.read(offset, length);
    return !isFilledWith((byte) 0, bytes) && !isFilledWith((byte) 0xFF, bytes);
  }

  /** What the device does not know to be zeroes. Of a file in thousands of parts the end is one. */
  private List<Stretch> stretches(long from, long to) throws IOException {
    var stretches = new ArrayList<Stretch>();
    long at = from;
    for (int question = 0; at < to && question < MOST_QUESTIONS; question++) {
      for (Extent extent : device.extents(at, to - at)) {
        if (!extent.zero()) {
          stretches.add(new Stretch(at, extent.length()));
        }
        at += extent.length();
      }
    }
    if (at < to) {
      stretches.add(new Stretch(at, to - at));
    }
    return stretches;
  }

  /** The beginnings of stretches, and places at equal distances in all of them. */
  private static Iterable<Long> samples(List<Stretch> stretches) {
    var places = new TreeSet<Long>();
    long total = stretches.stream().mapToLong(Stretch::length).sum();
    long distance = Math.ceilDiv(total, (long) SAMPLES);
    int every = Math.ceilDiv(stretches.size(), SAMPLES);
    long next = 0; // counted from the beginning of its stretch
    for (int i = 0; i < stretches.size(); i++) {
      Stretch stretch = stretches.get(i);
      if (i % every == 0) {
        places.add(stretch.start());
      }
      for (; next < stretch.length(); next += distance) {
        places.add(stretch.start() + next);
      }
      next -= stretch.length();
    }
    return places;
  }

  public static boolean isFilledWith(byte value, ByteBuffer bytes) {
    int last = bytes.remaining() - 1;
    return last < 0
        || (bytes.get(bytes.position()) == value
            && bytes.slice(bytes.position(), last).equals(bytes.slice(bytes.position() + 1, last)));
  }

  public static boolean isZero(ByteBuffer bytes) {
    return isFilledWith((byte) 0, bytes);
  }
}
