package io.mirrorctl.iscsi;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.net.HostAndPort;
import io.mirrorctl.iscsi.PduConstants.Digest;
import io.mirrorctl.net.Endpoint;
import java.io.Closeable;
import java.io.EOFException;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.nio.ByteBuffer;
import java.nio.channels.SocketChannel;
import java.util.HexFormat;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicReference;
import java.util.stream.Stream;

/**
 * An initiator that sends exactly the bytes that a test specifies, valid or not, and exposes the
 * responses.
 */
final class RawInitiator implements Closeable {
  static final String NAME = "iqn.2026-01.test:host";

  private final SocketChannel socket;
  private int commandNumber = 100;
  private int tag = 1;
  private boolean headerDigest;
  private boolean dataDigest;
  private int firstBurst;

  private RawInitiator(SocketChannel socket) {
    this.socket = socket;
  }

  /** Connects without sending anything. */
  static RawInitiator connect(Endpoint address) throws IOException {
    // A bound socket cannot reuse a port in TIME_WAIT, so long runs would use up all ports.
    return connect(SocketChannel.open(), address);
  }

  /** Connects from another address of this host. */
  static RawInitiator connect(String from, Endpoint address) throws IOException {
    return connect(SocketChannel.open().bind(new InetSocketAddress(from, 0)), address);
  }

  private static RawInitiator connect(SocketChannel socket, Endpoint address) throws IOException {
    HostAndPort portal = HostAndPort.fromString(address.toString());
    socket.connect(new InetSocketAddress(portal.getHost(), portal.getPort()));
    return new RawInitiator(socket);
  }

  /** Connects and logs in. Each concurrent session needs its own ISID. */
  static RawInitiator login(Endpoint address, int isid, String... keys) throws IOException {
    RawInitiator initiator = connect(address);
    return start(initiator, initiator.tryLogin(isid, keys));
  }

  /** Logs in, and uses the credentials of {@link TestChap} if the target demands CHAP. */
  static RawInitiator loginWithChap(Endpoint address, int isid, String secret) throws IOException {
    RawInitiator initiator = connect(address);
    return start(initiator, initiator.tryLoginWithChap(isid, secret));
  }

  /** Attempts a login like {@link #loginWithChap}, and returns the last response. */
  IncomingPdu tryLoginWithChap(int isid, String secret) throws IOException {
    var last = new AtomicReference<IncomingPdu>();
    TestChap.Step step =
        (flags, keys) -> {
          last.set(loginStep(isid, flags, keys));
          return last.get().u16(36) == 0 ? Optional.of(last.get().text()) : Optional.empty();
        };
    return TestChap.authenticate(NAME, TestPortal.TARGET, secret, step)
        ? loginStep(isid, 0x87, "")
        : last.get();
  }

  private static RawInitiator start(RawInitiator initiator, IncomingPdu answer) throws IOException {
    assertThat(answer.u16(36)).describedAs("status").isZero();
    initiator.headerDigest = answer.text().contains("HeaderDigest=CRC32C");
    initiator.dataDigest = answer.text().contains("DataDigest=CRC32C");
    String firstBurst = "FirstBurstLength=";
    initiator.firstBurst =
        Stream.of(answer.text().split("\0"))
            .filter(key -> key.startsWith(firstBurst))
            .mapToInt(key -> Integer.parseInt(key.substring(firstBurst.length())))
            .findAny()
            .orElse(64 << 10);
    IncomingPdu ready = initiator.exchange(initiator.command("00 00000000 00").u8(1, 0x80));
    assertThat(ready.u8(3)).describedAs("tells that the session is new").isEqualTo(2);
    return initiator;
  }

  /** Sends a login that consists of one request, and returns the response. */
  IncomingPdu tryLogin(int isid, String... keys) throws IOException {
    String names = "InitiatorName=%s\0TargetName=%s\0".formatted(NAME, TestPortal.TARGET);
    return tryLogin(isid, names + String.join("\0", keys) + "\0");
  }

  /** Sends a login request that contains only the given text, and returns the response. */
  IncomingPdu tryLogin(int isid, String text) throws IOException {
    return loginStep(isid, 0x87, text);
  }

  private IncomingPdu loginStep(int isid, int flags, String text) throws IOException {
    send(
        new OutgoingPdu(0x43)
            .u8(1, flags)
            .u64(8, (long) isid << 16)
            .u32(16, tag++)
            .u32(24, commandNumber)
            .data(text.getBytes(UTF_8)));
    return receive();
  }

  /** A builder for an outgoing message. */
  static final class OutgoingPdu {
    private final ByteBuffer header = ByteBuffer.allocate(48);
    private byte[] data = {};
    private boolean damagesHeader;
    private boolean damagesData;

    OutgoingPdu(int opcode) {
      header.put(0, (byte) opcode).put(1, (byte) 0x80);
    }

    OutgoingPdu u8(int at, int value) {
      header.put(at, (byte) value);
      return this;
    }

    OutgoingPdu u32(int at, int value) {
      header.putInt(at, value);
      return this;
    }

    OutgoingPdu u64(int at, long value) {
      header.putLong(at, value);
      return this;
    }

    OutgoingPdu cdb(String hex) {
      header.put(32, HexFormat.of().parseHex(hex.replace(" ", "")));
      return this;
    }

    OutgoingPdu data(byte[] bytes) {
      data = bytes;
      int extra = header.get(4);
      header.putInt(4, bytes.length).put(4, (byte) extra);
      return this;
    }

    OutgoingPdu withWrongHeaderDigest() {
      damagesHeader = true;
      return this;
    }

    OutgoingPdu withWrongDataDigest() {
      damagesData = true;
      return this;
    }

    int tag() {
      return header.getInt(16);
    }
  }

  void send(OutgoingPdu... messages) throws IOException {
    int size = 0;
    for (OutgoingPdu one : messages) {
      size += 60 + one.data.length;
    }
    ByteBuffer all = ByteBuffer.allocate(size);
    for (OutgoingPdu one : messages) {
      all.put(one.header.array());
      if (headerDigest) {
        int digest = new Digest().add(one.header.duplicate().clear()).finish();
        all.putInt(one.damagesHeader ? ~digest : digest);
      }
      if (one.data.length > 0) {
        int begin = all.position();
        all.put(one.data).put(new byte[-one.data.length & 3]);
        if (dataDigest) {
          int digest = new Digest().add(all.duplicate().flip().position(begin)).finish();
          all.putInt(one.damagesData ? ~digest : digest);
        }
      }
    }
    send(all.flip());
  }

  void send(ByteBuffer bytes) throws IOException {
    while (bytes.hasRemaining()) {
      socket.write(bytes);
    }
  }

  /** Closes this side of the stream. */
  void shutdownOutput() throws IOException {
    socket.shutdownOutput();
  }

  /** A message that was received. */
  record IncomingPdu(ByteBuffer header, ByteBuffer data) {
    int opcode() {
      return header.get(0) & 0x3f;
    }

    int u8(int at) {
      return Byte.toUnsignedInt(header.get(at));
    }

    int u16(int at) {
      return Short.toUnsignedInt(header.getShort(at));
    }

    int u32(int at) {
      return header.getInt(at);
    }

    int tag() {
      return u32(16);
    }

    byte[] bytes() {
      byte[] bytes = new byte[data.remaining()];
      data.get(data.position(), bytes);
      return bytes;
    }

    String text() {
      return new String(bytes(), UTF_8);
    }

    /** Returns the sense key and code, such as {@code 5/2400}. */
    String sense() {
      return "%x/%04x".formatted(data.get(4) & 0xf, data.getShort(14));
    }
  }

  /** Returns the next message, whose digests must be correct. */
  IncomingPdu receive() throws IOException {
    ByteBuffer header = read(48);
    if (headerDigest) {
      assertThat(read(4).getInt()).isEqualTo(new Digest().add(header.duplicate()).finish());
    }
    int length = header.getInt(4) & 0xffffff;
    ByteBuffer data = read(length + (-length & 3));
    if (dataDigest && length > 0) {
      assertThat(read(4).getInt()).isEqualTo(new Digest().add(data.duplicate()).finish());
    }
    return new IncomingPdu(header, data.limit(length));
  }

  private ByteBuffer read(int bytes) throws IOException {
    ByteBuffer into = ByteBuffer.allocate(bytes);
    while (into.hasRemaining()) {
      if (socket.read(into) < 0) {
        throw new EOFException("closed after %d of %d bytes".formatted(into.position(), bytes));
      }
    }
    return into.flip();
  }

  /** Reads until the connection is closed or reset. */
  void awaitClosed() throws IOException {
    ByteBuffer buffer = ByteBuffer.allocate(8192);
    try {
      while (socket.read(buffer.clear()) >= 0) {
        // Discard the responses to earlier requests.
      }
    } catch (IOException e) {
      assertThat(e.getMessage()).containsAnyOf("reset", "Broken pipe");
    }
  }

  /** Returns the number of unsolicited bytes that the login has negotiated. */
  int firstBurst() {
    return firstBurst;
  }

  // ---- Valid messages

  /** Returns the sequence number that the next command must have. */
  int commandNumber() {
    return commandNumber;
  }

  /**
   * Returns a command for LUN 0 that transfers no data, with the next sequence number and a new
   * tag.
   */
  OutgoingPdu command(String cdb) {
    return new OutgoingPdu(0x01).u32(16, tag++).u32(24, commandNumber++).cdb(cdb);
  }

  OutgoingPdu read(int block, int blocks) {
    return command("28 00 %08x 00 %04x 00".formatted(block, blocks))
        .u8(1, 0xc0)
        .u32(20, 512 * blocks);
  }

  /** Returns a write command with the given immediate data. */
  OutgoingPdu write(int block, int blocks, byte[] data) {
    return command("2a 00 %08x 00 %04x 00".formatted(block, blocks))
        .u8(1, 0xa0)
        .u32(20, 512 * blocks)
        .data(data);
  }

  /** Returns a data message that is, or claims to be, solicited. */
  static OutgoingPdu data(IncomingPdu ready, int number, int offset, byte[] bytes) {
    return new OutgoingPdu(0x05)
        .u32(16, ready.tag())
        .u32(20, ready.u32(20))
        .u32(36, number)
        .u32(40, offset)
        .data(bytes);
  }

  /** Returns a task management request, which is delivered ahead of all commands. */
  OutgoingPdu manage(int function, int referenced) {
    return new OutgoingPdu(0x42)
        .u8(1, 0x80 | function)
        .u32(16, tag++)
        .u32(20, referenced)
        .u32(24, commandNumber)
        .u32(32, commandNumber - 1);
  }

  /** Returns a logout request. */
  OutgoingPdu logout() {
    return new OutgoingPdu(0x46).u32(16, tag++).u32(24, commandNumber);
  }

  /** Sends one message and returns its response. Answers any pings in between. */
  IncomingPdu exchange(OutgoingPdu message) throws IOException {
    send(message);
    IncomingPdu answer = nextResponse();
    assertThat(answer.tag()).isEqualTo(message.tag());
    return answer;
  }

  /** Returns the next message that is not a ping, and answers any pings before it. */
  IncomingPdu nextResponse() throws IOException {
    while (true) {
      IncomingPdu received = receive();
      if (received.opcode() != 0x20 || received.u32(20) == -1) {
        return received;
      }
      pong(received);
    }
  }

  void pong(IncomingPdu ping) throws IOException {
    send(
        new OutgoingPdu(0x40)
            .u64(8, ping.header().getLong(8))
            .u32(16, -1)
            .u32(20, ping.u32(20))
            .u32(24, commandNumber));
  }

  @Override
  public void close() throws IOException {
    socket.close();
  }
}
