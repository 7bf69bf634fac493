package io.mirrorctl.core.env;

import java.math.BigDecimal;
import java.math.RoundingMode;
import java.util.Locale;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * A size as users type it: a number with an optional unit, or {@code max}. Units are powers of 1024
 * in every spelling, so {@code 1.5G}, {@code 1.5Gi}, {@code 1.5GB} and {@code 1.5 GiB} are equal.
 *
 * @param bytes the size; {@link Long#MAX_VALUE} for {@code max}
 */
public record ByteSize(long bytes) {
  /** The largest possible size. */
  public static final ByteSize MAX = new ByteSize(Long.MAX_VALUE);

  private static final Pattern SYNTAX =
      Pattern.compile("(\\d{1,19}|\\d{0,19}\\.\\d{1,20})\\h*(?:([kmgtpe])i?b?|b|bytes?)?");
  private static final String UNITS = "kmgtpe";
  private static final long MIB = 1 << 20;
  private static final long BLOCK_BYTES = 4096;
  private static final String[] UNIT_NAMES = {"bytes", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"};

  /**
   * Parses a size. A fraction of M or a larger unit is rounded up to a multiple of 4 KiB, so that
   * it consists of whole sectors on every disk. A fraction of K is rounded up to whole bytes.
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
          "\"%s\" is not a valid size: a number with an optional unit is expected, such as 512M or 1.5G, or the word max"
              .formatted(text));
    }
    long unit = matcher.group(2) == null ? 1 : 1L << (10 * (1 + UNITS.indexOf(matcher.group(2))));
    var number = new BigDecimal(matcher.group(1));
    if (unit == 1 && number.scale() > 0) {
      throw new IllegalArgumentException(
          "\"%s\" is not a valid size: a fraction needs a unit such as M or G".formatted(text));
    }
    BigDecimal step = BigDecimal.valueOf(unit < MIB ? 1 : BLOCK_BYTES);
    BigDecimal bytes =
        number
            .multiply(BigDecimal.valueOf(unit))
            .divide(step, 0, RoundingMode.CEILING)
            .multiply(step);
    if (bytes.compareTo(BigDecimal.valueOf(MAX.bytes)) >= 0) {
      throw new IllegalArgumentException(
          "the size %s is too large; it must be less than 8 EiB".formatted(text));
    }
    return new ByteSize(bytes.longValueExact());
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
