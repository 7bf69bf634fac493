package io.mirrorctl.node.daemon.inventory;

import com.google.common.collect.Maps;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.dlm.cluster.ClusterNode;
import io.mirrorctl.dlm.member.Incarnation;
import io.mirrorctl.dlm.record.ClusterTextRecord;
import io.mirrorctl.dlm.record.ClusterTextRecordStore;
import io.mirrorctl.node.cluster.ClusterMembership;
import java.io.IOException;
import java.time.Duration;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import java.util.concurrent.Future;
import java.util.concurrent.locks.ReentrantLock;
import org.jspecify.annotations.Nullable;

/** A record store in ZooKeeper. All nodes of a cluster share its records. */
final class ZooKeeperRecordStore implements NamedTextRecordStore {
  private static final Duration TIMEOUT = Duration.ofSeconds(15);

  private final Await.Task<ClusterNode> incarnation;
  private final String kind;
  private final ReentrantLock watchLock = new ReentrantLock();
  private @Nullable Incarnation watchingIncarnation;

  ZooKeeperRecordStore(ClusterMembership membership, String kind) {
    this(membership::node, kind);
  }

  private ZooKeeperRecordStore(Await.Task<ClusterNode> incarnation, String kind) {
    this.incarnation = incarnation;
    this.kind = kind;
  }

  /**
   * Registers a change listener with the node's current ZooKeeper session, unless that session
   * already has the listener. The listener is also called once for each new session, because
   * changes might have been missed between sessions.
   */
  void watch(Runnable listener) throws IOException {
    watchLock.lock();
    try {
      Incarnation self = incarnation.run().self();
      if (!self.equals(watchingIncarnation)) {
        var _ = await(records().watch(listener));
        watchingIncarnation = self;
        listener.run();
      }
    } finally {
      watchLock.unlock();
    }
  }

  @Override
  public Map<String, String> readAll() throws IOException {
    ClusterTextRecordStore records = records();
    Map<String, Future<Optional<ClusterTextRecord>>> reads =
        Maps.toMap(await(records.names()), records::read);
    Map<String, String> texts = new TreeMap<>();
    for (var read : reads.entrySet()) {
      await(read.getValue()).ifPresent(record -> texts.put(read.getKey(), record.text()));
    }
    return texts;
  }

  @Override
  public void change(String name, ClusterTextRecordStore.Change change) throws IOException {
    records().update(name, description(), TIMEOUT, change);
  }

  /** Returns a store whose operations fail once the given incarnation has ended. */
  ZooKeeperRecordStore boundTo(ClusterNode node) {
    return new ZooKeeperRecordStore(() -> node, kind);
  }

  private ClusterTextRecordStore records() throws IOException {
    return new ClusterTextRecordStore(incarnation.run().lockspaceContext(), kind);
  }

  private <T> T await(Future<T> future) throws IOException {
    return Await.response(future, TIMEOUT, description());
  }

  private String description() {
    return "the cluster's records in /" + kind;
  }
}
