package io.mirrorctl.cli.attach;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import org.jspecify.annotations.Nullable;

/**
 * What came of writing all again that may be lost.
 *
 * @param bytes that the array has taken
 * @param refused what it has not taken
 * @param refusal why; null if it has taken all
 */
record WrittenAgain(long bytes, List<UnflushedData.Write> refused, @Nullable IOException refusal) {
  /** There was nothing that may be lost. */
  static final WrittenAgain NOTHING = new WrittenAgain(0, List.of(), null);

  /**
   * Writes all that can be written. What the array has refused before is left to the next flush. So
   * is a write that takes too long, as it would end each connection, and all writes after it, which
   * may take as long.
   *
   * @throws IOException if the device is {@linkplain ArrayLink#isOver of no use any more}
   */
  static WrittenAgain to(BlockDevice device, UnflushedData unflushed) throws IOException {
    long again = 0;
    List<UnflushedData.Write> refused = new ArrayList<>();
    IOException refusal = null;
    List<UnflushedData.Write> writes = unflushed.writes();
    for (UnflushedData.Write write : writes) {
      if (write.refused()) {
        refused.add(write);
        continue;
      }
      int length = write.length();
      try {
        device.write(write.offset(), write.data().duplicate());
        again += length;
      } catch (IOException e) {
        if (ArrayLink.isOver(e)) {
          if (ArrayLink.isLate(e)) {
            writes.stream()
                .filter(left -> left.offset() >= write.offset())
                .forEach(left -> unflushed.refused(left, e));
          }
          throw e;
        }
        refused.add(write);
        refusal =
            new DeviceException(
                DeviceException.kindOf(e),
                "%d bytes at %d cannot be written again: %s"
                    .formatted(length, write.offset(), e.getMessage()),
                e);
      }
    }
    return new WrittenAgain(again, refused, refusal);
  }

  /** Whether the array has refused something for the first time. */
  boolean isWorse() {
    return refused.stream().anyMatch(write -> !write.refused());
  }
}
