package io.mirrorctl.iscsi;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.common.base.CharMatcher;
import com.google.common.base.Splitter;
import java.io.ByteArrayOutputStream;
import java.nio.ByteBuffer;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Optional;
import java.util.regex.Pattern;

/** Keys and values that an initiator sends in the data of login and text requests. */
final class TextInput {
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
