package io.mirrorctl.core.array;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.function.LongConsumer;

/** Fills the disks of a new array with zeroes, all disks concurrently. */
final class DiskEraser {
  /** The size of one request, which must end within the timeout of a disk server. */
  private static final long PIECE_BYTES = 16L << 20;

  /** The amount after which the disks wait for each other, and progress is reported. */
  private static final long STEP_BYTES = 16 * PIECE_BYTES;

  private DiskEraser() {}

  /**
   * Zeroes the disks durably. The space before {@code dataOffsetBytes} comes last, so that an
   * interruption leaves the signatures by which a used disk is recognized.
   *
   * @param progress receives the number of bytes that are done on the largest disk
   */
  static void erase(List<BlockDevice> disks, long dataOffsetBytes, LongConsumer progress, Env env)
      throws IOException {
    long end = largestBytes(disks);
    for (long at = dataOffsetBytes; at < end; at += STEP_BYTES) {
      progress.accept(at - dataOffsetBytes);
      zeroAll(disks, at, at + STEP_BYTES, env);
    }
    flush(disks);
    zeroAll(disks, 0, dataOffsetBytes, env);
    flush(disks);
    progress.accept(end);
  }

  static long largestBytes(List<BlockDevice> disks) {
    return disks.stream().mapToLong(BlockDevice::sizeBytes).max().orElseThrow();
  }

  private static void flush(List<BlockDevice> disks) throws IOException {
    for (BlockDevice disk : disks) {
      disk.flush();
    }
  }

  private static void zeroAll(List<BlockDevice> disks, long start, long end, Env env)
      throws IOException {
    try {
      CompletableFuture.allOf(
              disks.stream()
                  .map(disk -> CompletableFuture.runAsync(() -> zero(disk, start, end), env.io()))
                  .toArray(CompletableFuture<?>[]::new))
          .join();
    } catch (CompletionException e) {
      if (e.getCause() instanceof UncheckedIOException failure) {
        throw failure.getCause();
      }
      throw e;
    }
  }

  private static void zero(BlockDevice disk, long start, long end) {
    long limit = Math.min(end, disk.sizeBytes());
    try {
      for (long at = start; at < limit; at += PIECE_BYTES) {
        disk.writeZeroes(at, Math.min(PIECE_BYTES, limit - at), WriteOption.NONE);
      }
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }
}
