package io.mirrorctl.core.format;

/** The result of reading the header of a bitmap slot. */
public sealed interface BitmapHeaderReadResult {

  /** A header whose fields are all in range. Even a valid header can mark the bitmap as stale. */
  record Valid(BitmapHeader header) implements BitmapHeaderReadResult {}

  /**
   * The result for an area that contains only zeroes, which means that no header was ever written
   * there.
   */
  record Absent() implements BitmapHeaderReadResult {}

  /**
   * The result for an area that contains foreign data, or a header with an invalid value. The
   * slot's bits cannot be used.
   */
  record Corrupt(String field, String expected, String found) implements BitmapHeaderReadResult {
    @Override
    public String toString() {
      return "bitmap header is corrupt: %s is %s, expected %s".formatted(field, found, expected);
    }
  }

  /**
   * A header of a kind that this engine does not support.
   *
   * @param header the header, for display only; its values are not validated
   * @param reason a human-readable explanation
   */
  record Unsupported(BitmapHeader header, String reason) implements BitmapHeaderReadResult {}
}
