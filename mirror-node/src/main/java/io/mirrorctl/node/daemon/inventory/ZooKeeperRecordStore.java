package io.mirrorctl.node.daemon.inventory;

import com.google.common.collect.Maps;
import io.mirrorctl.cluster.ClusterNode;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.dlm.member.Incarnation;
import io.mirrorctl.dlm.record.ClusterRecordCache;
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
  private final boolean usesCache;
  private final ReentrantLock watchLock = new ReentrantLock();
  private @Nullable Incarnation watchingIncarnation;
  private volatile Optional<Cache> cache = Optional.empty();

  /** A cache, and the incarnation to whose session it belongs. */
  private record Cache(ClusterNode node, ClusterRecordCache records) {}

  ZooKeeperRecordStore(ClusterMembership membership, String kind) {
    this(membership::node, kind, false);
  }

  private ZooKeeperRecordStore(
      Await.Task<ClusterNode> incarnation, String kind, boolean usesCache) {
    this.incarnation = incarnation;
    this.kind = kind;
    this.usesCache = usesCache;
  }

  /** Returns a store that, once it is watched, fetches only the records that have changed. */
  static ZooKeeperRecordStore cached(ClusterMembership membership, String kind) {
    return new ZooKeeperRecordStore(membership::node, kind, true);
  }

  /**
   * Registers a change listener with the node's current ZooKeeper session, unless that session
   * already has the listener. The listener is also called once for each new session, because
   * changes might have been missed between sessions.
   */
  void watch(Runnable listener) throws IOException {
    watchLock.lock();
    try {
      ClusterNode node = incarnation.run();
      Incarnation self = node.self();
      if (!self.equals(watchingIncarnation)) {
        if (usesCache) {
          cache = Optional.of(new Cache(node, await(records(node).newCache())));
        }
        var _ = await(records(node).watch(listener));
        watchingIncarnation = self;
        listener.run();
      }
    } finally {
      watchLock.unlock();
    }
  }

  @Override
  public Map<String, String> readAll() throws IOException {
    ClusterNode node = incarnation.run();
    ClusterTextRecordStore records = records(node);
    Optional<ClusterRecordCache> known =
        cache.filter(one -> one.node().equals(node)).map(Cache::records);
    Map<String, Future<Optional<ClusterTextRecord>>> reads =
        Maps.toMap(
            await(records.names()),
            name -> known.isPresent() ? known.get().read(name) : records.read(name));
    Map<String, String> texts = new TreeMap<>();
    for (var read : reads.entrySet()) {
      await(read.getValue()).ifPresent(record -> texts.put(read.getKey(), record.text()));
    }
    return texts;
  }

  @Override
  public void change(String name, ClusterTextRecordStore.Change change) throws IOException {
    records(incarnation.run()).update(name, description(), TIMEOUT, change);
  }

  /** Returns a store whose operations fail once the given incarnation has ended. */
  ZooKeeperRecordStore boundTo(ClusterNode node) {
    var bound = new ZooKeeperRecordStore(() -> node, kind, usesCache);
    bound.cache = cache;
    return bound;
  }

  private ClusterTextRecordStore records(ClusterNode node) {
    return new ClusterTextRecordStore(node.lockspaceContext(), kind);
  }

  private <T> T await(Future<T> future) throws IOException {
    return Await.response(future, TIMEOUT, description());
  }

  private String description() {
    return "the cluster's records in /" + kind;
  }
}
