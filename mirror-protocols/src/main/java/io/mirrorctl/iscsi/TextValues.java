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

/** The text of login and text requests: keys with their values, and how values are written. */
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

  /** Keys and values that an initiator sends in the data of login and text requests. */
  static final class TextInput {
    /** Of one negotiation; more than any has. */
    static final int MOST_BYTES = 16 << 10;

    private static final Pattern KEY = Pattern.compile("[A-Za-z][A-Za-z0-9.+@_#-]{0,62}");

    private final ByteArrayOutputStream begun = new ByteArrayOutputStream();
    private int bytes;

    /** It is not text as iSCSI has it, or too much of it. */
    static final class Malformed extends Exception {
      private static final long serialVersionUID = 1L;

      Malformed(String message) {
        super(message, null, false, false);
      }
    }

    /**
     * Takes the data of a request, which stays as it is.
     *
     * @param continues whether the text goes on in the next request, perhaps in the middle of a key
     * @return all keys in their order, once the text has ended
     */
    Optional<Map<String, String>> add(ByteBuffer data, boolean continues) throws Malformed {
      bytes += data.remaining();
      if (bytes > MOST_BYTES) {
        throw new Malformed("more than %d bytes of keys".formatted(MOST_BYTES));
      }
      byte[] copy = new byte[data.remaining()];
      data.get(data.position(), copy);
      begun.writeBytes(copy);
      if (continues) {
        return Optional.empty();
      }
      String text = begun.toString(UTF_8);
      begun.reset();
      return Optional.of(parse(text));
    }

    private static Map<String, String> parse(String text) throws Malformed {
      Map<String, String> keys = new LinkedHashMap<>();
      for (String pair : Splitter.on('\0').omitEmptyStrings().split(text)) {
        int equals = pair.indexOf('=');
        String key = equals < 0 ? pair : pair.substring(0, equals);
        if (equals < 0 || !KEY.matcher(key).matches()) {
          throw new Malformed("text without a key");
        }
        if (CharMatcher.javaIsoControl().matchesAnyOf(pair)) {
          throw new Malformed("control characters in " + key);
        }
        if (keys.put(key, pair.substring(equals + 1)) != null) {
          throw new Malformed(key + " twice");
        }
      }
      return keys;
    }
  }

  /** Keys and values for an initiator, in as many responses as it takes. */
  static final class TextOutput {
    private final ArrayDeque<byte[]> pairs = new ArrayDeque<>();

    void put(String key, String value) {
      pairs.add((key + '=' + value + '\0').getBytes(UTF_8));
    }

    boolean isEmpty() {
      return pairs.isEmpty();
    }

    /**
     * Takes out what goes into the next response: whole pairs, as not every initiator puts them
     * together again.
     *
     * @param most bytes, enough for any pair
     */
    ByteBuffer next(int most) {
      var data = new ByteArrayOutputStream();
      while (!pairs.isEmpty() && data.size() + pairs.element().length <= most) {
        data.writeBytes(pairs.remove());
      }
      return ByteBuffer.wrap(data.toByteArray());
    }
  }
}
