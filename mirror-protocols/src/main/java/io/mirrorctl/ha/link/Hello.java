package io.mirrorctl.ha.link;

import static com.google.common.base.Preconditions.checkArgument;
import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.common.base.Splitter;
import com.google.common.collect.ImmutableMap;
import com.google.common.collect.Sets;
import io.mirrorctl.net.ProtocolViolation;
import java.nio.ByteBuffer;
import java.nio.charset.CharacterCodingException;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;

/**
 * What a head says first: lines of {@code name=value}, the version of the protocol before all else.
 *
 * @param fields in the order of the lines
 */
record Hello(ImmutableMap<String, String> fields) {
  private static final String VERSION_FIELD = "interlink";

  /**
   * Of the protocol, not of the release: heads with different ones do not connect. So what a head
   * of an earlier release may lack is better said where that one sends zeroes, as in READY.
   */
  private static final String VERSION = "2";

  private static final int MOST_SHOWN = 300;

  /**
   * The first thing in which the heads differ.
   *
   * @param here what this head says
   * @param there what the other one says
   */
  record Difference(String field, String here, String there) {
    @Override
    public String toString() {
      return "%s: here %s, there %s".formatted(field, here, there);
    }
  }

  Hello {
    fields.forEach((name, value) ->
        checkArgument(
            !name.isEmpty() && isLine(name) && isLine(value) && !name.contains("="),
            "%s=%s",
            name,
            value));
  }

  /** What a head says of itself, and is expected to say by the other one. */
  static Hello of(LinkPeer head, LinkTerms terms) {
    return new Hello(
        ImmutableMap.<String, String>builder()
            .put(VERSION_FIELD, VERSION)
            .put("node", Integer.toString(head.node()))
            .put("name", head.name())
            .put("incarnation", Long.toString(head.incarnation()))
            .putAll(terms.fields())
            .buildOrThrow());
  }

  private static boolean isLine(String text) {
    return text.chars().noneMatch(Character::isISOControl);
  }

  /**
   * What this one, which was expected, has other than the one that came.
   *
   * @return the first of this one's fields, or else of the other one's
   */
  Optional<Difference> from(Hello came) {
    return Sets.union(fields.keySet(), came.fields.keySet()).stream()
        .filter(name -> !Objects.equals(fields.get(name), came.fields.get(name)))
        .findFirst()
        .map(name -> new Difference(name, shown(name), came.shown(name)));
  }

  private String shown(String name) {
    String value = fields.getOrDefault(name, "none");
    return value.length() > MOST_SHOWN ? value.substring(0, MOST_SHOWN) + "..." : value;
  }

  byte[] encode() {
    var text = new StringBuilder();
    fields.forEach((name, value) -> text.append(name).append('=').append(value).append('\n'));
    return text.toString().getBytes(UTF_8);
  }

  /**
   * Reads what {@link #encode} has written.
   *
   * @throws ProtocolViolation if it is not a hello
   */
  static Hello decode(byte[] bytes) throws ProtocolViolation {
    Map<String, String> fields = new LinkedHashMap<>();
    String text = text(bytes);
    if (!text.startsWith(VERSION_FIELD + "=") || !text.endsWith("\n")) {
      throw new ProtocolViolation("not a hello of an interlink");
    }
    for (String line : Splitter.on('\n').split(text.substring(0, text.length() - 1))) {
      int equals = line.indexOf('=');
      if (equals <= 0 || !isLine(line)) {
        throw new ProtocolViolation("a hello with a line that is not name=value");
      }
      if (fields.put(line.substring(0, equals), line.substring(equals + 1)) != null) {
        throw new ProtocolViolation("a hello with a name that comes twice");
      }
    }
    return new Hello(ImmutableMap.copyOf(fields));
  }

  /** Bytes as text, if that is what they are. */
  static String text(byte[] bytes) throws ProtocolViolation {
    try {
      return UTF_8.newDecoder().decode(ByteBuffer.wrap(bytes)).toString();
    } catch (CharacterCodingException e) {
      throw new ProtocolViolation("a text that is not UTF-8");
    }
  }
}
