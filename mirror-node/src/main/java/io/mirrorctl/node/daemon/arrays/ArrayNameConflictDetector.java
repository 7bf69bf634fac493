package io.mirrorctl.node.daemon.arrays;

import com.google.common.base.Splitter;
import com.google.common.util.concurrent.MoreExecutors;
import io.mirrorctl.cluster.ClusterNode;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.member.Incarnation;
import io.mirrorctl.dlm.record.ClusterTextRecord;
import io.mirrorctl.dlm.record.ClusterTextRecordStore;
import io.mirrorctl.node.cluster.ClusterMembership;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.Executor;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Supplier;
import java.util.stream.Collectors;

/**
 * A detector for array name conflicts in a cluster. A conflict exists if two nodes use the same
 * name for different clustered arrays. A client that failed over from one such node to the other
 * would reach the wrong array. Each cluster node records the arrays that it runs, so that the nodes
 * can compare names (docs/reference/formats.md, Records). Nodes that run the first release of
 * mirrorctl do not record their arrays.
 *
 * <p>Threading: thread-safe, but calls to {@link #onArraysChanged} must not overlap.
 */
public final class ArrayNameConflictDetector {
  private static final System.Logger LOG =
      System.getLogger(ArrayNameConflictDetector.class.getName());

  private final ClusterMembership membership;
  private final Supplier<Collection<RunningArray>> arrays;
  private final Executor sequentialExecutor;
  private final AtomicBoolean checkScheduled = new AtomicBoolean();

  /**
   * The node incarnation whose ZooKeeper session is watching for changes. Accessed only on the
   * sequential executor.
   */
  private Optional<Incarnation> watchingIncarnation = Optional.empty();

  /**
   * Creates the detector.
   *
   * @param arrays returns all arrays that this node is currently running
   */
  ArrayNameConflictDetector(
      ClusterMembership membership, Supplier<Collection<RunningArray>> arrays, Env env) {
    this.membership = membership;
    this.arrays = arrays;
    this.sequentialExecutor = MoreExecutors.newSequentialExecutor(env::ioWhenPossible);
  }

  /**
   * Publishes this node's list of arrays after an array has started or stopped. Returns when the
   * list has been recorded or the attempt has failed.
   */
  void onArraysChanged() {
    try {
      ClusterNode node = membership.node();
      write(records(node), node.self());
      checkConflicts();
    } catch (IOException e) {
      LOG.log(
          Level.DEBUG, "cannot publish the list of arrays to the other nodes: {0}", e.getMessage());
    }
  }

  private static ClusterTextRecordStore records(ClusterNode node) {
    return new ClusterTextRecordStore(node.lockspaceContext(), "arrays");
  }

  private List<RunningArray> clusteredArrays() {
    return arrays.get().stream().filter(array -> array.shared().isPresent()).toList();
  }

  private void checkConflicts() {
    if (checkScheduled.compareAndSet(false, true)) {
      sequentialExecutor.execute(() -> {
        checkScheduled.set(false);
        try {
          checkConflicts(membership.node());
        } catch (IOException e) {
          // The node is out of the cluster. The check runs again when an array restarts.
          LOG.log(
              Level.DEBUG, "cannot read the array lists of the other nodes: {0}", e.getMessage());
        }
      });
    }
  }

  private void checkConflicts(ClusterNode node) throws IOException {
    ClusterTextRecordStore records = records(node);
    Incarnation self = node.self();
    if (!watchingIncarnation.equals(Optional.of(self))) {
      var _ =
          Await.response(records.watch(this::checkConflicts), "watching the arrays of other nodes");
      node.membership().onViewChange(this::checkConflicts);
      watchingIncarnation = Optional.of(self);
    }
    List<RunningArray> localArrays = clusteredArrays();
    Map<Incarnation, Map<String, UUID>> others = new HashMap<>();
    for (Incarnation other :
        Await.response(node.membership().clusterInfo(), "querying the cluster membership")
            .active()) {
      if (!localArrays.isEmpty() && !other.equals(self)) {
        others.put(other, read(records, other));
      }
    }
    localArrays.forEach(array -> updateConflictNotice(array, others));
  }

  private void write(ClusterTextRecordStore records, Incarnation self) throws IOException {
    List<RunningArray> localArrays = clusteredArrays();
    String name = Integer.toString(self.node());
    String text =
        localArrays.stream()
            .map(array -> "%s %s\n".formatted(array.uuid(), array.name()))
            .sorted()
            .collect(Collectors.joining("", self.number() + "\n", ""));
    records.update(
        name,
        "writing the record of arrays",
        Await.DEFAULT_TIMEOUT,
        _ -> localArrays.isEmpty() ? Optional.empty() : Optional.of(text));
  }

  /** Returns the UUIDs of the shared arrays that another node is running, by array name. */
  public static Map<String, UUID> publishedBy(Incarnation other, ClusterNode self)
      throws IOException {
    return read(records(self), other);
  }

  /** Reads the arrays that the given incarnation of a node is running. */
  private static Map<String, UUID> read(ClusterTextRecordStore records, Incarnation incarnation)
      throws IOException {
    Map<String, UUID> arrays = new HashMap<>();
    String text =
        Await.response(
                records.read(Integer.toString(incarnation.node())), "reading the record of arrays")
            .map(ClusterTextRecord::text)
            .orElse("");
    List<String> lines = text.lines().toList();
    if (!lines.isEmpty() && lines.getFirst().equals(Long.toString(incarnation.number()))) {
      for (String line : lines.subList(1, lines.size())) {
        List<String> words = Splitter.on(' ').limit(2).splitToList(line);
        arrays.put(words.getLast(), UUID.fromString(words.getFirst()));
      }
    }
    return arrays;
  }

  private void updateConflictNotice(
      RunningArray array, Map<Incarnation, Map<String, UUID>> others) {
    String nodes =
        others.entrySet().stream()
            .filter(other -> {
              UUID remoteUuid = other.getValue().get(array.name());
              return remoteUuid != null && !remoteUuid.equals(array.uuid());
            })
            .map(other -> membership.nameOf(other.getKey().node()))
            .sorted()
            .collect(Collectors.joining(", "));
    Optional<String> notice =
        nodes.isEmpty()
            ? Optional.empty()
            : Optional.of(
                ("another array has this name on %s: clients that fail over would see"
                        + " different data; stop one of the two arrays and assemble it under"
                        + " another name")
                    .formatted(nodes));
    if (array.nameConflictNotice(notice) && notice.isPresent()) {
      LOG.log(Level.WARNING, "{0}: {1}", array.name(), notice.get());
    }
  }
}
