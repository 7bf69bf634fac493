package io.mirrorctl.attach.worker;

import static com.google.common.base.Preconditions.checkState;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.SharedAccess;
import java.nio.ByteBuffer;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.Random;
import java.util.function.IntSupplier;

/** Simulates the kernel's NBD client on a real socket. Offsets and lengths are in blocks. */
final class SimulatedDevice implements AutoCloseable {
  private static final int BLOCK = VolatileCacheNodes.BLOCK;
  private static final int AF_UNIX = 1;
  private static final int NONBLOCKING_STREAM = 0x80801;
  private static final int SOL_SOCKET = 1;
  private static final int SO_SNDBUF = 7;

  /** A request and its result. */
  static final class Call {
    ByteBuffer data;
    boolean done;
    int errno;
  }

  final SimulatedWorker worker;
  private final NativeFileDescriptor client;
  private final NativeFileDescriptor server;
  private final Queue<ByteBuffer> outgoing = new ArrayDeque<>();
  private final Map<Long, Call> pending = new HashMap<>();
  private final ByteBuffer header =
      ByteBuffer.allocateDirect(NbdProtocolConstants.SIMPLE_REPLY_BYTES);
  private long cookie;
  private IntSupplier chunk = () -> Integer.MAX_VALUE;

  SimulatedDevice(VolatileCacheNodes nodes, long seed) {
    this(nodes, seed, RequestLogLayout.ELASTIC, new RequestLogBudget(1 << 16));
  }

  SimulatedDevice(
      VolatileCacheNodes nodes, long seed, RequestLogLayout layout, RequestLogBudget budget) {
    this(nodes, seed, () -> RequestLog.create(nodes.durable().length, layout), budget);
  }

  /** Creates the device of a shared attachment. */
  SimulatedDevice(VolatileCacheNodes nodes, long seed, SharedAccess access) {
    this(
        nodes,
        seed,
        () -> RequestLog.createShared(nodes.durable().length, access),
        new RequestLogBudget(0));
  }

  private SimulatedDevice(
      VolatileCacheNodes nodes,
      long seed,
      Await.Task<NativeFileDescriptor> newLog,
      RequestLogBudget budget) {
    ByteBuffer pair = LibcFunction.struct(8);
    assertThat(
            LibcFunction.SOCKETPAIR.call(
                AF_UNIX, NONBLOCKING_STREAM, 0, LibcFunction.address(pair), 0))
        .isZero();
    client = new NativeFileDescriptor(pair.getInt(0));
    server = new NativeFileDescriptor(pair.getInt(4));
    worker = new SimulatedWorker(nodes, log -> new NbdChannel(server, log), seed, newLog, budget);
  }

  /** Makes requests and replies cross the socket in pieces. */
  void fragment(Random random) {
    chunk = () -> 1 + random.nextInt(random.nextInt(4) == 0 ? 30 : 16_000);
    assertThat(
            LibcFunction.SETSOCKOPT.call(
                server.descriptor(), SOL_SOCKET, SO_SNDBUF, LibcFunction.address(header), 4))
        .isZero();
  }

  /** Limits the bytes that each system call of the client transfers. */
  void limitTransfers(int bytes) {
    chunk = () -> bytes;
  }

  Call start(int command, int block, int blocks, int value) {
    byte[] payload = new byte[command == NbdProtocolConstants.CMD_WRITE ? blocks * BLOCK : 0];
    Arrays.fill(payload, (byte) value);
    outgoing.add(
        ByteBuffer.allocateDirect(NbdProtocolConstants.REQUEST_BYTES + payload.length)
            .putInt(NbdProtocolConstants.REQUEST_MAGIC)
            .putInt(command)
            .putLong(++cookie)
            .putLong((long) block * BLOCK)
            .putInt(blocks * BLOCK)
            .put(payload)
            .flip());
    var call = new Call();
    call.data =
        ByteBuffer.allocateDirect(command == NbdProtocolConstants.CMD_READ ? blocks * BLOCK : 0);
    pending.put(cookie, call);
    return call;
  }

  void run(int steps) {
    for (int i = 0; i < steps; i++) {
      while (!outgoing.isEmpty() && transfer(LibcFunction.WRITE, outgoing.peek())) {
        outgoing.remove();
      }
      worker.step();
      if (transfer(LibcFunction.READ, header)) {
        receiveReply();
      }
    }
  }

  private void receiveReply() {
    assertThat(header.getInt(0))
        .as("the magic number of a reply")
        .isEqualTo(NbdProtocolConstants.SIMPLE_REPLY_MAGIC);
    Call call = pending.get(header.getLong(8));
    assertThat(call).as("the request for a reply").isNotNull();
    call.errno = header.getInt(4);
    if (call.errno != 0 || transfer(LibcFunction.READ, call.data)) {
      pending.remove(header.getLong(8));
      call.done = true;
      header.clear();
    }
  }

  private boolean transfer(LibcFunction function, ByteBuffer buffer) {
    if (buffer.hasRemaining()) {
      int bytes =
          function.call(
              client.descriptor(),
              LibcFunction.address(buffer),
              Math.min(chunk.getAsInt(), buffer.remaining()));
      buffer.position(buffer.position() + Math.max(0, bytes));
    }
    return !buffer.hasRemaining();
  }

  boolean succeeds(Call call) {
    for (int i = 0; i < 200_000 && !call.done; i++) {
      run(1);
    }
    assertThat(call.done).as("the request is answered").isTrue();
    return call.errno == 0;
  }

  void write(int block, int blocks, int value) {
    assertThat(succeeds(start(NbdProtocolConstants.CMD_WRITE, block, blocks, value))).isTrue();
  }

  /** Writes single blocks concurrently, each of which takes a slot and a page of the log. */
  void writeEach(int first, int blocks, int value) {
    List<Call> calls = new ArrayList<>();
    for (int block = first; block < first + blocks; block++) {
      calls.add(start(NbdProtocolConstants.CMD_WRITE, block, 1, value));
      if (calls.size() == 32 || block == first + blocks - 1) {
        calls.forEach(call -> assertThat(succeeds(call)).isTrue());
        calls.clear();
      }
    }
  }

  boolean flush() {
    return succeeds(start(NbdProtocolConstants.CMD_FLUSH, 0, 0, 0));
  }

  byte[] read(int block, int blocks) {
    return result(start(NbdProtocolConstants.CMD_READ, block, blocks, 0));
  }

  byte[] result(Call read) {
    assertThat(succeeds(read)).isTrue();
    byte[] bytes = new byte[read.data.capacity()];
    read.data.get(0, bytes);
    return values(bytes);
  }

  /** Returns the value that fills each block. */
  static byte[] values(byte[] bytes) {
    byte[] values = new byte[bytes.length / BLOCK];
    for (int at = 0; at < bytes.length; at += BLOCK) {
      values[at / BLOCK] = bytes[at];
      checkState(
          Arrays.equals(bytes, at, at + BLOCK - 1, bytes, at + 1, at + BLOCK), "a block is torn");
    }
    return values;
  }

  @Override
  public void close() {
    worker.close();
    client.close();
    server.close();
  }
}
