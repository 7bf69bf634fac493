package io.mirrorctl.cli.output;

import com.google.common.base.Ticker;
import io.mirrorctl.core.env.ByteSize;
import java.util.concurrent.TimeUnit;

/**
 * A progress display for work that is measured in bytes. The display also shows the speed and the
 * remaining time.
 *
 * <p>Threading: one thread at a time.
 */
public final class ByteProgressDisplay implements AutoCloseable {
  private final ConsoleProgressBar progress;
  private final String task;
  private final long totalBytes;
  private final Ticker ticker;
  private final long startNanos;

  /**
   * Creates the progress display.
   *
   * @param task the name of the work in one or two words
   */
  ByteProgressDisplay(ConsoleProgressBar progress, String task, long totalBytes, Ticker ticker) {
    this.progress = progress;
    this.task = task + " of " + ByteSize.format(totalBytes);
    this.totalBytes = totalBytes;
    this.ticker = ticker;
    this.startNanos = ticker.read();
  }

  /**
   * Updates the progress.
   *
   * @param bytes the total number of bytes processed; never less than in the previous call
   */
  public void update(long bytes) {
    if (totalBytes <= 0) {
      return;
    }
    double seconds = (double) Math.max(1, ticker.read() - startNanos) / TimeUnit.SECONDS.toNanos(1);
    double perSecond = bytes / seconds;
    String speed = ByteSize.format((long) perSecond) + "/s";
    progress.update(
        task,
        100.0 * bytes / totalBytes,
        bytes == 0 ? speed : speed + ", " + timeLeft(Math.round((totalBytes - bytes) / perSecond)));
  }

  /** Formats a remaining time, as in {@code 59 s left}. */
  public static String timeLeft(long seconds) {
    return seconds < 60
        ? seconds + " s left"
        : seconds < 3600
            ? "%d:%02d min left".formatted(seconds / 60, seconds % 60)
            : "%d:%02d h left".formatted(seconds / 3600, seconds % 3600 / 60);
  }

  @Override
  public void close() {
    progress.close();
  }
}
