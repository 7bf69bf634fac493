package io.mirrorctl.ha.link;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.mirrorctl.ha.link.Frame.Kind;
import io.mirrorctl.ha.link.Hello.Difference;
import io.mirrorctl.net.Input;
import io.mirrorctl.net.ProtocolViolation;
import io.mirrorctl.net.Transport;
import java.io.ByteArrayOutputStream;
import java.io.EOFException;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.Optional;

/**
 * How two heads find out whether they have all in common. Each says hello, starting with the head
 * that connected; then each says whether it is ready, or in what they differ.
 *
 * <p>Threading: one thread.
 */
final class LinkHandshake {
  private static final int LONGEST_TEXT = 1 << 20;
  private static final int MOST_SHOWN = 1000;

  /** The content of READY; heads of the first release say 0. */
  private static final int TAKES_LOADED = 1;

  private final Transport transport;
  private final Input input;

  LinkHandshake(Transport transport, Input input) {
    this.transport = transport;
    this.input = input;
  }

  /**
   * Comes to an agreement, or not.
   *
   * @param dialled whether this head has connected to the other one
   * @param expected what the other one has to say
   * @return whether the other one takes {@link Kind#LOADED_COMMAND}
   * @throws IOException naming what they differ in, or how the other one breaks the protocol
   */
  boolean agree(boolean dialled, Hello own, Hello expected) throws IOException {
    if (dialled) {
      say(Kind.HELLO, own.encode());
    }
    Hello came = Hello.decode(hearText(Kind.HELLO));
    if (!dialled) {
      say(Kind.HELLO, own.encode());
    }
    Optional<Difference> difference = expected.from(came);
    if (difference.isPresent()) {
      say(Kind.REFUSED, difference.get().toString().getBytes(UTF_8));
      hearOut();
      throw new IOException("the heads differ in " + difference.get());
    }
    ByteBuffer ready = buffer(Frame.MESSAGE_BYTES);
    Frame.message(Kind.READY, 0).write(ready);
    transport.write(ready.putInt(TAKES_LOADED).rewind());
    return hearReady();
  }

  /** Closing before the other head has said all could keep it from hearing why. */
  private void hearOut() {
    try {
      boolean _ = hearReady();
    } catch (IOException e) {
      // it may say what it wants
    }
  }

  private boolean hearReady() throws IOException {
    Frame frame = next();
    return switch (frame.kind()) {
      case READY -> {
        input.require(frame.length());
        boolean takesLoaded = input.bytes().getInt(input.bytes().position()) == TAKES_LOADED;
        input.skip(frame.length());
        yield takesLoaded;
      }
      case REFUSED -> {
        String why = Hello.text(hearText(frame));
        throw new IOException(
            "the other head says that the heads differ in "
                + why.substring(0, Math.min(why.length(), MOST_SHOWN))
                    .replaceAll("\\p{Cntrl}", "?"));
      }
      default -> throw new ProtocolViolation(frame.kind() + " instead of READY");
    };
  }

  // ---- texts, in frames as long as they may be

  private void say(Kind kind, byte[] text) throws IOException {
    int at = 0;
    do {
      int length = Math.min(Frame.PIECE_BYTES, text.length - at);
      ByteBuffer out = buffer(length);
      new Frame(kind, at + length == text.length, length, 0).write(out);
      transport.write(out.put(text, at, length).flip());
      at += length;
    } while (at < text.length);
  }

  private static ByteBuffer buffer(int payload) {
    return ByteBuffer.allocate(Frame.HEADER_BYTES + payload).order(ByteOrder.LITTLE_ENDIAN);
  }

  private byte[] hearText(Kind kind) throws IOException {
    Frame frame = next();
    if (frame.kind() != kind) {
      throw new ProtocolViolation("%s instead of %s".formatted(frame.kind(), kind));
    }
    return hearText(frame);
  }

  private byte[] hearText(Frame first) throws IOException {
    var text = new ByteArrayOutputStream();
    Frame frame = first;
    while (true) {
      byte[] part = new byte[frame.length()];
      input.readFully(ByteBuffer.wrap(part));
      text.writeBytes(part);
      if (frame.last()) {
        return text.toByteArray();
      }
      if (text.size() > LONGEST_TEXT || part.length == 0) {
        throw new ProtocolViolation("%s without an end".formatted(frame.kind()));
      }
      frame = next();
      if (frame.kind() != first.kind()) {
        throw new ProtocolViolation("%s inside %s".formatted(frame.kind(), first.kind()));
      }
    }
  }

  private Frame next() throws IOException {
    if (!input.await(Frame.HEADER_BYTES)) {
      throw new EOFException("closed by the other head");
    }
    return Frame.read(input.bytes());
  }
}
