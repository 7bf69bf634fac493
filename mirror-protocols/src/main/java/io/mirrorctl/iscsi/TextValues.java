package io.mirrorctl.iscsi;

import com.google.common.base.Ascii;
import com.google.common.base.Splitter;
import com.google.common.io.BaseEncoding;
import java.util.Base64;
import java.util.List;
import java.util.Optional;
import java.util.OptionalInt;

/** How values of keys are written. */
final class TextValues {
  private TextValues() {}

  /** A number, decimal or in hex after 0x; empty if it is none of this range. */
  static OptionalInt number(String text, int least, int most) {
    boolean hex = isHex(text);
    String digits = hex ? text.substring(2) : text;
    if (!digits.matches(hex ? "[0-9A-Fa-f]{1,16}" : "[0-9]{1,18}")) {
      return OptionalInt.empty();
    }
    long number = Long.parseUnsignedLong(digits, hex ? 16 : 10);
    return number >= least && number <= most ? OptionalInt.of((int) number) : OptionalInt.empty();
  }

  /** Bytes, in hex after 0x or in base64 after 0b. */
  static Optional<byte[]> bytes(String text) {
    try {
      if (isHex(text)) {
        return Optional.of(BaseEncoding.base16().decode(Ascii.toUpperCase(text.substring(2))));
      }
      if (text.startsWith("0b") || text.startsWith("0B")) {
        return Optional.of(Base64.getDecoder().decode(text.substring(2)));
      }
    } catch (IllegalArgumentException e) {
      // neither
    }
    return Optional.empty();
  }

  /** As every initiator reads them. */
  static String hex(byte[] bytes) {
    return "0x" + BaseEncoding.base16().lowerCase().encode(bytes);
  }

  /** The choices of a list, best first. */
  static List<String> list(String text) {
    return Splitter.on(',').splitToList(text);
  }

  private static boolean isHex(String text) {
    return text.startsWith("0x") || text.startsWith("0X");
  }
}
