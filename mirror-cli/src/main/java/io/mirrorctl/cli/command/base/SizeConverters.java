package io.mirrorctl.cli.command.base;

import io.mirrorctl.core.env.ByteSize;
import picocli.CommandLine.ITypeConverter;
import picocli.CommandLine.TypeConversionException;

/** The converters of options whose values use the syntax of {@link ByteSize}. */
public final class SizeConverters {
  private SizeConverters() {}

  /** Parses a size, and reports an invalid one as a usage error of its option. */
  public static ByteSize size(String text) {
    try {
      return ByteSize.parse(text);
    } catch (IllegalArgumentException e) {
      throw new TypeConversionException(e.getMessage());
    }
  }

  /** Converts a size per second, which may end in {@code /s} as in progress reports. */
  public static final class Rate implements ITypeConverter<ByteSize> {
    @Override
    public ByteSize convert(String text) {
      return size(text.strip().replaceFirst("(?i)/s$", ""));
    }
  }

  /** Converts a sector size, such as {@code 512} or {@code 4K}. The command checks its value. */
  public static final class SectorBytes implements ITypeConverter<Integer> {
    @Override
    public Integer convert(String text) {
      try {
        // Earlier releases read an integer, which may have a sign.
        return text.matches("[+-]\\d+")
            ? Integer.parseInt(text)
            : Math.toIntExact(ByteSize.parse(text).bytes());
      } catch (IllegalArgumentException | ArithmeticException e) {
        throw new TypeConversionException(
            "\"%s\" is not a sector size, such as 512 or 4K".formatted(text));
      }
    }
  }
}
