package io.mirrorctl.core.pool;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.time.Duration;

/**
 * Signals that a working pool has a file, and is still opening it. The first access to a file after
 * a mount reads all its extents, which can take minutes. The file is neither missing nor faulty.
 */
public final class FileOpeningException extends DeviceException {
  private static final long serialVersionUID = 1L;

  /** The end of the message, by which a client recognizes this refusal of a server. */
  public static final String REASON = "its pool is still opening it; try again later";

  private static final Duration RETRY_DELAY = Duration.ofMillis(200);

  public FileOpeningException(String file) {
    super(IoFailure.GONE, file + ": " + REASON);
    selfExplanatory();
  }

  /** Repeats an attempt to open a file for as long as its pool is opening it. */
  public static <T> T await(Await.Task<T> attempt, Env env) throws IOException {
    long deadline = env.millis() + PoolActivity.LONGEST_OPERATION.toMillis();
    while (true) {
      try {
        return attempt.run();
      } catch (FileOpeningException e) {
        if (env.millis() >= deadline) {
          throw e;
        }
      }
      try {
        env.sleep(RETRY_DELAY);
      } catch (InterruptedException e) {
        Thread.currentThread().interrupt();
        throw new InterruptedIOException("interrupted while a pool was opening a file");
      }
    }
  }
}
