package io.mirrorctl.nbd.server;

import java.lang.foreign.MemorySegment;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;

/**
 * A scanner that finds ranges of zeroes in read data, so that the server need not send those
 * ranges.
 *
 * <p>Scanning the data is cheap: a page of real data usually has a nonzero byte among its first
 * eight, and a page of zeroes can be checked at memory speed. A scan also finds more zeroes than
 * the device's allocation map shows, and querying that map would cost an extra call.
 */
final class ZeroRangeScanner {
  private static final int PAGE = 4096;

  /**
   * The minimum size of a hole in the middle of a read reply. Sending a shorter run of zeroes as a
   * hole would cost more in extra reply chunks than it saves in data.
   */
  private static final int MIN_HOLE_BYTES = 16 << 10;

  /**
   * The maximum number of data ranges and zero ranges into which one reply is split. The number is
   * limited because the client has to reassemble the ranges.
   */
  static final int MAX_RUNS = 64;

  private static final MemorySegment ZEROES =
      MemorySegment.ofBuffer(ByteBuffer.allocateDirect(PAGE));

  private ZeroRangeScanner() {}

  /**
   * Splits the buffer, from position 0 to its limit, into consecutive runs of data and of zeroes.
   */
  static List<NbdRequestResult.Run> of(ByteBuffer data) {
    MemorySegment segment = MemorySegment.ofBuffer(data);
    int length = data.limit();
    List<NbdRequestResult.Run> runs = List.of();
    int dataFrom = 0;
    int at = 0;
    while (at < length) {
      int zero = zeroLength(segment, data, at);
      boolean worthIt = zero >= MIN_HOLE_BYTES || zero == length;
      if (worthIt && runs.size() < MAX_RUNS - 2) {
        if (runs.isEmpty()) {
          runs = new ArrayList<>();
        }
        if (at > dataFrom) {
          runs.add(new NbdRequestResult.Run(dataFrom, at - dataFrom, false));
        }
        runs.add(new NbdRequestResult.Run(at, zero, true));
        dataFrom = at + zero;
      }
      at += Math.max(zero, PAGE);
    }
    if (runs.isEmpty()) {
      return List.of(new NbdRequestResult.Run(0, length, false));
    }
    if (dataFrom < length) {
      runs.add(new NbdRequestResult.Run(dataFrom, length - dataFrom, false));
    }
    return runs;
  }

  /**
   * Returns the length in bytes of the run of zeros that starts at {@code at}. The length is a
   * multiple of the page size, unless the run reaches the end of the data.
   */
  private static int zeroLength(MemorySegment segment, ByteBuffer data, int at) {
    int length = data.limit();
    int end = at;
    while (end < length) {
      int step = Math.min(PAGE, length - end);
      if (step >= Long.BYTES && data.getLong(end) != 0) {
        break;
      }
      if (MemorySegment.mismatch(segment, end, end + step, ZEROES, 0, step) >= 0) {
        break;
      }
      end += step;
    }
    return end - at;
  }
}
