package io.mirrorctl.cli.demo;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.common.hash.HashCode;
import com.google.common.hash.Hashing;
import io.mirrorctl.node.targets.GeneratedSecret;
import java.io.BufferedInputStream;
import java.io.Closeable;
import java.io.DataInputStream;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.HexFormat;

/**
 * A minimal iSCSI initiator. It opens one session to access LUN 0 of a target, and does not support
 * digests.
 *
 * <p>Threading: may be used by one thread at a time. After an {@link IOException} the session is
 * unusable.
 */
final class DemoInitiator implements Closeable {
  /** The block size of the LUN, in bytes. */
  static final int BLOCK = DemoDataSource.UNIT_BYTES;

  /** The maximum size of a write. */
  static final int MAX_WRITE_BYTES = 256 << 10;

  /**
   * The socket timeout. The target sends pings while a command is in flight, so only a dead target
   * is silent for this long.
   */
  private static final Duration TIMEOUT = Duration.ofSeconds(30);

  private static final int HEADER = 48;
  private static final int NO_TAG = -1;

  private static final int NOP_OUT = 0x00;
  private static final int COMMAND = 0x01;
  private static final int LOGIN = 0x03;
  private static final int NOP_IN = 0x20;
  private static final int RESPONSE = 0x21;
  private static final int READY_TO_TRANSFER = 0x31;
  private static final int DATA_OUT = 0x05;
  private static final int LOGIN_RESPONSE = 0x23;
  private static final int DATA_IN = 0x25;
  private static final int IMMEDIATE = 0x40;
  private static final int FINAL = 0x80;
  private static final int READS = 0x40;
  private static final int WRITES = 0x20;
  private static final int HAS_STATUS = 0x01;
  private static final int SECURITY = 0x00;
  private static final int TO_OPERATIONAL = 0x81;
  private static final int TO_FULL_FEATURE = 0x87;
  private static final int CHAP_SHA_256 = 7;

  private static final ByteBuffer NO_DATA = ByteBuffer.allocate(0);

  private final Socket socket;
  private final DataInputStream in;
  private int commandNumber = 1;

  /** The maximum number of bytes that may be sent with a command as immediate data. */
  private int maxImmediateBytes;

  private int expectedStatus;

  /**
   * The result of a command.
   *
   * @param status the SCSI status, where 0 means GOOD
   * @param sense the sense key, code and qualifier, as in {@code 2/040a}; empty if there is no
   *     sense data
   */
  record CommandResult(int status, String sense) {
    boolean isGood() {
      return status == 0;
    }

    @Override
    public String toString() {
      return "status %02x %s".formatted(status, sense).strip();
    }
  }

  private record Pdu(ByteBuffer header, ByteBuffer data) {
    int opcode() {
      return header.get(0) & 0x3f;
    }

    boolean has(int flag) {
      return (header.get(1) & flag) != 0;
    }
  }

  private DemoInitiator(Socket socket) throws IOException {
    this.socket = socket;
    this.in =
        new DataInputStream(new BufferedInputStream(socket.getInputStream(), MAX_WRITE_BYTES));
  }

  /**
   * Logs in.
   *
   * @param path a number that distinguishes the sessions of one initiator
   */
  static DemoInitiator login(
      InetSocketAddress portal, String target, String initiator, GeneratedSecret chap, int path)
      throws IOException {
    var socket = new Socket();
    try {
      socket.connect(portal, (int) TIMEOUT.toMillis());
      socket.setSoTimeout((int) TIMEOUT.toMillis());
      socket.setTcpNoDelay(true);
      var session = new DemoInitiator(socket);
      session.authenticate(target, initiator, chap, path);
      session.negotiate(path);
      return session;
    } catch (IOException e) {
      socket.close();
      throw e;
    }
  }

  private void authenticate(String target, String initiator, GeneratedSecret chap, int path)
      throws IOException {
    var _ =
        loginStep(
            SECURITY,
            path,
            "InitiatorName=" + initiator,
            "TargetName=" + target,
            "SessionType=Normal",
            "AuthMethod=CHAP");
    String challenge = loginStep(SECURITY, path, "CHAP_A=" + CHAP_SHA_256);
    HashCode response =
        Hashing.sha256()
            .newHasher()
            .putByte((byte) Integer.parseInt(value(challenge, "CHAP_I")))
            .putString(chap.secret(), UTF_8)
            .putBytes(HexFormat.of().parseHex(value(challenge, "CHAP_C").substring("0x".length())))
            .hash();
    var _ = loginStep(TO_OPERATIONAL, path, "CHAP_N=" + chap.user(), "CHAP_R=0x" + response);
  }

  private void negotiate(int path) throws IOException {
    String negotiated =
        loginStep(
            TO_FULL_FEATURE,
            path,
            "InitialR2T=No",
            "ImmediateData=Yes",
            "FirstBurstLength=" + MAX_WRITE_BYTES,
            "MaxBurstLength=" + MAX_WRITE_BYTES,
            "MaxRecvDataSegmentLength=" + MAX_WRITE_BYTES);
    maxImmediateBytes = Integer.parseInt(value(negotiated, "FirstBurstLength"));
  }

  /** Sends one login request, and returns the keys of the response. */
  private String loginStep(int flags, int path, String... keys) throws IOException {
    // The ISID is of the random type.
    ByteBuffer header = header(IMMEDIATE | LOGIN, flags, 0);
    header.put(8, (byte) 0x80).put(13, (byte) path).putInt(24, commandNumber);
    send(header, ByteBuffer.wrap((String.join("\0", keys) + "\0").getBytes(UTF_8)));
    Pdu response = receive();
    int status = response.header.getShort(36);
    if (response.opcode() != LOGIN_RESPONSE
        || status != 0
        || response.has(FINAL) != (flags != SECURITY)) {
      throw new IOException("the target rejected the login with status %04x".formatted(status));
    }
    expectedStatus = response.header.getInt(24) + 1;
    return UTF_8.decode(response.data).toString();
  }

  private static String value(String keys, String key) {
    return keys.split(key + "=", 2)[1].split("\0", 2)[0];
  }

  /** Sends TEST UNIT READY. */
  CommandResult testUnitReady() throws IOException {
    return command(ByteBuffer.allocate(16), NO_DATA, NO_DATA);
  }

  /** Sends READ(16), which fills the buffer if the status is GOOD. */
  CommandResult read(long offset, ByteBuffer into) throws IOException {
    return command(readWriteCdb(0x88, offset, into.remaining()), NO_DATA, into);
  }

  /** Sends WRITE(16) with the content of the buffer. */
  CommandResult write(long offset, ByteBuffer from) throws IOException {
    return command(readWriteCdb(0x8a, offset, from.remaining()), from, NO_DATA);
  }

  private static ByteBuffer readWriteCdb(int operation, long offset, int length) {
    return ByteBuffer.allocate(16)
        .put(0, (byte) operation)
        .putLong(2, offset / BLOCK)
        .putInt(10, length / BLOCK);
  }

  /** Executes a command. The positions of the buffers are not changed. */
  private CommandResult command(ByteBuffer cdb, ByteBuffer out, ByteBuffer into)
      throws IOException {
    int tag = commandNumber++;
    int direction = into.hasRemaining() ? READS : out.hasRemaining() ? WRITES : 0;
    ByteBuffer header = header(COMMAND, FINAL | direction, tag);
    header.putInt(20, Math.max(out.remaining(), into.remaining())).putInt(24, tag);
    int immediateBytes = Math.min(maxImmediateBytes, out.remaining());
    send(header.put(32, cdb, 0, cdb.capacity()), out.slice(out.position(), immediateBytes));
    while (true) {
      Pdu message = receive();
      switch (message.opcode()) {
        case NOP_IN -> answerPing(message.header);
        case READY_TO_TRANSFER -> sendRest(message.header, out);
        case DATA_IN -> {
          int at = into.position() + message.header.getInt(40);
          into.put(at, message.data, 0, message.data.remaining());
          if (message.has(HAS_STATUS)) {
            return toResult(message.header, "");
          }
        }
        case RESPONSE -> {
          return toResult(message.header, sense(message.data));
        }
        default -> throw new IOException("the target closed the session");
      }
    }
  }

  /**
   * Sends the part of a write that was not sent as immediate data. The target requests all
   * remaining data with a single R2T.
   */
  private void sendRest(ByteBuffer ready, ByteBuffer out) throws IOException {
    int offset = ready.getInt(40);
    ByteBuffer header = header(DATA_OUT, FINAL, ready.getInt(16));
    header.putInt(20, ready.getInt(20)).putInt(40, offset);
    send(header, out.slice(out.position() + offset, ready.getInt(44)));
  }

  private CommandResult toResult(ByteBuffer header, String sense) {
    expectedStatus = header.getInt(24) + 1;
    return new CommandResult(Byte.toUnsignedInt(header.get(3)), sense);
  }

  /** Decodes fixed-format sense data from a buffer that starts with the sense length field. */
  private static String sense(ByteBuffer data) {
    return data.remaining() < 16 ? "" : "%x/%04x".formatted(data.get(4) & 0xf, data.getShort(14));
  }

  /**
   * Answers a ping. The target does not start any write until the initiator has answered its pings.
   */
  private void answerPing(ByteBuffer ping) throws IOException {
    int tag = ping.getInt(20);
    if (tag != NO_TAG) {
      ByteBuffer header = header(IMMEDIATE | NOP_OUT, FINAL, NO_TAG);
      header.putLong(8, ping.getLong(8)).putInt(20, tag).putInt(24, commandNumber);
      send(header, NO_DATA);
    }
  }

  private ByteBuffer header(int opcode, int flags, int tag) {
    return ByteBuffer.allocate(HEADER)
        .put(0, (byte) opcode)
        .put(1, (byte) flags)
        .putInt(16, tag)
        .putInt(28, expectedStatus);
  }

  private void send(ByteBuffer header, ByteBuffer data) throws IOException {
    int length = data.remaining();
    byte[] message = new byte[HEADER + length + (-length & 3)];
    header.putInt(4, length).get(0, message, 0, HEADER);
    data.get(data.position(), message, HEADER, length);
    socket.getOutputStream().write(message);
  }

  private Pdu receive() throws IOException {
    ByteBuffer header = ByteBuffer.wrap(receive(HEADER));
    int length = header.getInt(4) & 0xffffff;
    return new Pdu(header, ByteBuffer.wrap(receive(length + (-length & 3))).limit(length));
  }

  private byte[] receive(int length) throws IOException {
    byte[] bytes = new byte[length];
    in.readFully(bytes);
    return bytes;
  }

  @Override
  public void close() throws IOException {
    socket.close();
  }
}
