package io.mirrorctl.node.answer;

import java.util.Locale;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * A size as users type it: a number with K, M, G or T (1024-based), or {@code max}.
 *
 * @param bytes the size; {@link Long#MAX_VALUE} for {@code max}
 */
public record ByteSize(long bytes) {
  /** The largest possible size. */
  public static final ByteSize MAX = new ByteSize(Long.MAX_VALUE);

  private static final Pattern SYNTAX = Pattern.compile("(\\d{1,18})(?:([kmgt])(?:i?b)?|b)?");
  private static final String UNITS = "kmgt";
  private static final String[] UNIT_NAMES = {"bytes", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"};

  /**
   * Parses a size.
   *
   * @throws IllegalArgumentException if the text is not a valid size
   */
  public static ByteSize parse(String text) {
    String lower = text.strip().toLowerCase(Locale.ROOT);
    if (lower.equals("max")) {
      return MAX;
    }
    Matcher matcher = SYNTAX.matcher(lower);
    if (!matcher.matches()) {
      throw new IllegalArgumentException(
          "\"%s\" is not a valid size: a number is expected, with an optional suffix (K, M, G or T), or the word max"
              .formatted(text));
    }
    int shift = matcher.group(2) == null ? 0 : 10 * (1 + UNITS.indexOf(matcher.group(2)));
    long number = Long.parseLong(matcher.group(1));
    if (number > (Long.MAX_VALUE - 1) >> shift) {
      throw new IllegalArgumentException("the size %s is too large".formatted(text));
    }
    return new ByteSize(number << shift);
  }

  public boolean isMax() {
    return bytes == Long.MAX_VALUE;
  }

  /** Returns the size in human-readable form. */
  @Override
  public String toString() {
    return isMax() ? "max" : format(bytes);
  }

  /**
   * Formats a number of bytes in human-readable form: {@code 512 bytes}, {@code 64 MiB}, {@code
   * 10.3 GiB}.
   */
  public static String format(long bytes) {
    int unit = 0;
    while (unit < UNIT_NAMES.length - 1 && bytes >>> (10 * (unit + 1)) != 0) {
      unit++;
    }
    long unitBytes = 1L << (10 * unit);
    if (bytes % unitBytes == 0) {
      return "%d %s".formatted(bytes / unitBytes, bytes == 1 ? "byte" : UNIT_NAMES[unit]);
    }
    return String.format(Locale.ROOT, "%.1f %s", (double) bytes / unitBytes, UNIT_NAMES[unit]);
  }
}
