package io.mirrorctl.attach.worker;

import static java.util.Objects.requireNonNull;
import static java.util.Objects.requireNonNullElse;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.NonBlockingNbdConnection;
import io.mirrorctl.net.Endpoint;
import java.io.EOFException;
import java.io.IOException;
import java.util.List;
import java.util.Queue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentLinkedQueue;
import org.jspecify.annotations.Nullable;

/**
 * The worker's I/O thread. The loop drives the {@link RequestForwarder}, reconnects when the
 * connection to the node is lost, and reports to the supervisor. Blocking work runs on other
 * threads, which pass their results back as tasks.
 */
final class AttachWorkerEventLoop {
  private static final System.Logger LOG = System.getLogger(AttachWorkerEventLoop.class.getName());

  private static final int TICK_MILLIS = 250;
  private static final long SIZE_INTERVAL_MILLIS = 2_000;

  private final RequestLog log;
  private final RequestForwarder forwarder;
  private final UsableNodeFinder nodeFinder;
  private final SupervisorWorkerChannel supervisor;
  private final List<NbdUri> nodes;
  private final Env env;
  private final DescriptorPoller poller = new DescriptorPoller();
  private final Queue<Runnable> tasks = new ConcurrentLinkedQueue<>();

  /** Completes when the first connection attempt has ended. */
  private final CompletableFuture<Boolean> firstAttempt = new CompletableFuture<>();

  private @Nullable NonBlockingNbdConnection connection;
  private int node;
  private int socket;
  private long nextTickMillis = Long.MIN_VALUE;
  private long nextSizeMillis = Long.MIN_VALUE;
  private SupervisorWorkerChannel.@Nullable Message lastReport;
  private long refusedBytes;
  private boolean closeReported;
  private boolean stopped;

  AttachWorkerEventLoop(
      WorkerConfig config, RequestLog log, SupervisorWorkerChannel supervisor, Env env)
      throws IOException {
    KernelBlockRequestChannel kernel =
        config.fuse()
            ? new FuseChannel(NativeFileDescriptor.STANDARD_INPUT, log, config.geometry())
            : new NbdChannel(NativeFileDescriptor.STANDARD_INPUT, log);
    this.log = log;
    this.nodes = config.nodes();
    this.forwarder = new RequestForwarder(log, kernel, nodes.size(), env);
    this.nodeFinder = new UsableNodeFinder(config, env);
    this.supervisor = supervisor;
    this.env = env;
  }

  /** Serves the device until {@link #stop} is called. */
  void run(int preferredNode) throws IOException {
    if (log.isRevoked()) {
      revoke(
          "this host has lost its claim to the array; "
              + ExclusiveClientAttachLock.PERMANENT_REFUSAL);
    } else {
      startSearch(preferredNode);
    }
    while (!stopped) {
      runIteration();
    }
  }

  private void runIteration() throws IOException {
    boolean sentAll = true;
    try {
      if (connection != null && poller.isReadable(DescriptorPoller.NODE)) {
        connection.receive();
      }
      while (!tasks.isEmpty()) {
        tasks.remove().run();
      }
      forwarder.advance(poller.isReadable(DescriptorPoller.KERNEL));
      sentAll = connection == null || connection.send();
      if (env.millis() >= nextTickMillis) {
        tick();
      }
    } catch (IOException e) {
      onConnectionLost(e);
    }
    poller.watch(
        DescriptorPoller.KERNEL,
        NativeFileDescriptor.STANDARD_INPUT.descriptor(),
        forwarder.lastReceiveResult() == KernelBlockRequestChannel.ReceiveResult.NOTHING,
        forwarder.hasUnsentReplies());
    poller.watch(DescriptorPoller.NODE, socket, connection != null, connection != null && !sentAll);
    poller.await(
        stopped || forwarder.lastReceiveResult() == KernelBlockRequestChannel.ReceiveResult.REQUEST
            ? 0
            : TICK_MILLIS);
  }

  private void tick() throws IOException {
    nextTickMillis = env.millis() + TICK_MILLIS;
    if (forwarder.lastReceiveResult() == KernelBlockRequestChannel.ReceiveResult.CLOSED
        && !closeReported) {
      closeReported = true;
      supervisor.send(SupervisorWorkerChannel.Type.CLOSED, "");
    }
    if (connection != null) {
      connection.checkTimeout(forwarder.timeout());
      reportConnection();
      if (env.millis() >= nextSizeMillis) {
        querySize(connection, node);
      }
    }
  }

  private void querySize(NonBlockingNbdConnection current, int index) {
    nextSizeMillis = Long.MAX_VALUE;
    long startNanos = env.ticker().read();
    env.ioWhenPossible(() -> {
      try {
        long bytes = nodeFinder.querySize(index);
        post(() -> {
          if (connection == current) {
            forwarder.onResized(bytes);
            reportSize();
          }
        });
      } catch (IOException e) {
        // Other failures are ignored, because the size query is repeated periodically.
        if (DeviceException.kindOf(e) == IoFailure.TIMEOUT) {
          post(() -> leaveIfHung(current, startNanos));
        }
      } finally {
        post(() -> nextSizeMillis = env.millis() + SIZE_INTERVAL_MILLIS);
      }
    });
  }

  /**
   * Fails over without waiting for the request timeout if the node's process hangs. A node that
   * only waits for its disks or for the cluster still answers the size query.
   */
  private void leaveIfHung(NonBlockingNbdConnection queried, long queryStartNanos) {
    if (connection == queried && nodes.size() > 1 && queried.isSilentSince(queryStartNanos)) {
      onConnectionLost(new DeviceException(IoFailure.GONE, "the node does not respond"));
    }
  }

  private void reportSize() {
    try {
      forwarder.announceSize();
      supervisor.send(SupervisorWorkerChannel.Type.SIZE, Long.toString(log.deviceBytes()));
    } catch (IOException e) {
      if (refusedBytes != log.deviceBytes()) {
        refusedBytes = log.deviceBytes();
        LOG.log(
            System.Logger.Level.WARNING,
            "cannot resize the device; detach and attach the array to use its new size: {0}",
            e.getMessage());
      }
    }
  }

  private void onConnectionLost(IOException cause) {
    requireNonNull(connection).close();
    connection = null;
    forwarder.onDisconnected(cause);
    report(
        forwarder.isOutOfSpace()
            ? SupervisorWorkerChannel.Type.NO_SPACE
            : SupervisorWorkerChannel.Type.NO_NODE,
        "lost the connection to %s: %s".formatted(nodes.get(node).address(), cause.getMessage()));
    startSearch(node + 1);
  }

  private void startSearch(int first) {
    long bytes = log.deviceBytes();
    env.ioWhenPossible(() -> {
      try {
        var found =
            nodeFinder.reattach(
                first,
                bytes,
                reason -> post(() -> report(SupervisorWorkerChannel.Type.NO_NODE, reason)));
        post(() -> onConnected(found));
      } catch (IOException e) {
        post(() -> revoke(requireNonNullElse(e.getMessage(), e.toString())));
      } catch (InterruptedException e) {
        throw new IllegalStateException("the search for a node was interrupted", e);
      }
    });
  }

  private void onConnected(UsableNodeFinder.Found<NonBlockingNbdConnection> found) {
    connection = found.connection();
    node = found.node();
    NativeFileDescriptor file = NativeFileDescriptor.of(connection.channel());
    if (nodes.get(node).address() instanceof Endpoint.Unix) {
      file.enlargeSendBuffer();
    }
    socket = file.descriptor();
    forwarder.onResized(connection.sizeBytes());
    forwarder.onConnected(new NodeConnection.OverNbd(connection));
    reportConnection();
  }

  private void revoke(String reason) {
    log.revoke();
    report(SupervisorWorkerChannel.Type.REVOKED, reason);
  }

  private void reportConnection() {
    report(
        forwarder.isOutOfSpace()
            ? SupervisorWorkerChannel.Type.NO_SPACE
            : SupervisorWorkerChannel.Type.CONNECTED,
        Integer.toString(node));
  }

  private void report(SupervisorWorkerChannel.Type type, String text) {
    if (lastReport == null || lastReport.type() != type || !lastReport.text().equals(text)) {
      lastReport = new SupervisorWorkerChannel.Message(type, text);
      supervisor.send(type, text);
    }
    firstAttempt.complete(true);
  }

  /** Flushes the array, releases it and stops the loop. Any thread may call this method. */
  void detach() {
    BackgroundTasks.onSuccess(
        firstAttempt, _ -> post(() -> forwarder.flush(success -> post(() -> release(success)))));
  }

  private void release(boolean flushed) {
    if (connection != null) {
      connection.detach();
      connection = null;
      forwarder.onDisconnected(new EOFException("the array has been detached"));
    }
    supervisor.send(SupervisorWorkerChannel.Type.DETACHED, Boolean.toString(flushed));
    stopped = true;
  }

  /**
   * Answers the supervisor's ping from the I/O thread, which proves that the loop is running. Any
   * thread may call this method.
   */
  void ping() {
    post(() -> supervisor.send(SupervisorWorkerChannel.Type.ALIVE, ""));
  }

  /** Makes {@link #run} return. Any thread may call this method. */
  void stop() {
    post(() -> stopped = true);
  }

  private void post(Runnable task) {
    tasks.add(task);
    poller.wakeUp();
  }
}
