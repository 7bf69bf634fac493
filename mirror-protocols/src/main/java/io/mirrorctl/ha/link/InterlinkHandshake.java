package io.mirrorctl.ha.link;

import static com.google.common.base.Preconditions.checkArgument;
import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.common.base.Splitter;
import com.google.common.collect.ImmutableMap;
import com.google.common.collect.Sets;
import io.mirrorctl.ha.link.InterlinkFrameHeader.Kind;
import io.mirrorctl.ha.link.InterlinkHandshake.Hello.Difference;
import io.mirrorctl.net.BlockingByteStream;
import io.mirrorctl.net.ConnectionInputBuffer;
import io.mirrorctl.net.ProtocolViolation;
import java.io.ByteArrayOutputStream;
import java.io.EOFException;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.charset.CharacterCodingException;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;

/**
 * The handshake in which two heads verify that their settings match. The heads exchange hello
 * messages, starting with the head that initiated the connection. After the hello messages, each
 * head either reports that it is ready or names the setting that differs.
 *
 * <p>Threading: used by one thread.
 */
final class InterlinkHandshake {
  private static final int MAX_TEXT_BYTES = 1 << 20;
  private static final int MAX_SHOWN_CHARS = 1000;

  /**
   * The value in a READY frame that announces support for inline data. Heads that run the first
   * release of mirrorctl send 0 instead.
   */
  private static final int ACCEPTS_INLINE = 1;

  private final BlockingByteStream transport;
  private final ConnectionInputBuffer input;

  InterlinkHandshake(BlockingByteStream transport, ConnectionInputBuffer input) {
    this.transport = transport;
    this.input = input;
  }

  /**
   * Performs the handshake.
   *
   * @param outgoing whether this head initiated the connection
   * @param expected the hello that the other head must send
   * @return whether the other head accepts {@link Kind#LOADED_COMMAND}
   * @throws IOException if the heads' settings differ or the other head violates the protocol; the
   *     message gives the details
   */
  boolean perform(boolean outgoing, Hello own, Hello expected) throws IOException {
    if (outgoing) {
      sendText(Kind.HELLO, own.encode());
    }
    Hello received = Hello.decode(readText(Kind.HELLO));
    if (!outgoing) {
      sendText(Kind.HELLO, own.encode());
    }
    Optional<Difference> difference = expected.firstDifference(received);
    if (difference.isPresent()) {
      sendText(Kind.REFUSED, difference.get().toString().getBytes(UTF_8));
      drainReply();
      throw new IOException("the heads differ in " + difference.get());
    }
    ByteBuffer ready = buffer(InterlinkFrameHeader.MESSAGE_BYTES);
    InterlinkFrameHeader.message(Kind.READY, 0).write(ready);
    transport.write(ready.putInt(ACCEPTS_INLINE).rewind());
    return readReady();
  }

  /**
   * Reads the other head's reply before the connection is closed. Closing the connection earlier
   * could prevent the other head from receiving the reason for the refusal.
   */
  private void drainReply() {
    try {
      boolean _ = readReady();
    } catch (IOException e) {
      // The content of the reply does not matter.
    }
  }

  private boolean readReady() throws IOException {
    InterlinkFrameHeader frame = next();
    return switch (frame.kind()) {
      case READY -> {
        input.require(frame.length());
        boolean acceptsInline = input.bytes().getInt(input.bytes().position()) == ACCEPTS_INLINE;
        input.skip(frame.length());
        yield acceptsInline;
      }
      case REFUSED -> {
        String reason = Hello.text(readText(frame));
        throw new IOException(
            "the other head reports that the heads differ in "
                + reason
                    .substring(0, Math.min(reason.length(), MAX_SHOWN_CHARS))
                    .replaceAll("\\p{Cntrl}", "?"));
      }
      default -> throw new ProtocolViolation(frame.kind() + " was received instead of READY");
    };
  }

  // ---- Texts, split into frames of the maximum length

  private void sendText(Kind kind, byte[] text) throws IOException {
    int at = 0;
    do {
      int length = Math.min(InterlinkFrameHeader.MAX_PIECE_BYTES, text.length - at);
      ByteBuffer out = buffer(length);
      new InterlinkFrameHeader(kind, at + length == text.length, length, 0).write(out);
      transport.write(out.put(text, at, length).flip());
      at += length;
    } while (at < text.length);
  }

  private static ByteBuffer buffer(int payload) {
    return ByteBuffer.allocate(InterlinkFrameHeader.HEADER_BYTES + payload)
        .order(ByteOrder.LITTLE_ENDIAN);
  }

  private byte[] readText(Kind kind) throws IOException {
    InterlinkFrameHeader frame = next();
    if (frame.kind() != kind) {
      throw new ProtocolViolation(
          "received a %s frame instead of %s".formatted(frame.kind(), kind));
    }
    return readText(frame);
  }

  private byte[] readText(InterlinkFrameHeader first) throws IOException {
    var text = new ByteArrayOutputStream();
    InterlinkFrameHeader frame = first;
    while (true) {
      byte[] part = new byte[frame.length()];
      input.readFully(ByteBuffer.wrap(part));
      text.writeBytes(part);
      if (frame.last()) {
        return text.toByteArray();
      }
      if (text.size() > MAX_TEXT_BYTES || part.length == 0) {
        throw new ProtocolViolation(
            "received a %s text that is too long or unterminated".formatted(frame.kind()));
      }
      frame = next();
      if (frame.kind() != first.kind()) {
        throw new ProtocolViolation(
            "received a %s frame in the middle of a %s text".formatted(frame.kind(), first.kind()));
      }
    }
  }

  private InterlinkFrameHeader next() throws IOException {
    if (!input.await(InterlinkFrameHeader.HEADER_BYTES)) {
      throw new EOFException("the other head closed the connection");
    }
    return InterlinkFrameHeader.read(input.bytes());
  }

  /**
   * The first message that a head sends. The message consists of {@code name=value} lines, starting
   * with the protocol version.
   *
   * @param fields the fields in the order of the lines
   */
  record Hello(ImmutableMap<String, String> fields) {
    private static final String VERSION_FIELD = "interlink";

    /**
     * The version of the interlink protocol, which is independent of the release. Heads with
     * different protocol versions do not connect. To add a feature without changing the version,
     * announce the feature in a field that earlier releases fill with zeroes. For example, the
     * READY message uses such a field to announce support for inline data.
     */
    private static final String VERSION = "2";

    private static final int MAX_VALUE_CHARS = 300;

    /**
     * The first setting in which the heads differ.
     *
     * @param local the value on this head
     * @param remote the value on the other head
     */
    record Difference(String field, String local, String remote) {
      @Override
      public String toString() {
        return "%s: here %s, there %s".formatted(field, local, remote);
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

    /**
     * Returns the hello message that the given head sends. A head also calls this method to compute
     * the hello message that it expects from its peer.
     */
    static Hello of(InterlinkPeer head, InterlinkCompatibilitySettings settings) {
      return new Hello(
          ImmutableMap.<String, String>builder()
              .put(VERSION_FIELD, VERSION)
              .put("node", Integer.toString(head.node()))
              .put("name", head.name())
              .put("incarnation", Long.toString(head.incarnation()))
              .putAll(settings.fields())
              .buildOrThrow());
    }

    private static boolean isLine(String text) {
      return text.chars().noneMatch(Character::isISOControl);
    }

    /**
     * Compares a received hello message with the expected message (this object).
     *
     * @return the first difference; the expected message's fields are checked before the received
     *     message's fields
     */
    Optional<Difference> firstDifference(Hello received) {
      return Sets.union(fields.keySet(), received.fields.keySet()).stream()
          .filter(name -> !Objects.equals(fields.get(name), received.fields.get(name)))
          .findFirst()
          .map(name -> new Difference(name, displayValue(name), received.displayValue(name)));
    }

    private String displayValue(String name) {
      String value = fields.getOrDefault(name, "none");
      return value.length() > MAX_VALUE_CHARS ? value.substring(0, MAX_VALUE_CHARS) + "..." : value;
    }

    byte[] encode() {
      var text = new StringBuilder();
      fields.forEach((name, value) -> text.append(name).append('=').append(value).append('\n'));
      return text.toString().getBytes(UTF_8);
    }

    /**
     * Decodes the output of {@link #encode}.
     *
     * @throws ProtocolViolation if the bytes are not a valid hello
     */
    static Hello decode(byte[] bytes) throws ProtocolViolation {
      Map<String, String> fields = new LinkedHashMap<>();
      String text = text(bytes);
      if (!text.startsWith(VERSION_FIELD + "=") || !text.endsWith("\n")) {
        throw new ProtocolViolation("the peer's first message is not an interlink hello");
      }
      for (String line : Splitter.on('\n').split(text.substring(0, text.length() - 1))) {
        int equals = line.indexOf('=');
        if (equals <= 0 || !isLine(line)) {
          throw new ProtocolViolation("the hello message contains a line that is not name=value");
        }
        if (fields.put(line.substring(0, equals), line.substring(equals + 1)) != null) {
          throw new ProtocolViolation("the hello message contains a duplicate name");
        }
      }
      return new Hello(ImmutableMap.copyOf(fields));
    }

    /** Decodes the bytes as UTF-8, rejecting malformed input. */
    static String text(byte[] bytes) throws ProtocolViolation {
      try {
        return UTF_8.newDecoder().decode(ByteBuffer.wrap(bytes)).toString();
      } catch (CharacterCodingException e) {
        throw new ProtocolViolation("received text that is not valid UTF-8");
      }
    }
  }
}
