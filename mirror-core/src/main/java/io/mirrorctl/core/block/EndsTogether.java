package io.mirrorctl.core.block;

/**
 * How many ends of requests to wait for at a time. A mirrored write has two at about one time, and
 * with many requests, a few ends are delivered at the cost of one. But requests to a slow disk
 * count too, and may have no end for long: after each wait in vain more ends are delivered as they
 * come.
 *
 * <p>Threading: used by one thread.
 */
final class EndsTogether {
  /** Of so many waits, one is tried however often they are in vain. */
  private static final int MOST_LEFT_OUT = 1023;

  /** How many waits are left out after the next one in vain. */
  private int caution = 1;

  private int leftOut;

  /** The number to wait for now, of so many requests under way. */
  int wanted(int requests) {
    int wanted = of(requests);
    if (wanted > 1 && leftOut > 0) {
      leftOut--;
      return 1;
    }
    return wanted;
  }

  /** Hears how many came of those that were waited for. */
  void came(int wanted, int count) {
    if (wanted <= 1) {
      return;
    }
    if (count >= wanted) {
      caution = Math.max(1, caution / 2);
    } else {
      leftOut = caution;
      caution = Math.min(MOST_LEFT_OUT, 2 * caution + 1);
    }
  }

  /** The same where none of them can be slower than the others for long. */
  static int of(int requests) {
    return requests == 2 ? 2 : Math.clamp(requests / 4, 1, 8);
  }
}
