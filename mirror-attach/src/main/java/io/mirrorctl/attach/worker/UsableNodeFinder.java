package io.mirrorctl.attach.worker;

import static java.util.Objects.requireNonNull;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.env.Backoff;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Timeouts;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdExportInfoQuery;
import io.mirrorctl.nbd.client.NonBlockingNbdConnection;
import io.mirrorctl.node.answer.CommandException;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Consumer;

/**
 * Finds a node that admits this client and can reach the array's disks.
 *
 * <p>Threading: one search at a time. Any thread may call the other methods.
 */
public final class UsableNodeFinder {
  private static final Backoff BACKOFF = new Backoff(Duration.ofMillis(50), Duration.ofMillis(500));

  /** The time for which a connection must stay up before the reconnect backoff is reset. */
  private static final long STABLE_MILLIS = 5_000;

  /** A connection and the index of its node. */
  public record Found<T>(int node, T connection) {}

  /** Opens the first connection of an attachment to one node. */
  public interface Connector<T> {
    /**
     * Connects to a node.
     *
     * @throws CommandException if no other node should be tried
     */
    T connect(NbdUri node, NbdClientConfig client) throws IOException;
  }

  private final WorkerConfig config;
  private final NbdClientConfig client;
  private final Env env;
  private final ArrayUuidVerifier uuidVerifier = new ArrayUuidVerifier();
  private final LocalNodeReturnPolicy returnPolicy = new LocalNodeReturnPolicy();
  private Duration delay = Duration.ZERO;
  private long foundMillis;

  UsableNodeFinder(WorkerConfig config, Env env) throws IOException {
    this.config = config;
    this.client = clientConfig(config.tls());
    this.env = env;
    uuidVerifier.check(config.description());
  }

  private static NbdClientConfig clientConfig(NbdClientTls tls) {
    return NbdClientConfig.DEFAULT.withTls(tls.withHostPolicy()).withRetryLimit(Duration.ZERO);
  }

  /**
   * Attaches an array for a new client, and gives up when each node has been tried. While a node is
   * silent, the others are tried again, because their refusal may end long before its timeout.
   *
   * @throws IOException if no node admits the client; the exception reports the first node's error
   */
  public static <T> Found<T> attach(
      List<NbdUri> nodes, NbdClientTls tls, Connector<T> connector, Env env)
      throws IOException, InterruptedException {
    NbdClientConfig client = clientConfig(tls);
    var probes =
        new ParallelNodeProber(
            nodes.size(),
            0,
            node -> NbdExportInfoQuery.sizeBytes(nodes.get(node), client, env),
            env);
    Map<Integer, IOException> errors = new HashMap<>();
    while (errors.size() < nodes.size()) {
      ParallelNodeProber.Result probe = probes.next();
      if (errors.containsKey(probe.node())) {
        env.sleep(BACKOFF.max());
      }
      try {
        if (probe.timedOut()) {
          probe.check();
        } // If the probe failed for any other reason, try to attach anyway, because that gives a
        // more precise error.
        return new Found<>(probe.node(), connector.connect(nodes.get(probe.node()), client));
      } catch (CommandException e) {
        throw e;
      } catch (IOException e) {
        errors.put(probe.node(), e);
      }
    }
    IOException first = requireNonNull(errors.remove(0));
    errors.values().forEach(first::addSuppressed);
    throw first;
  }

  /**
   * Tries each node in turn until one lets this client reattach.
   *
   * @param first the index of the preferred node
   * @param deviceBytes the minimum size that the array must have
   * @param onFailure receives the reason for each failed attempt
   * @throws IOException if the client is refused permanently
   */
  Found<NonBlockingNbdConnection> reattach(int first, long deviceBytes, Consumer<String> onFailure)
      throws IOException, InterruptedException {
    if (env.millis() - foundMillis >= STABLE_MILLIS) {
      delay = Duration.ZERO;
    }
    var probes = new ParallelNodeProber(config.nodes().size(), first, this::querySize, env);
    while (true) {
      env.sleep(delay);
      delay = BACKOFF.after(delay);
      ParallelNodeProber.Result probe = probes.next();
      try {
        probe.check();
        NonBlockingNbdConnection connection = connect(probe.node(), deviceBytes);
        foundMillis = env.millis();
        return new Found<>(probe.node(), connection);
      } catch (IOException e) {
        String reason = String.valueOf(e.getMessage());
        if (reason.contains(ExclusiveClientAttachLock.PERMANENT_REFUSAL)) {
          throw e;
        }
        if (config.isSnapshot()
            && probe.outcome().isCompletedExceptionally()
            && !probe.timedOut()) {
          // The export and its overlay never return, so waiting would block the readers forever.
          throw new IOException(
              "the node has stopped or has closed the snapshot; detach it, and attach it again", e);
        }
        onFailure.accept(reason);
      }
    }
  }

  /** Starts to monitor the node to which the attachment has just connected. */
  NodeMonitor monitor(int node, NodeMonitor.Listener listener) {
    var monitor = new NodeMonitor(config.nodes(), node, client, returnPolicy, listener, env);
    monitor.start();
    return monitor;
  }

  /** Queries the array's size on a node. */
  long querySize(int node) throws IOException {
    return NbdExportInfoQuery.sizeBytes(config.nodes().get(node), client, env);
  }

  private NonBlockingNbdConnection connect(int node, long deviceBytes) throws IOException {
    NbdUri uri = config.nodes().get(node);
    List<NbdUri> others = config.nodes().stream().filter(other -> !other.equals(uri)).toList();
    NonBlockingNbdConnection connection =
        NonBlockingNbdConnection.reattach(
            uri, others, client, config.client(), config.sharing(), env);
    try {
      uuidVerifier.check(connection.description());
    } catch (DeviceException e) {
      connection.detach(); // Otherwise, the other array would stay reserved for this host.
      throw e;
    }
    try {
      if (connection.sizeBytes() < deviceBytes) {
        throw new IOException(
            "the size of the array is now %d bytes instead of %d; detach it and attach it again"
                .formatted(connection.sizeBytes(), deviceBytes));
      }
      if (config.sharing().isPresent() && !connection.supportsDurableWrites()) {
        throw new IOException("the node does not accept FUA, which a shared attachment needs");
      }
      // Test the node with a read, because a node that cannot reach the disks then closes the
      // connection. The sector is random, because a particular sector may be slow.
      int sector = connection.blockSizes().minimum();
      connection.read(
          env.random().nextLong(deviceBytes / sector) * sector,
          ByteBuffer.allocate(sector),
          _ -> {});
      connection.drain(Timeouts.NODE_REQUEST);
      return connection;
    } catch (IOException e) {
      connection.close();
      throw e;
    }
  }
}
