package io.mirrorctl.core;

import java.util.Random;
import java.util.function.Consumer;

/**
 * Values by chance for a property that has to hold for all of them. The same ones in every run;
 * every eighth number is one of its bounds, where faults like to be.
 */
public final class Draw {
  private final Random random;

  private Draw(long seed) {
    this.random = new Random(seed);
  }

  /** Checks a property for so many draws; a failure tells which draw it was. */
  public static void times(int tries, Consumer<Draw> property) {
    for (int seed = 0; seed < tries; seed++) {
      try {
        property.accept(new Draw(Seeds.first() + seed));
      } catch (AssertionError | RuntimeException e) {
        throw new AssertionError("draw %d of %d: %s".formatted(seed, tries, e.getMessage()), e);
      }
    }
  }

  /** One of these two, or a number between them. */
  public long between(long min, long max) {
    return switch (random.nextInt(16)) {
      case 0 -> min;
      case 1 -> max;
      default -> max == Long.MAX_VALUE ? random.nextLong(min, max) : random.nextLong(min, max + 1);
    };
  }

  /** One of these two, or a number between them. */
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
