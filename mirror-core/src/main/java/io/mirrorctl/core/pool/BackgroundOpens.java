package io.mirrorctl.core.pool;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.time.Duration;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;

/**
 * The files of a pool that are being opened. Each occupies one thread, however many callers ask for
 * it, and no caller waits for long.
 *
 * <p>Threading: thread-safe.
 *
 * @param <T> the result of opening a file
 */
public final class BackgroundOpens<T> {
  /** A handshake asks for its file twice, and must end within ten seconds. */
  private static final Duration WAIT = Duration.ofSeconds(4);

  private record Open<T>(CompletableFuture<T> result, long startMillis) {}

  private final Map<String, Open<T>> opens = new ConcurrentHashMap<>();
  private final DirectoryPool pool;
  private final Env env;

  public BackgroundOpens(DirectoryPool pool, Env env) {
    this.pool = pool;
    this.env = env;
  }

  /**
   * Starts a task unless one is running for the file, and waits briefly for the result.
   *
   * @throws FileOpeningException if the task is still running, and the pool is working
   */
  public T open(String file, Await.Task<T> task) throws IOException {
    pool.checkWorking();
    opens.values().removeIf(earlier -> earlier.result().isDone());
    Open<T> open =
        opens.computeIfAbsent(
            file, _ -> new Open<>(Await.start(env::ioWhenPossible, task), env.millis()));
    try {
      if (Await.completesWithin(open.result(), WAIT)) {
        return Await.join(open.result());
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException("interrupted while opening " + file);
    }
    String path = pool.path().resolve(file).toString();
    if (isOverdue(open)) {
      throw new PoolException(
          PoolException.Reason.FAILED,
          "%s has not opened in %d minutes; check the pool's disk and the kernel's log"
              .formatted(path, PoolActivity.LONGEST_OPERATION.toMinutes()));
    }
    throw new FileOpeningException(path);
  }

  /** Returns whether a task is running for the file, and the pool is working. Does not block. */
  public boolean isOpening(String file) {
    Open<T> open = opens.get(file);
    return open != null && !open.result().isDone() && !isOverdue(open) && !pool.activity().isHung();
  }

  private boolean isOverdue(Open<T> open) {
    return env.millis() - open.startMillis() >= PoolActivity.LONGEST_OPERATION.toMillis();
  }
}
