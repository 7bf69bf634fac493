package io.mirrorctl.cli.shutdown;

import io.mirrorctl.cluster.shutdown.ShutdownSequencer;
import io.mirrorctl.cluster.shutdown.ShutdownStage;
import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import io.mirrorctl.dlm.zookeeper.ZooKeeperStore;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.function.Consumer;
import java.util.function.Function;

/**
 * Takes a host through the stages of its shutdown, in all clusters to which the host belongs.
 *
 * <p>Threading: thread-safe.
 */
final class HostShutdownCoordinator {
  private final String host;
  private final Runnable awaitAttachments;
  private final Loop loop;
  private final Env env;
  private final Map<ZooKeeperOptions, ShutdownSequencer> clusters = new HashMap<>();

  /** Completes when the attachments have stopped or the wait for them has reached its limit. */
  private final CompletableFuture<Void> attachmentsStopped = new CompletableFuture<>();

  private boolean announced;
  private boolean awaitingAttachments;

  /**
   * Creates a coordinator that belongs to no cluster yet.
   *
   * @param awaitAttachments blocks while an attachment that has no unit still needs the cluster
   */
  HostShutdownCoordinator(String host, Runnable awaitAttachments, Loop loop, Env env) {
    this.host = host;
    this.awaitAttachments = awaitAttachments;
    this.loop = loop;
    this.env = env;
  }

  /**
   * Connects to exactly the given clusters.
   *
   * @param onSession receives each session with a cluster that this call adds
   */
  synchronized void setClusters(Set<ZooKeeperOptions> wanted, Consumer<Store> onSession) {
    clusters.forEach((options, sequencer) -> {
      if (!wanted.contains(options)) {
        sequencer.close();
      }
    });
    clusters.keySet().retainAll(wanted);
    for (ZooKeeperOptions options : wanted) {
      clusters.computeIfAbsent(
          options, _ -> new ShutdownSequencer(host, () -> connect(options, onSession), loop, env));
    }
  }

  private CompletableFuture<ZooKeeperStore> connect(
      ZooKeeperOptions options, Consumer<Store> onSession) {
    CompletableFuture<ZooKeeperStore> session = ZooKeeperStore.connect(options, loop);
    BackgroundTasks.onSuccess(session, onSession);
    return session;
  }

  synchronized boolean isAnnounced() {
    return announced;
  }

  /** Announces the shutdown. The future completes when the host's services may begin to stop. */
  synchronized CompletableFuture<Void> announce() {
    if (!announced) {
      announced = true;
      Duration limit = ShutdownStage.SERVERS.limit();
      Future<?> _ = env.after(limit, () -> attachmentsStopped.complete(null));
    }
    return inAllClusters(ShutdownSequencer::announce);
  }

  /**
   * Reports that the attachments' units have stopped. The future completes when the nodes may stop.
   * It does not wait for the other attachments of this host, because a node does that itself.
   */
  synchronized CompletableFuture<Void> beforeNodesStop() {
    awaitAttachments();
    return inAllClusters(cluster -> cluster.awaitTurn(ShutdownStage.NODES));
  }

  /**
   * Reports that the nodes have stopped. The future completes when the disk servers and ZooKeeper
   * may stop.
   */
  synchronized CompletableFuture<Void> beforeServersStop() {
    awaitAttachments();
    return attachmentsStopped.thenComposeAsync(
        _ -> {
          markStopped(ShutdownStage.NODES);
          return inAllClusters(cluster -> cluster.awaitTurn(ShutdownStage.SERVERS));
        },
        env.ioOrHere());
  }

  private synchronized void awaitAttachments() {
    if (!awaitingAttachments) {
      awaitingAttachments = true;
      var _ = announce();
      BackgroundTasks.onCompletion(
          CompletableFuture.runAsync(awaitAttachments, env.ioOrHere()),
          (_, _) -> {
            markStopped(ShutdownStage.ATTACHMENTS);
            attachmentsStopped.complete(null);
          });
    }
  }

  private synchronized void markStopped(ShutdownStage stage) {
    clusters.values().forEach(cluster -> cluster.markStopped(stage));
  }

  private synchronized CompletableFuture<Void> inAllClusters(
      Function<ShutdownSequencer, CompletableFuture<Void>> step) {
    return CompletableFuture.allOf(
        clusters.values().stream().map(step).toArray(CompletableFuture<?>[]::new));
  }
}
