package io.mirrorctl.attach.worker;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Backoff;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdExportPoller;
import java.io.Closeable;
import java.time.Duration;
import java.util.List;
import java.util.OptionalInt;
import java.util.concurrent.FutureTask;

/**
 * Watches the nodes for as long as an attachment keeps one connection. The monitor polls the node
 * in use for the array's size, which also shows whether that node's process hangs. If the node in
 * use is remote, the monitor also polls the local node until the attachment can return to it.
 *
 * <p>Threading: each of the two nodes is polled by its own thread, so that neither delays the
 * other. Any thread may call {@link #close}.
 */
final class NodeMonitor implements Closeable {
  private static final System.Logger LOG = System.getLogger(NodeMonitor.class.getName());

  private static final Duration POLL_INTERVAL = Duration.ofSeconds(2);

  /** The time within which a healthy node answers a query. */
  private static final long HEALTHY_REPLY_MILLIS = 5_000;

  /** The delays after which an unchanged size is reported again, in case a resize has failed. */
  private static final Backoff SIZE_REPEATS = new Backoff(POLL_INTERVAL, Duration.ofMinutes(1));

  /** Receives the findings on the monitor's threads, possibly even after {@link #close}. */
  interface Listener {
    /** Reports the array's size initially, after each change, and occasionally in between. */
    void onSize(long bytes);

    /** Reports that the node in use has not answered the query that began at this ticker time. */
    void onUnresponsive(long queryStartNanos);

    /**
     * Reports that the attachment should flush and then move to the node with the given index. The
     * report is repeated if the attachment stays.
     */
    void onLocalNodeReady(int node);
  }

  private final List<NbdUri> nodes;
  private final int current;
  private final NbdClientConfig client;
  private final LocalNodeReturnPolicy policy;
  private final Listener listener;
  private final Env env;
  private final List<FutureTask<Void>> tasks =
      List.of(task(this::pollCurrentNode), task(this::pollLocalNode));

  NodeMonitor(
      List<NbdUri> nodes,
      int current,
      NbdClientConfig client,
      LocalNodeReturnPolicy policy,
      Listener listener,
      Env env) {
    this.nodes = nodes;
    this.current = current;
    this.client = client;
    this.policy = policy;
    this.listener = listener;
    this.env = env;
  }

  private interface Poll {
    void run() throws InterruptedException;
  }

  private static FutureTask<Void> task(Poll poll) {
    return new FutureTask<>(() -> runUntilInterrupted(poll), null);
  }

  private static void runUntilInterrupted(Poll poll) {
    try {
      poll.run();
    } catch (InterruptedException e) {
      // The monitor has been closed.
    }
  }

  void start() {
    tasks.forEach(env::ioWhenPossible);
  }

  private void pollCurrentNode() throws InterruptedException {
    long reportedBytes = -1;
    long repeatAtMillis = 0;
    Duration repeatDelay = Duration.ZERO;
    try (var node = new NbdExportPoller(nodes.get(current), client, env)) {
      while (true) {
        long startNanos = env.ticker().read();
        try {
          long bytes = node.sizeBytes();
          if (bytes != reportedBytes || env.millis() >= repeatAtMillis) {
            repeatDelay = SIZE_REPEATS.after(bytes == reportedBytes ? repeatDelay : Duration.ZERO);
            repeatAtMillis = env.millis() + repeatDelay.toMillis();
            reportedBytes = bytes;
            listener.onSize(bytes);
          }
        } catch (DeviceException e) {
          // The attachment's own connection detects all other failures.
          if (e.failure() == IoFailure.TIMEOUT) {
            listener.onUnresponsive(startNanos);
          }
        } catch (RuntimeException e) {
          LOG.log(System.Logger.Level.WARNING, "a size query has failed and will be retried", e);
        }
        env.sleep(POLL_INTERVAL);
      }
    }
  }

  private void pollLocalNode() throws InterruptedException {
    OptionalInt local = LocalNodeReturnPolicy.closerNode(nodes, current);
    if (local.isEmpty()) {
      return;
    }
    Duration probation = policy.onConnectedRemotely(env.millis());
    try (var node = new NbdExportPoller(nodes.get(local.getAsInt()), client, env)) {
      while (true) {
        try {
          if (staysHealthy(node, probation)) {
            policy.onReturn(env.millis());
            listener.onLocalNodeReady(local.getAsInt());
          }
        } catch (DeviceException e) {
          LOG.log(System.Logger.Level.DEBUG, "the local node is not ready: {0}", e.getMessage());
        } catch (RuntimeException e) {
          LOG.log(System.Logger.Level.WARNING, "cannot poll the local node", e);
        }
        env.sleep(POLL_INTERVAL);
      }
    }
  }

  /**
   * Returns whether a node answers promptly for the given time, and can then read the array. A
   * restart between two queries does not go unnoticed, because it ends their connection.
   */
  private boolean staysHealthy(NbdExportPoller node, Duration time)
      throws DeviceException, InterruptedException {
    long _ = node.sizeBytes();
    long endMillis = env.millis() + time.toMillis();
    boolean last = false;
    while (!last) {
      env.sleep(POLL_INTERVAL);
      long startMillis = env.millis();
      last = startMillis >= endMillis;
      if (last) {
        node.testRead();
      } else {
        long _ = node.sizeBytes();
      }
      if (env.millis() - startMillis > HEALTHY_REPLY_MILLIS) {
        return false;
      }
    }
    return true;
  }

  /** Stops polling. This method does not block. */
  @Override
  public void close() {
    tasks.forEach(task -> task.cancel(true));
  }
}
