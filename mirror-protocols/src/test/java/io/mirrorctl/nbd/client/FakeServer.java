package io.mirrorctl.nbd.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.BlockSizes;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.NbdUri;
import java.io.BufferedInputStream;
import java.io.ByteArrayOutputStream;
import java.io.Closeable;
import java.io.DataInputStream;
import java.io.DataOutputStream;
import java.io.IOException;
import java.net.StandardProtocolFamily;
import java.net.UnixDomainSocketAddress;
import java.nio.ByteBuffer;
import java.nio.channels.Channels;
import java.nio.channels.ServerSocketChannel;
import java.nio.channels.SocketChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.EnumSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.random.RandomGenerator;

/**
 * A small NBD server for tests, which can export any device. It follows the protocol by default,
 * but a test can make it do anything, including things that no server should do.
 *
 * <p>Requests run concurrently, and are answered as they complete. Threading: the settings may be
 * changed at any time, and apply from the next connection or request.
 */
final class FakeServer implements Closeable {
  /** All flags that this server supports. */
  static final int ALL_FLAGS =
      NbdProtocolConstants.FLAG_HAS_FLAGS
          | NbdProtocolConstants.FLAG_SEND_FLUSH
          | NbdProtocolConstants.FLAG_SEND_FUA
          | NbdProtocolConstants.FLAG_SEND_TRIM
          | NbdProtocolConstants.FLAG_SEND_WRITE_ZEROES
          | NbdProtocolConstants.FLAG_SEND_FAST_ZERO;

  /** A request as it was received. */
  @SuppressWarnings("ArrayRecordComponent") // Instances are never compared.
  record Request(int flags, int command, long cookie, long offset, int length, byte[] data) {
    boolean hasFlag(int flag) {
      return (flags & flag) != 0;
    }
  }

  /** An interceptor that receives requests before the server handles them. */
  interface Script {
    /**
     * Handles a request on the request's own thread, and may block.
     *
     * @return whether the request has been handled
     */
    boolean handle(Request request, ReplyWriter out) throws Exception;
  }

  private static final int CONTEXT_ID = 77;

  private final Path socket;
  private final Set<SocketChannel> connections = ConcurrentHashMap.newKeySet();
  private final AtomicInteger accepted = new AtomicInteger();
  private final AtomicInteger disconnects = new AtomicInteger();
  private final List<Request> requests = new CopyOnWriteArrayList<>();
  private ServerSocketChannel listener;
  private ExecutorService threads;
  private CompletableFuture<Void> accepting;

  volatile BlockDevice disk;
  volatile long size;
  volatile int flags = ALL_FLAGS;
  volatile int handshakeFlags =
      NbdProtocolConstants.FLAG_FIXED_NEWSTYLE | NbdProtocolConstants.FLAG_NO_ZEROES;
  volatile boolean supportsGo = true;
  volatile boolean structured = true;
  volatile boolean contexts = true;

  /** Whether the server claims to identify its clients and to reject the nodes that they fence. */
  volatile boolean supportsFencing;

  volatile Optional<BlockSizes> sizes = Optional.empty();
  volatile Script script = (_, _) -> false;

  /** The maximum number of connections. Further connections are closed. */
  volatile int maxConnections = Integer.MAX_VALUE;

  FakeServer(Path dir, BlockDevice disk) throws IOException {
    this.socket = dir.resolve("fake.sock");
    this.disk = disk;
    this.size = disk.sizeBytes();
    start();
  }

  NbdUri uri() {
    return NbdUri.parse("nbd+unix:///fake?socket=" + socket);
  }

  /** Returns the number of connections that have been accepted. */
  int accepted() {
    return accepted.get();
  }

  /**
   * Returns the number of clients that sent a disconnect request before they closed the connection.
   */
  int disconnects() {
    return disconnects.get();
  }

  /** Returns the requests that have been received, except disconnect requests. */
  List<Request> requests() {
    return requests;
  }

  /** Starts listening, initially or after {@link #crash}. */
  void start() throws IOException {
    Files.deleteIfExists(socket);
    ServerSocketChannel listening = ServerSocketChannel.open(StandardProtocolFamily.UNIX);
    listening.bind(UnixDomainSocketAddress.of(socket), 16);
    listener = listening;
    ExecutorService pool = Executors.newCachedThreadPool();
    threads = pool;
    accepting = CompletableFuture.runAsync(() -> accept(listening, pool), pool);
  }

  /** Drops all connections and stops listening. Requests in flight may or may not complete. */
  void crash() throws IOException {
    listener.close();
    // A client that connects before this point may be accepted, and would never notice the crash.
    accepting.join();
    dropConnections();
    threads.shutdownNow();
  }

  /**
   * Simulates a {@link #crash} with a power failure, and restarts. The device must be a {@link
   * SimDisk}.
   */
  void crashAndRestart(RandomGenerator random) throws IOException {
    powerCut(random);
    start();
  }

  /** Simulates a {@link #crash} with a power failure. The device must be a {@link SimDisk}. */
  void powerCut(RandomGenerator random) throws IOException {
    SimDisk before = (SimDisk) disk;
    before.powerCut(random);
    crash();
    disk = before.reopen();
  }

  /** Drops one of the current connections. */
  void dropOneConnection() throws IOException {
    connections.iterator().next().close();
  }

  /**
   * Serves a connection that the caller has accepted. Agrees to all options, and then answers each
   * write as soon as its header has arrived.
   */
  void greetAndAnswerEagerly(SocketChannel connection) throws IOException {
    var in = new DataInputStream(Channels.newInputStream(connection));
    var out = new DataOutputStream(Channels.newOutputStream(connection));
    boolean chunks = negotiate(in, out);
    in.readInt();
    int requestFlags = in.readUnsignedShort();
    int command = in.readUnsignedShort();
    var request =
        new Request(requestFlags, command, in.readLong(), in.readLong(), in.readInt(), new byte[0]);
    new ReplyWriter(out, chunks).done(request);
    // The rest remains unread until the client disconnects.
    in.readNBytes(1);
    try {
      Thread.sleep(2000);
    } catch (InterruptedException e) {
      throw new IOException(e);
    }
  }

  /** Drops all current connections. */
  void dropConnections() throws IOException {
    for (SocketChannel connection : List.copyOf(connections)) {
      connection.close();
    }
  }

  @Override
  public void close() throws IOException {
    crash();
  }

  private void accept(ServerSocketChannel listening, ExecutorService pool) {
    try {
      while (true) {
        SocketChannel connection = listening.accept();
        if (connections.size() >= maxConnections) {
          connection.close();
          continue;
        }
        connections.add(connection);
        accepted.incrementAndGet();
        pool.execute(() -> serve(connection, pool));
      }
    } catch (IOException | RejectedExecutionException e) {
      // The server has crashed.
    }
  }

  private void serve(SocketChannel connection, ExecutorService pool) {
    try (connection) {
      var in = new DataInputStream(new BufferedInputStream(Channels.newInputStream(connection)));
      var out = new DataOutputStream(Channels.newOutputStream(connection));
      boolean chunks = negotiate(in, out);
      transmit(in, new ReplyWriter(out, chunks), pool);
    } catch (IOException | RejectedExecutionException e) {
      // The client or the test has dropped the connection.
    } finally {
      connections.remove(connection);
    }
  }

  // ---- Negotiation

  /** Runs the negotiation, and returns whether structured replies are used. */
  private boolean negotiate(DataInputStream in, DataOutputStream out) throws IOException {
    out.writeLong(NbdProtocolConstants.INIT_MAGIC);
    out.writeLong(NbdProtocolConstants.OPTION_MAGIC);
    out.writeShort(handshakeFlags);
    in.readInt();
    boolean chunks = false;
    while (true) {
      if (in.readLong() != NbdProtocolConstants.OPTION_MAGIC) {
        throw new IOException("not an option");
      }
      int option = in.readInt();
      in.skipNBytes(in.readInt());
      switch (option) {
        case NbdProtocolConstants.OPT_STRUCTURED_REPLY -> {
          chunks = structured;
          reply(
              out,
              option,
              structured ? NbdProtocolConstants.REP_ACK : NbdProtocolConstants.REP_ERR_UNSUP,
              new byte[0]);
        }
        case NbdProtocolConstants.OPT_IDENTIFY, NbdProtocolConstants.OPT_FENCE -> {
          if (supportsFencing && option == NbdProtocolConstants.OPT_IDENTIFY) {
            reply(out, option, NbdProtocolConstants.REP_STORAGE, new byte[2 * Long.BYTES]);
          }
          reply(
              out,
              option,
              supportsFencing ? NbdProtocolConstants.REP_ACK : NbdProtocolConstants.REP_ERR_UNSUP,
              new byte[0]);
        }
        case NbdProtocolConstants.OPT_SET_META_CONTEXT -> {
          if (contexts) {
            byte[] name = NbdProtocolConstants.CONTEXT_BASE_ALLOCATION.getBytes(UTF_8);
            reply(
                out,
                option,
                NbdProtocolConstants.REP_META_CONTEXT,
                ByteBuffer.allocate(4 + name.length).putInt(CONTEXT_ID).put(name).array());
          }
          reply(out, option, NbdProtocolConstants.REP_ACK, new byte[0]);
        }
        case NbdProtocolConstants.OPT_GO -> {
          if (supportsGo) {
            go(out);
            return chunks;
          }
          reply(out, option, NbdProtocolConstants.REP_ERR_UNSUP, new byte[0]);
        }
        case NbdProtocolConstants.OPT_EXPORT_NAME -> {
          out.writeLong(size);
          out.writeShort(flags);
          if ((handshakeFlags & NbdProtocolConstants.FLAG_NO_ZEROES) == 0) {
            out.write(new byte[NbdProtocolConstants.EXPORT_NAME_PADDING]);
          }
          return chunks;
        }
        default -> reply(out, option, NbdProtocolConstants.REP_ERR_UNSUP, new byte[0]);
      }
    }
  }

  private void go(DataOutputStream out) throws IOException {
    ByteBuffer info = ByteBuffer.allocate(12).putShort((short) NbdProtocolConstants.INFO_EXPORT);
    reply(
        out,
        NbdProtocolConstants.OPT_GO,
        NbdProtocolConstants.REP_INFO,
        info.putLong(size).putShort((short) flags).array());
    if (sizes.isPresent()) {
      ByteBuffer block =
          ByteBuffer.allocate(14).putShort((short) NbdProtocolConstants.INFO_BLOCK_SIZE);
      block.putInt(sizes.get().minimum()).putInt(sizes.get().preferred());
      reply(
          out,
          NbdProtocolConstants.OPT_GO,
          NbdProtocolConstants.REP_INFO,
          block.putInt(sizes.get().maximum()).array());
    }
    reply(out, NbdProtocolConstants.OPT_GO, NbdProtocolConstants.REP_ACK, new byte[0]);
  }

  static void reply(DataOutputStream out, int option, int type, byte[] data) throws IOException {
    var whole = new ByteArrayOutputStream();
    var one = new DataOutputStream(whole);
    one.writeLong(NbdProtocolConstants.OPTION_REPLY_MAGIC);
    one.writeInt(option);
    one.writeInt(type);
    one.writeInt(data.length);
    one.write(data);
    out.write(whole.toByteArray());
  }

  // ---- Transmission

  private void transmit(DataInputStream in, ReplyWriter out, ExecutorService pool)
      throws IOException {
    while (true) {
      if (in.readInt() != NbdProtocolConstants.REQUEST_MAGIC) {
        throw new IOException("not a request");
      }
      int requestFlags = in.readUnsignedShort();
      int command = in.readUnsignedShort();
      long cookie = in.readLong();
      long offset = in.readLong();
      int length = in.readInt();
      byte[] data = command == NbdProtocolConstants.CMD_WRITE ? in.readNBytes(length) : new byte[0];
      if (command == NbdProtocolConstants.CMD_DISC) {
        disconnects.incrementAndGet();
        return;
      }
      var request = new Request(requestFlags, command, cookie, offset, length, data);
      requests.add(request);
      pool.execute(() -> run(request, out));
    }
  }

  private void run(Request request, ReplyWriter out) {
    try {
      if (!script.handle(request, out)) {
        execute(request, out);
      }
    } catch (InterruptedException | IOException e) {
      // The server has crashed in the meantime.
    } catch (Exception e) {
      throw new AssertionError(e);
    }
  }

  /** Executes a request, and replies with the disk's error if there is one. */
  void execute(Request request, ReplyWriter out) throws IOException {
    BlockDevice now = disk;
    Set<WriteOption> options = EnumSet.noneOf(WriteOption.class);
    if (request.hasFlag(NbdProtocolConstants.CMD_FLAG_FUA)) {
      options.add(WriteOption.DURABLE);
    }
    if (request.hasFlag(NbdProtocolConstants.CMD_FLAG_NO_HOLE)) {
      options.add(WriteOption.KEEP_ALLOCATED);
    }
    if (request.hasFlag(NbdProtocolConstants.CMD_FLAG_FAST_ZERO)) {
      options.add(WriteOption.FAST_ONLY);
    }
    try {
      switch (request.command()) {
        case NbdProtocolConstants.CMD_READ -> {
          ByteBuffer data = ByteBuffer.allocate(request.length());
          now.read(request.offset(), data);
          out.data(request, data.array());
        }
        case NbdProtocolConstants.CMD_BLOCK_STATUS -> out.extents(request, now);
        case NbdProtocolConstants.CMD_WRITE -> {
          now.write(request.offset(), ByteBuffer.wrap(request.data()), options);
          out.done(request);
        }
        case NbdProtocolConstants.CMD_TRIM -> {
          now.discard(request.offset(), request.length(), options);
          out.done(request);
        }
        case NbdProtocolConstants.CMD_WRITE_ZEROES -> {
          now.writeZeroes(request.offset(), request.length(), options);
          out.done(request);
        }
        case NbdProtocolConstants.CMD_FLUSH -> {
          now.flush();
          out.done(request);
        }
        default -> out.error(request, NbdProtocolConstants.EINVAL, "what?");
      }
    } catch (DeviceException e) {
      switch (e.failure()) {
        case MEDIUM -> out.error(request, NbdProtocolConstants.EIO, e.getMessage());
        case NO_SPACE -> out.error(request, NbdProtocolConstants.ENOSPC, e.getMessage());
        case INVALID -> out.error(request, NbdProtocolConstants.EINVAL, e.getMessage());
        case NOT_SUPPORTED -> out.error(request, NbdProtocolConstants.ENOTSUP, e.getMessage());
        default -> throw e;
      }
    }
  }

  /** The writer for the replies on one connection. */
  static final class ReplyWriter {
    private final DataOutputStream out;
    private final boolean chunks;

    private ReplyWriter(DataOutputStream out, boolean chunks) {
      this.out = out;
      this.chunks = chunks;
    }

    /** Returns the correct reply to the request. */
    byte[] correctReply(FakeServer server, Request request) throws IOException {
      var bytes = new ByteArrayOutputStream();
      server.execute(request, new ReplyWriter(new DataOutputStream(bytes), chunks));
      return bytes.toByteArray();
    }

    /** Sends arbitrary bytes. */
    synchronized void raw(byte[] bytes) throws IOException {
      out.write(bytes);
    }

    /** Sends a prefix of the given bytes. */
    void raw(byte[] bytes, int length) throws IOException {
      raw(Arrays.copyOf(bytes, length));
    }

    void simple(Request request, int error) throws IOException {
      raw(
          ByteBuffer.allocate(NbdProtocolConstants.SIMPLE_REPLY_BYTES)
              .putInt(NbdProtocolConstants.SIMPLE_REPLY_MAGIC)
              .putInt(error)
              .putLong(request.cookie())
              .array());
    }

    void chunk(Request request, boolean last, int type, byte[] payload) throws IOException {
      raw(
          ByteBuffer.allocate(NbdProtocolConstants.STRUCTURED_REPLY_BYTES + payload.length)
              .putInt(NbdProtocolConstants.STRUCTURED_REPLY_MAGIC)
              .putShort((short) (last ? NbdProtocolConstants.REPLY_FLAG_DONE : 0))
              .putShort((short) type)
              .putLong(request.cookie())
              .putInt(payload.length)
              .put(payload)
              .array());
    }

    void done(Request request) throws IOException {
      if (chunks) {
        chunk(request, true, NbdProtocolConstants.REPLY_TYPE_NONE, new byte[0]);
      } else {
        simple(request, 0);
      }
    }

    void error(Request request, int error, String text) throws IOException {
      if (chunks) {
        byte[] bytes = text.getBytes(UTF_8);
        ByteBuffer payload = ByteBuffer.allocate(6 + bytes.length);
        payload.putInt(error).putShort((short) bytes.length).put(bytes);
        chunk(request, true, NbdProtocolConstants.REPLY_TYPE_ERROR, payload.array());
      } else {
        simple(request, error);
      }
    }

    /** Sends the data of a read. With structured replies, sends two halves in reverse order. */
    void data(Request request, byte[] data) throws IOException {
      if (!chunks) {
        ByteBuffer whole =
            ByteBuffer.allocate(NbdProtocolConstants.SIMPLE_REPLY_BYTES + data.length);
        whole
            .putInt(NbdProtocolConstants.SIMPLE_REPLY_MAGIC)
            .putInt(0)
            .putLong(request.cookie())
            .put(data);
        raw(whole.array());
        return;
      }
      int half = data.length / 2;
      dataChunk(request, half, data, data.length - half, false);
      dataChunk(request, 0, data, half, true);
    }

    private void dataChunk(Request request, int from, byte[] data, int length, boolean last)
        throws IOException {
      ByteBuffer payload = ByteBuffer.allocate(8 + length);
      payload.putLong(request.offset() + from).put(data, from, length);
      chunk(request, last, NbdProtocolConstants.REPLY_TYPE_OFFSET_DATA, payload.array());
    }

    void extents(Request request, BlockDevice device) throws IOException {
      var extents = device.extents(request.offset(), request.length());
      ByteBuffer payload = ByteBuffer.allocate(4 + 8 * extents.size()).putInt(CONTEXT_ID);
      for (BlockDevice.Extent extent : extents) {
        payload.putInt((int) extent.length());
        payload.putInt(
            (extent.hole() ? NbdProtocolConstants.STATE_HOLE : 0)
                | (extent.zero() ? NbdProtocolConstants.STATE_ZERO : 0));
      }
      chunk(request, true, NbdProtocolConstants.REPLY_TYPE_BLOCK_STATUS, payload.array());
    }
  }
}
