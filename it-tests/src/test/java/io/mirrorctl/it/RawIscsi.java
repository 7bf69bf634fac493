package io.mirrorctl.it;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.common.net.HostAndPort;
import io.mirrorctl.iscsi.TestChap;
import java.io.EOFException;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.StandardSocketOptions;
import java.nio.ByteBuffer;
import java.nio.channels.SocketChannel;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ConcurrentHashMap;

/** One session of an initiator with LUN 0 of a target. Results are the SCSI status. */
final class RawIscsi implements RawDisk {
  static final int GOOD = 0;
  static final int CHECK_CONDITION = 0x02;
  static final int RESERVATION_CONFLICT = 0x18;

  private static final int HEADER = 48;
  private static final int SEGMENT = 256 << 10;
  private static final int UNIT_ATTENTION = 6;

  private static final int NOP_OUT = 0x00;
  private static final int COMMAND = 0x01;
  private static final int LOGIN = 0x03;
  private static final int DATA_OUT = 0x05;
  private static final int NOP_IN = 0x20;
  private static final int RESPONSE = 0x21;
  private static final int DATA_IN = 0x25;
  private static final int READY_TO_TRANSFER = 0x31;
  private static final int IMMEDIATE = 0x40;
  private static final int FINAL = 0x80;

  private final SocketChannel socket;
  private final boolean solicitedDataOnly;
  private final Map<Integer, Task> inFlight = new ConcurrentHashMap<>();
  private final Object sendLock = new Object();
  private int commandNumber = 1;

  /** The maximum number of bytes of immediate data in a command. */
  private int maxImmediateBytes;

  private volatile int expectedStatus;
  private volatile IOException connectionFailure;
  private int blockSize;
  private long size;
  private boolean thin;

  /** The response to a command. The data has the requested length, or contains the sense data. */
  record Response(int status, ByteBuffer data) {}

  private record Task(ByteBuffer out, ByteBuffer in, CompletableFuture<Response> response) {}

  private record Message(ByteBuffer header, ByteBuffer data) {
    int opcode() {
      return header.get(0) & 0x3f;
    }

    int tag() {
      return header.getInt(16);
    }
  }

  private RawIscsi(SocketChannel socket, boolean solicitedDataOnly) {
    this.socket = socket;
    this.solicitedDataOnly = solicitedDataOnly;
  }

  /**
   * Logs in, and consumes the unit attentions that the target reports to new sessions.
   *
   * @param isid distinguishes the sessions of one initiator
   * @param solicitedDataOnly whether write data is sent only when the target requests it
   */
  static RawIscsi login(
      String portal, String target, String initiator, int isid, boolean solicitedDataOnly)
      throws IOException {
    HostAndPort address = HostAndPort.fromString(portal);
    var session =
        new RawIscsi(
            SocketChannel.open(new InetSocketAddress(address.getHost(), address.getPort())),
            solicitedDataOnly);
    try {
      session.socket.setOption(StandardSocketOptions.TCP_NODELAY, true);
      session.negotiate(target, initiator, isid);
      Thread.ofPlatform().daemon().name("raw-iscsi").start(session::readResponses);
      session.awaitReady();
      session.readCapacity();
    } catch (IOException | RuntimeException | Error e) {
      session.socket.close();
      throw e;
    }
    return session;
  }

  private void negotiate(String target, String initiator, int isid) throws IOException {
    var _ =
        TestChap.authenticate(
            initiator,
            target,
            TestChap.SECRET,
            (flags, text) -> Optional.of(loginStep(isid, flags, text)));
    String solicited = solicitedDataOnly ? "Yes" : "No";
    String immediate = solicitedDataOnly ? "No" : "Yes";
    String keys =
        String.join(
            "\0",
            "InitialR2T=" + solicited,
            "ImmediateData=" + immediate,
            "FirstBurstLength=" + SEGMENT,
            "MaxBurstLength=" + SEGMENT,
            "MaxRecvDataSegmentLength=" + SEGMENT,
            "");
    String agreed = loginStep(isid, 0x87, keys);
    maxImmediateBytes =
        solicitedDataOnly
            ? 0
            : Integer.parseInt(agreed.split("FirstBurstLength=", 2)[1].split("\0", 2)[0]);
  }

  private String loginStep(int isid, int flags, String text) throws IOException {
    byte[] keys = text.getBytes(UTF_8);
    ByteBuffer header = header(IMMEDIATE | LOGIN, flags, 0);
    header.putLong(8, (long) isid << 16).putInt(24, commandNumber);
    send(header, ByteBuffer.wrap(keys), 0, keys.length);
    Message response = receive();
    int status = Short.toUnsignedInt(response.header.getShort(36));
    if (status != 0) {
      throw new IOException("the target refuses the login: %04x".formatted(status));
    }
    expectedStatus = response.header.getInt(24) + 1;
    return UTF_8.decode(response.data).toString();
  }

  private void awaitReady() throws IOException {
    for (int attempt = 0; attempt < 8; attempt++) {
      Response response = command(cdb(6), new byte[0], 0);
      if (response.status == GOOD) {
        return;
      }
      int key = response.data.get(2) & 0xf;
      if (response.status != CHECK_CONDITION || key != UNIT_ATTENTION) {
        throw new AssertionError(
            "the LUN is not ready: status %x, sense key %x".formatted(response.status, key));
      }
    }
    throw new AssertionError("the target has one unit attention after the other");
  }

  private void readCapacity() throws IOException {
    ByteBuffer cdb = cdb(16).put(0, (byte) 0x9e).put(1, (byte) 0x10).putInt(10, 32);
    ByteBuffer capacity = command(cdb, new byte[0], 32).data;
    blockSize = capacity.getInt(8);
    size = (capacity.getLong(0) + 1) * blockSize;
    thin = (capacity.get(14) & 0x80) != 0;
  }

  @Override
  public long size() {
    return size;
  }

  @Override
  public int read(long offset, byte[] into) throws IOException {
    Response response = command(blocks(0x88, 0, offset, into.length), new byte[0], into.length);
    if (response.status == GOOD) {
      response.data.get(into);
    }
    return response.status;
  }

  @Override
  public int write(long offset, byte[] data, boolean durable) throws IOException {
    return command(blocks(0x8a, durable ? 0x08 : 0, offset, data.length), data, 0).status;
  }

  /** Asks the LUN to deallocate the blocks, if it supports that. */
  @Override
  public int writeZeroes(long offset, int length) throws IOException {
    return command(blocks(0x93, thin ? 0x08 : 0, offset, length), new byte[blockSize], 0).status;
  }

  @Override
  public int flush() throws IOException {
    return command(cdb(10).put(0, (byte) 0x35), new byte[0], 0).status;
  }

  static ByteBuffer cdb(int length) {
    return ByteBuffer.allocate(length);
  }

  private ByteBuffer blocks(int opcode, int flags, long offset, int length) {
    return cdb(16)
        .put(0, (byte) opcode)
        .put(1, (byte) flags)
        .putLong(2, offset / blockSize)
        .putInt(10, length / blockSize);
  }

  /**
   * Sends an arbitrary command to the target.
   *
   * @param out the data to send to the target
   * @param inLength the maximum number of bytes to receive
   */
  Response command(ByteBuffer cdb, byte[] out, int inLength) throws IOException {
    int tag;
    var task =
        new Task(ByteBuffer.wrap(out), ByteBuffer.allocate(inLength), new CompletableFuture<>());
    synchronized (sendLock) {
      tag = commandNumber++;
      inFlight.put(tag, task);
      int direction = inLength > 0 ? 0x40 : out.length > 0 ? 0x20 : 0;
      ByteBuffer header = header(COMMAND, FINAL | direction, tag);
      header.putInt(20, Math.max(inLength, out.length)).putInt(24, tag);
      header.put(32, cdb, 0, cdb.capacity());
      send(header, task.out, 0, Math.min(maxImmediateBytes, out.length));
    }
    try {
      if (connectionFailure != null) {
        throw connectionFailure;
      }
      return task.response.join();
    } catch (CompletionException e) {
      throw new IOException("the connection is lost", e.getCause());
    } finally {
      inFlight.remove(tag);
    }
  }

  private void readResponses() {
    try {
      while (true) {
        onMessage(receive());
      }
    } catch (IOException e) {
      connectionFailure = e;
      inFlight.values().forEach(task -> task.response.completeExceptionally(e));
    }
  }

  private void onMessage(Message message) throws IOException {
    if (message.opcode() == NOP_IN) {
      pong(message.header);
      return;
    }
    Task task = inFlight.get(message.tag());
    if (task == null) {
      throw new IOException("an answer to nothing, opcode %x".formatted(message.opcode()));
    }
    switch (message.opcode()) {
      case READY_TO_TRANSFER -> sendData(message.header, task.out);
      case DATA_IN -> {
        task.in.put(message.header.getInt(40), message.data, 0, message.data.remaining());
        if ((message.header.get(1) & 1) != 0) {
          complete(task, message.header, task.in);
        }
      }
      case RESPONSE -> {
        boolean hasSense = message.data.hasRemaining();
        complete(
            task,
            message.header,
            hasSense ? message.data.slice(2, message.data.limit() - 2) : task.in);
      }
      default -> throw new IOException("unexpected opcode %x".formatted(message.opcode()));
    }
  }

  private void complete(Task task, ByteBuffer header, ByteBuffer data) {
    expectedStatus = header.getInt(24) + 1;
    task.response.complete(new Response(Byte.toUnsignedInt(header.get(3)), data));
  }

  private void sendData(ByteBuffer ready, ByteBuffer data) throws IOException {
    int offset = ready.getInt(40);
    ByteBuffer header = header(DATA_OUT, FINAL, ready.getInt(16));
    header.putInt(20, ready.getInt(20)).putInt(40, offset);
    send(header, data, offset, ready.getInt(44));
  }

  /** Responds to a ping. A target starts no writes while its ping is unanswered. */
  private void pong(ByteBuffer ping) throws IOException {
    if (ping.getInt(20) != -1) {
      synchronized (sendLock) {
        ByteBuffer header = header(IMMEDIATE | NOP_OUT, FINAL, -1);
        header.putLong(8, ping.getLong(8)).putInt(20, ping.getInt(20)).putInt(24, commandNumber);
        send(header, ByteBuffer.allocate(0), 0, 0);
      }
    }
  }

  private ByteBuffer header(int opcode, int flags, int tag) {
    return ByteBuffer.allocate(HEADER)
        .put(0, (byte) opcode)
        .put(1, (byte) flags)
        .putInt(16, tag)
        .putInt(28, expectedStatus);
  }

  private void send(ByteBuffer header, ByteBuffer data, int offset, int length) throws IOException {
    ByteBuffer message = ByteBuffer.allocate(HEADER + length + (-length & 3));
    message.put(header.putInt(4, length)).put(data.slice(offset, length)).rewind();
    synchronized (sendLock) {
      while (message.hasRemaining()) {
        socket.write(message);
      }
    }
  }

  private Message receive() throws IOException {
    ByteBuffer header = receive(HEADER);
    int length = header.getInt(4) & 0xffffff;
    return new Message(header, receive(length + (-length & 3)).limit(length));
  }

  private ByteBuffer receive(int length) throws IOException {
    ByteBuffer bytes = ByteBuffer.allocate(length);
    while (bytes.hasRemaining()) {
      if (socket.read(bytes) < 0) {
        throw new EOFException("the target has closed the connection");
      }
    }
    return bytes.flip();
  }

  @Override
  public void close() throws IOException {
    socket.close();
  }
}
