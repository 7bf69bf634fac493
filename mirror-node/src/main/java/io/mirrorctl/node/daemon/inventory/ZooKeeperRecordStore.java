package io.mirrorctl.node.daemon.inventory;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.dlm.member.Incarnation;
import io.mirrorctl.dlm.record.ClusterTextRecordStore;
import io.mirrorctl.node.cluster.ClusterMembership;
import java.io.IOException;
import java.time.Duration;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import java.util.concurrent.Future;
import org.jspecify.annotations.Nullable;

/** A record store in ZooKeeper. All nodes of a cluster share its records. */
final class ZooKeeperRecordStore implements NamedTextRecordStore {
  private static final Duration TIMEOUT = Duration.ofSeconds(15);

  private final ClusterMembership membership;
  private final String kind;
  private @Nullable Incarnation watchingIncarnation;

  ZooKeeperRecordStore(ClusterMembership membership, String kind) {
    this.membership = membership;
    this.kind = kind;
  }

  /**
   * Registers a change listener with the node's current ZooKeeper session, unless that session
   * already has the listener. The listener is also called once for each new session, because
   * changes might have been missed between sessions.
   */
  synchronized void watch(Runnable listener) throws IOException {
    Incarnation self = membership.node().self();
    if (!self.equals(watchingIncarnation)) {
      var _ = await(records().watch(listener));
      watchingIncarnation = self;
      listener.run();
    }
  }

  @Override
  public Map<String, String> readAll() throws IOException {
    ClusterTextRecordStore records = records();
    Map<String, String> texts = new TreeMap<>();
    for (String name : await(records.names())) {
      await(records.read(name)).ifPresent(record -> texts.put(name, record.text()));
    }
    return texts;
  }

  @Override
  public void update(String name, Update update) throws IOException {
    records().update(name, description(), TIMEOUT, current -> Optional.of(update.apply(current)));
  }

  private ClusterTextRecordStore records() throws IOException {
    return new ClusterTextRecordStore(membership.node().lockspaceContext(), kind);
  }

  private <T> T await(Future<T> future) throws IOException {
    return Await.response(future, TIMEOUT, description());
  }

  private String description() {
    return "the cluster's records in /" + kind;
  }
}
