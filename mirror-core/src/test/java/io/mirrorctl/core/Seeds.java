package io.mirrorctl.core;

import java.util.stream.LongStream;

/**
 * Seeds of simulated lives, and other repetitions of one test. Each build runs a few of them, the
 * proof more, and {@code .ci/long} all. Tests that take them have the tag {@code seeds}.
 */
public final class Seeds {
  /** One of so many is run. */
  private static final int PART = Integer.getInteger("test.part", 64);

  private Seeds() {}

  /** How many of so many this build runs. */
  public static int count(int all) {
    return Math.ceilDiv(all, PART);
  }

  /** The seeds from 0 on. */
  public static LongStream of(int all) {
    return LongStream.range(0, count(all));
  }

  /** Whether this build runs the repetition of this name. */
  public static boolean has(String name) {
    return name.hashCode() % PART == 0;
  }

  /** Whether this build leaves nothing out. */
  public static boolean areAll() {
    return PART == 1;
  }
}
