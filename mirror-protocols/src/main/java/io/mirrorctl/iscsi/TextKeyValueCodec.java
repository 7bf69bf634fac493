package io.mirrorctl.iscsi;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.common.base.Ascii;
import com.google.common.base.CharMatcher;
import com.google.common.base.Splitter;
import com.google.common.io.BaseEncoding;
import java.io.ByteArrayOutputStream;
import java.nio.ByteBuffer;
import java.util.ArrayDeque;
import java.util.Base64;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.regex.Pattern;

/**
 * Utilities for the key-value text of iSCSI login and text requests, and for the encoding of its
 * values.
 */
final class TextKeyValueCodec {
  private TextKeyValueCodec() {}

  /**
   * Parses a decimal number, or a hexadecimal number with the prefix 0x. Returns an empty result if
   * the text is not a number in the given range.
   */
  static OptionalInt parseNumber(String text, int min, int max) {
    boolean hex = isHex(text);
    String digits = hex ? text.substring(2) : text;
    if (!digits.matches(hex ? "[0-9A-Fa-f]{1,16}" : "[0-9]{1,18}")) {
      return OptionalInt.empty();
    }
    long number = Long.parseUnsignedLong(digits, hex ? 16 : 10);
    return number >= min && number <= max ? OptionalInt.of((int) number) : OptionalInt.empty();
  }

  /** Parses a binary value, in hexadecimal with the prefix 0x or in base64 with the prefix 0b. */
  static Optional<byte[]> parseBytes(String text) {
    try {
      if (isHex(text)) {
        return Optional.of(BaseEncoding.base16().decode(Ascii.toUpperCase(text.substring(2))));
      }
      if (text.startsWith("0b") || text.startsWith("0B")) {
        return Optional.of(Base64.getDecoder().decode(text.substring(2)));
      }
    } catch (IllegalArgumentException e) {
      // The text is not valid in either encoding.
    }
    return Optional.empty();
  }

  /** Encodes bytes in hexadecimal, which every initiator understands. */
  static String hex(byte[] bytes) {
    return "0x" + BaseEncoding.base16().lowerCase().encode(bytes);
  }

  /** Splits a list value into its elements, with the most preferred element first. */
  static List<String> parseList(String text) {
    return Splitter.on(',').splitToList(text);
  }

  private static boolean isHex(String text) {
    return text.startsWith("0x") || text.startsWith("0X");
  }

  /**
   * A parser for the keys and values that an initiator sends in the data of login and text
   * requests.
   */
  static final class TextInput {
    /**
     * The maximum number of text bytes that an initiator can send in one negotiation. The limit is
     * higher than any real negotiation needs.
     */
    static final int MAX_BYTES = 16 << 10;

    private static final Pattern KEY = Pattern.compile("[A-Za-z][A-Za-z0-9.+@_#-]{0,62}");

    private final ByteArrayOutputStream partialText = new ByteArrayOutputStream();
    private int bytes;

    /** Signals that the text is not valid iSCSI text or is too long. */
    static final class MalformedException extends Exception {
      private static final long serialVersionUID = 1L;

      MalformedException(String message) {
        super(message, null, false, false);
      }
    }

    /**
     * Adds the data of a request, without modifying the buffer.
     *
     * @param continues whether the text continues in the next request, possibly in the middle of a
     *     key
     * @return all keys in their order, once the text is complete
     */
    Optional<Map<String, String>> add(ByteBuffer data, boolean continues)
        throws MalformedException {
      bytes += data.remaining();
      if (bytes > MAX_BYTES) {
        throw new MalformedException(
            "the initiator sent more than %d bytes of key=value pairs".formatted(MAX_BYTES));
      }
      byte[] copy = new byte[data.remaining()];
      data.get(data.position(), copy);
      partialText.writeBytes(copy);
      if (continues) {
        return Optional.empty();
      }
      String text = partialText.toString(UTF_8);
      partialText.reset();
      return Optional.of(parse(text));
    }

    private static Map<String, String> parse(String text) throws MalformedException {
      Map<String, String> keys = new LinkedHashMap<>();
      for (String pair : Splitter.on('\0').omitEmptyStrings().split(text)) {
        int equals = pair.indexOf('=');
        String key = equals < 0 ? pair : pair.substring(0, equals);
        if (equals < 0 || !KEY.matcher(key).matches()) {
          throw new MalformedException("the initiator sent text without a key");
        }
        if (CharMatcher.javaIsoControl().matchesAnyOf(pair)) {
          throw new MalformedException("the initiator sent control characters in " + key);
        }
        if (keys.put(key, pair.substring(equals + 1)) != null) {
          throw new MalformedException(key + " was sent twice");
        }
      }
      return keys;
    }
  }

  /** A queue of keys and values to send to an initiator, in as many responses as necessary. */
  static final class TextOutput {
    private final ArrayDeque<byte[]> pairs = new ArrayDeque<>();

    void put(String key, String value) {
      pairs.add((key + '=' + value + '\0').getBytes(UTF_8));
    }

    boolean isEmpty() {
      return pairs.isEmpty();
    }

    /**
     * Removes and returns the text for the next response. The text contains only whole key-value
     * pairs, because not every initiator reassembles split pairs.
     *
     * @param max the maximum size in bytes, which must be enough for any pair
     */
    ByteBuffer next(int max) {
      var data = new ByteArrayOutputStream();
      while (!pairs.isEmpty() && data.size() + pairs.element().length <= max) {
        data.writeBytes(pairs.remove());
      }
      return ByteBuffer.wrap(data.toByteArray());
    }
  }
}
