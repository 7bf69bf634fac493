package io.mirrorctl.core.array;

import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.time.Duration;

/** The retry policy for adding a disk that other nodes cannot find yet. */
@FunctionalInterface
public interface SearchTime {
  /**
   * The default time that other nodes have to find a newly announced disk. The time is long enough
   * for a script or a waiting operator to react to the announcement.
   */
  Duration LIMIT = Duration.ofSeconds(30);

  /** The delay between two attempts. */
  Duration REST = Duration.ofMillis(500);

  /**
   * Waits until it is time to ask the other nodes again whether they have found the new disk.
   *
   * @param refusal the refusal of the node that has not found the disk
   * @throws IOException if the timeout has expired or the requesting client has disconnected;
   *     nothing is changed in that case
   */
  void await(RefusedByPeerException refusal) throws IOException;

  /**
   * Returns a policy that keeps retrying until the default timeout ({@link #LIMIT}) has elapsed.
   */
  static SearchTime limited(Env env) {
    long deadline = env.millis() + LIMIT.toMillis();
    return refusal -> {
      if (env.millis() >= deadline) {
        throw refusal;
      }
      rest(env);
    };
  }

  /** Waits for {@link #REST}. */
  static void rest(Env env) throws InterruptedIOException {
    try {
      env.sleep(REST);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException(
          "interrupted while waiting for the other nodes to find the new disk");
    }
  }
}
