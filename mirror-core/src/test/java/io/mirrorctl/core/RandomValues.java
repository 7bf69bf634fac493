package io.mirrorctl.core;

import java.util.Random;
import java.util.function.Consumer;

/**
 * A source of random values for property-based tests. The values are the same in every run. Every
 * eighth number is one of its bounds, where bugs are most likely.
 */
public final class RandomValues {
  private final Random random;

  private RandomValues(long seed) {
    this.random = new Random(seed);
  }

  /** Checks a property the given number of times. A failure reports which attempt failed. */
  public static void times(int tries, Consumer<RandomValues> property) {
    for (int seed = 0; seed < tries; seed++) {
      try {
        property.accept(new RandomValues(Seeds.first() + seed));
      } catch (AssertionError | RuntimeException e) {
        throw new AssertionError("draw %d of %d: %s".formatted(seed, tries, e.getMessage()), e);
      }
    }
  }

  /** Returns a number from {@code min} to {@code max}, inclusive. */
  public long between(long min, long max) {
    return switch (random.nextInt(16)) {
      case 0 -> min;
      case 1 -> max;
      default -> max == Long.MAX_VALUE ? random.nextLong(min, max) : random.nextLong(min, max + 1);
    };
  }

  /** Returns a number from {@code min} to {@code max}, inclusive. */
  public int between(int min, int max) {
    return (int) between((long) min, max);
  }

  public long anyLong() {
    return between(Long.MIN_VALUE, Long.MAX_VALUE);
  }

  public int anyInt() {
    return between(Integer.MIN_VALUE, Integer.MAX_VALUE);
  }

  public boolean anyBoolean() {
    return random.nextBoolean();
  }

  public <T> T oneOf(T[] values) {
    return values[random.nextInt(values.length)];
  }

  public byte[] bytes(int count) {
    byte[] bytes = new byte[count];
    random.nextBytes(bytes);
    return bytes;
  }
}
