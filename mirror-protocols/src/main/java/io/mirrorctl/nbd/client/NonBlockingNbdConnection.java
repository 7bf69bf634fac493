package io.mirrorctl.nbd.client;

import io.mirrorctl.core.block.BlockSizes;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.DiskClientIdentity;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.SessionId;
import io.mirrorctl.nbd.SharedAccess;
import io.mirrorctl.net.ProtocolViolation;
import java.io.Closeable;
import java.io.EOFException;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.nio.ByteBuffer;
import java.nio.channels.SocketChannel;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Queue;
import org.jspecify.annotations.Nullable;

/**
 * An NBD client connection to an attached array. The connection's owner performs the I/O by calling
 * this class from an event loop. Unlike {@link NbdDevice}, this class has no thread and never
 * reconnects. After a method has thrown an exception, the only permitted operation is to close the
 * connection.
 *
 * <p>Threading: one thread at a time.
 */
public final class NonBlockingNbdConnection implements Closeable {
  private static final int RECEIVE_BYTES = 256 << 10;

  /**
   * The number of bytes to read from the socket after a large payload. The next payload is probably
   * large too, so limiting the read to this size lets most of that payload bypass the receive
   * buffer.
   */
  private static final int SHORT_READ_BYTES = 8 << 10;

  private static final int LARGE_PAYLOAD_BYTES = 128 << 10;

  /** Receives the result of a request. */
  public interface Completion {
    /** Reports the error that the server returned, or null on success. */
    void completed(@Nullable DeviceException error);
  }

  private record Pending(NbdRequest request, Completion completion) {}

  private final ClientSocket socket;
  private final NegotiatedExport export;
  private final Env env;
  private final HostLivenessMonitor hostMonitor;
  private final ReplyReader replies;
  private final RequestBatchWriter writer = new RequestBatchWriter();
  private final ByteBuffer receiveBuffer = ByteBuffer.allocateDirect(RECEIVE_BYTES);
  private final Queue<RequestBatchWriter.Outgoing> unsent = new ArrayDeque<>();
  private final LinkedHashMap<Long, Pending> pending = new LinkedHashMap<>();
  private long lastCookie;
  private long lastReceiveNanos;

  /** The time at which the oldest pending request became the oldest. */
  private long waitingSinceNanos;

  private boolean largePayloads;

  private NonBlockingNbdConnection(ClientSocket socket, NegotiatedExport export, Env env) {
    this.socket = socket;
    this.export = export;
    this.env = env;
    this.hostMonitor = new HostLivenessMonitor(socket);
    this.replies = new ReplyReader(export, new PendingRequests());
    this.lastReceiveNanos = env.ticker().read();
  }

  /** Connects a client that has attached the array before; see {@link NbdDevice#attach}. */
  public static NonBlockingNbdConnection reattach(
      NbdUri uri, NbdClientConfig config, ExclusiveClientAttachLock.Client client, Env env)
      throws IOException {
    return reattach(uri, List.of(), config, client, env);
  }

  /**
   * Reattaches like the other overload, and tells the node to which other nodes this client can
   * fail over. The node needs that list to decide a network partition.
   */
  public static NonBlockingNbdConnection reattach(
      NbdUri uri,
      List<NbdUri> otherNodes,
      NbdClientConfig config,
      ExclusiveClientAttachLock.Client client,
      Env env)
      throws IOException {
    return reattach(uri, otherNodes, config, client, Optional.empty(), env);
  }

  /**
   * Reattaches like the other overloads, either exclusively or together with other hosts.
   *
   * @param shared empty for an exclusive attachment
   */
  public static NonBlockingNbdConnection reattach(
      NbdUri uri,
      List<NbdUri> otherNodes,
      NbdClientConfig config,
      ExclusiveClientAttachLock.Client client,
      Optional<SharedAccess> shared,
      Env env)
      throws IOException {
    Deadline deadline = Deadline.in(config.connectTimeout(), env.ticker());
    // The monotonic clock orders the sessions of all processes that act for this client.
    var session = new SessionId(client.id(), env.ticker().read());
    var self =
        new DiskClientIdentity.Attached(client.id(), true, client.name(), shared)
            .withOtherNodes(otherNodes.stream().map(node -> node.address().toString()).toList());
    ClientSocket socket = null;
    try {
      socket = ClientSocket.connect(uri, deadline);
      NegotiatedExport export =
          new ClientHandshake(socket, uri, config.tls(), deadline)
              .negotiate(self, session, Map.of());
      export.checkUsable(false);
      return new NonBlockingNbdConnection(socket, export, env);
    } catch (IOException e) {
      if (socket != null) {
        socket.abort();
      }
      throw NbdExportInfoQuery.connectFailure(uri, e);
    }
  }

  public long sizeBytes() {
    return export.usableBytes();
  }

  public BlockSizes blockSizes() {
    return export.blockSizes();
  }

  /** Returns whether the server accepts the FUA flag. Otherwise, a write cannot be durable. */
  public boolean supportsDurableWrites() {
    return export.has(NbdProtocolConstants.FLAG_SEND_FUA);
  }

  public String description() {
    return export.description();
  }

  /** Returns the socket, which the owner may poll but must not read or write. */
  public SocketChannel channel() {
    return socket.channel();
  }

  /** Returns whether the {@link #channel} is a Unix socket. */
  public boolean isUnixSocket() {
    return socket.isUnixSocket();
  }

  public void read(long offset, ByteBuffer into, Completion completion) {
    enqueue(NbdRequest.read(offset, into), completion);
  }

  public void write(long offset, ByteBuffer from, Completion completion) {
    write(offset, from, false, completion);
  }

  /** Queues a write, which carries the FUA flag if it must be {@code durable} when it completes. */
  public void write(long offset, ByteBuffer from, boolean durable, Completion completion) {
    enqueue(NbdRequest.write(offset, from, durable, export), completion);
  }

  public void writeZeroes(long offset, int length, boolean keepAllocated, Completion completion) {
    writeZeroes(offset, length, keepAllocated, false, completion);
  }

  /** Queues zeroes, which carry the FUA flag if they must be {@code durable} on completion. */
  public void writeZeroes(
      long offset, int length, boolean keepAllocated, boolean durable, Completion completion) {
    int flags = keepAllocated ? NbdProtocolConstants.CMD_FLAG_NO_HOLE : 0;
    enqueue(NbdRequest.writeZeroes(offset, length, flags, durable, export), completion);
  }

  public void flush(Completion completion) {
    enqueue(NbdRequest.flush(), completion);
  }

  /**
   * Queues a request that the node answers without its disks. A shared attachment must send some
   * request in every {@link SharedAccess#pingInterval}, even while it waits for replies.
   */
  public void ping(Completion completion) {
    enqueue(NbdRequest.ping(), completion);
  }

  private void enqueue(NbdRequest request, Completion completion) {
    if (pending.isEmpty()) {
      waitingSinceNanos = env.ticker().read();
    }
    pending.put(++lastCookie, new Pending(request, completion));
    unsent.add(new RequestBatchWriter.Outgoing(request, lastCookie));
  }

  /** Sends the queued requests as one batch. Returns false if the socket has become full. */
  public boolean send() throws IOException {
    return writer.send(socket, this::nextUnsent, Integer.MAX_VALUE)
        == RequestBatchWriter.Result.ALL_SENT;
  }

  private RequestBatchWriter.@Nullable Outgoing nextUnsent() {
    RequestBatchWriter.Outgoing next = unsent.poll();
    if (next != null) {
      writer.markSending(next.request());
      next.request().markSent(0);
    }
    return next;
  }

  /** Reads the replies that have arrived and calls the completion callbacks of their requests. */
  public void receive() throws IOException {
    boolean more = true;
    while (more) {
      ByteBuffer direct = replies.directSink();
      ByteBuffer into =
          direct != null
              ? direct
              : receiveBuffer.limit(largePayloads ? SHORT_READ_BYTES : RECEIVE_BYTES);
      int bytes = socket.read(into);
      if (bytes < 0) {
        throw new EOFException("the server closed the connection");
      }
      if (bytes == 0) {
        return;
      }
      lastReceiveNanos = env.ticker().read();
      more = socket.mayHaveBufferedInput() || (direct == null && !into.hasRemaining());
      if (direct != null) {
        replies.onDirectRead();
      } else {
        replies.consume(receiveBuffer.flip());
        receiveBuffer.compact();
      }
    }
  }

  /**
   * Checks that the server is still responding. The event loop calls this method several times per
   * second.
   *
   * @param timeout the limit for a request, which begins when all earlier ones have been answered
   * @throws DeviceException of kind TIMEOUT if a request is overdue, or GONE if the host is down
   */
  public void checkTimeout(Duration timeout) throws DeviceException {
    long now = env.ticker().read();
    long waitingNanos = pending.isEmpty() ? 0 : now - waitingSinceNanos;
    if (hostMonitor.isUnreachable(Math.min(waitingNanos, now - lastReceiveNanos))) {
      throw new DeviceException(IoFailure.GONE, "the server's host does not respond");
    }
    if (waitingNanos > timeout.toNanos()) {
      throw new DeviceException(
          IoFailure.TIMEOUT,
          "the server has not answered a request for %d ms".formatted(timeout.toMillis()));
    }
  }

  /** Returns whether a request is pending, and nothing has arrived since the given ticker time. */
  public boolean isSilentSince(long nanos) {
    return !pending.isEmpty() && lastReceiveNanos - nanos < 0;
  }

  /** Blocks until all queued requests have completed, or until the thread is interrupted. */
  public void drain(Duration timeout) throws IOException {
    while (!pending.isEmpty()) {
      boolean _ = send();
      int _ = socket.await(100);
      if (Thread.currentThread().isInterrupted()) {
        throw new InterruptedIOException("interrupted while waiting for the server");
      }
      receive();
      checkTimeout(timeout);
    }
  }

  /** Notifies the node that other hosts may attach the array, and closes the connection. */
  public void detach() {
    try (socket) {
      writer.disconnect(socket, NbdProtocolConstants.DETACH_COOKIE);
    } catch (IOException e) {
      // The node releases the array after a timeout instead.
    }
  }

  /** Resets the connection. The completion callbacks of pending requests are never called. */
  @Override
  public void close() {
    socket.abort();
  }

  private final class PendingRequests implements ReplyReader.Requests {
    @Override
    public NbdRequest findPending(long cookie) throws ProtocolViolation {
      Pending found = pending.get(cookie);
      if (found == null || !found.request.mayHaveBeenSent() || found.request == writer.sending()) {
        throw new ProtocolViolation("received a reply to a request that has not been sent");
      }
      return found.request;
    }

    @Override
    public void onReply(long cookie, NbdRequest request) {
      largePayloads = request.length >= LARGE_PAYLOAD_BYTES;
      if (pending.firstEntry().getKey() == cookie) {
        waitingSinceNanos = lastReceiveNanos;
      }
      pending.remove(cookie).completion.completed(request.serverError());
    }
  }
}
