package io.mirrorctl.net;

/**
 * Decides whether a reader asks its socket again and again for a moment before it sleeps: a client
 * on this host that waits for each answer often sends its next request sooner than a thread wakes
 * up. Where that fails it is left out, ever longer, as it costs processor time.
 *
 * <p>Threading: used by the reading thread.
 */
final class Polling {
  /** A client needs 20 to 40 µs for an answer and its next request. */
  static final long NANOS = 50_000;

  private static final int LONGEST_PAUSE = 1023;

  private int pause;
  private int left;

  /** Whether to do it for the next read. */
  boolean isWorthwhile() {
    if (left > 0) {
      left--;
      return false;
    }
    return true;
  }

  /** Records whether something has come in time. */
  void ended(boolean found) {
    pause = found ? 0 : Math.min(2 * pause + 1, LONGEST_PAUSE);
    left = pause;
  }
}
