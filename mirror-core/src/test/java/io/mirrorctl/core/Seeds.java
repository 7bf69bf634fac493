package io.mirrorctl.core;

import java.util.stream.LongStream;

/**
 * The seeds of simulations and other randomized tests. An ordinary build runs a fixed fraction of
 * them. {@code .ci/long} runs all of them, and then new ones that it derives from the commit.
 */
public final class Seeds {
  /** The full seed counts are divided by this number. */
  private static final int DIVISOR = Integer.getInteger("test.part", 12);

  private static final long FIRST = Long.getLong("test.firstSeed", 0);

  private Seeds() {}

  /** Returns how many repetitions this build runs, given the full count. */
  public static int count(int all) {
    return Math.ceilDiv(all, DIVISOR);
  }

  /** Returns the first seed of this build. */
  public static long first() {
    return FIRST;
  }

  /** Returns the consecutive seeds that this build runs, given the full count. */
  public static LongStream of(int all) {
    return LongStream.range(FIRST, FIRST + count(all));
  }

  /** Returns whether this build runs the full counts. */
  public static boolean isFullRun() {
    return DIVISOR == 1;
  }
}
