package io.mirrorctl.node.daemon.health;

import com.fasterxml.jackson.annotation.JsonInclude;
import com.google.common.collect.ImmutableMap;
import com.google.common.primitives.Longs;
import io.mirrorctl.cluster.ClusterNode;
import io.mirrorctl.cluster.upgrade.TurnState;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.dlm.member.Incarnation;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreEntry;
import io.mirrorctl.dlm.store.StoreOp;
import io.mirrorctl.dlm.store.WatchDepth;
import io.mirrorctl.node.cluster.ClusterMembership;
import io.mirrorctl.node.cluster.OfflineNode;
import io.mirrorctl.node.daemon.FileSystemUsage;
import io.mirrorctl.node.daemon.Problem;
import io.mirrorctl.node.daemon.RunningVersion;
import io.mirrorctl.node.daemon.arrays.ArrayObservation;
import java.io.IOException;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import java.util.concurrent.atomic.AtomicLong;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;
import tools.jackson.core.JacksonException;
import tools.jackson.databind.json.JsonMapper;

/**
 * Exchanges health reports between the nodes of a cluster. Each node keeps its own problems in an
 * ephemeral ZooKeeper entry (docs/reference/formats.md). Entries are written and read only after a
 * change, so this class sends no ZooKeeper requests while the reports and the cluster membership
 * stay the same. The entries are informational: only displays and alerts depend on them.
 *
 * <p>Threading: one thread at a time. {@link #exchange} blocks while ZooKeeper does not respond.
 */
final class ClusterHealthExchange {
  private static final String ROOT_PATH = "/health";
  private static final String OPERATION = "exchanging health reports";
  private static final int MAX_BYTES = 512 << 10;

  /**
   * The entry of one node.
   *
   * @param shared the names of the node's shared arrays
   * @param configured the names of the arrays in the node's configuration; nodes of earlier
   *     releases omit this key
   * @param starting the names of the arrays whose first start attempt is in progress; nodes of
   *     earlier releases omit this key
   * @param missingCopies the number of missing copies of each array that lacks more than one; nodes
   *     of earlier releases omit this key
   * @param services the builds of the node and of the other services on its host; nodes of earlier
   *     releases omit this key
   * @param fileSystems the file systems on the arrays that the node's host has attached; nodes of
   *     earlier releases omit this key
   * @param arrays the node's observations of its shared arrays; nodes of earlier releases omit this
   *     key
   */
  record NodeReport(
      List<String> shared,
      List<String> configured,
      List<String> starting,
      List<Problem> problems,
      @JsonInclude(JsonInclude.Include.NON_EMPTY) Map<String, Integer> missingCopies,
      @JsonInclude(JsonInclude.Include.NON_EMPTY) List<RunningVersion> services,
      @JsonInclude(JsonInclude.Include.NON_EMPTY) List<FileSystemUsage> fileSystems,
      @JsonInclude(JsonInclude.Include.NON_EMPTY) List<ArrayObservation> arrays) {
    NodeReport(
        List<String> shared,
        List<String> configured,
        List<String> starting,
        List<Problem> problems,
        Map<String, Integer> missingCopies) {
      this(shared, configured, starting, problems, missingCopies, List.of(), List.of(), List.of());
    }

    NodeReport(
        List<String> shared,
        List<String> configured,
        List<String> starting,
        List<Problem> problems) {
      this(shared, configured, starting, problems, Map.of());
    }

    NodeReport(
        List<String> shared,
        @Nullable List<String> configured,
        @Nullable List<String> starting,
        List<Problem> problems,
        @Nullable Map<String, Integer> missingCopies,
        @Nullable List<RunningVersion> services,
        @Nullable List<FileSystemUsage> fileSystems,
        @Nullable List<ArrayObservation> arrays) {
      this.arrays = arrays == null ? List.of() : List.copyOf(arrays);
      this.fileSystems = fileSystems == null ? List.of() : List.copyOf(fileSystems);
      this.services = services == null ? List.of() : List.copyOf(services);
      this.missingCopies = missingCopies == null ? Map.of() : ImmutableMap.copyOf(missingCopies);
      this.shared = List.copyOf(shared);
      this.configured = configured == null ? List.of() : List.copyOf(configured);
      this.starting = starting == null ? List.of() : List.copyOf(starting);
      this.problems = List.copyOf(problems);
    }

    /**
     * Encodes the report. If the report is too large, observations are dropped first, and then
     * problems from the end of the list, where the least severe ones are.
     */
    Bytes encode() {
      Bytes data = Bytes.utf8(JsonMapper.shared().writeValueAsString(this));
      return data.size() <= MAX_BYTES || (problems.isEmpty() && arrays.isEmpty())
          ? data
          : new NodeReport(
                  shared,
                  configured,
                  starting,
                  arrays.isEmpty() ? problems.subList(0, problems.size() / 2) : problems,
                  missingCopies,
                  services,
                  fileSystems,
                  arrays.subList(0, arrays.size() / 2))
              .encode();
    }

    NodeReport withHost(List<RunningVersion> running, List<FileSystemUsage> mounted) {
      return new NodeReport(
          shared, configured, starting, problems, missingCopies, running, mounted, arrays);
    }

    NodeReport withArrays(List<ArrayObservation> observed) {
      return new NodeReport(
          shared, configured, starting, problems, missingCopies, services, fileSystems, observed);
    }

    /** Decodes a report. An entry that this release cannot read is treated as missing. */
    static Optional<NodeReport> decode(Bytes data) {
      try {
        return Optional.ofNullable(JsonMapper.shared().readValue(data.text(), NodeReport.class));
      } catch (JacksonException e) {
        return Optional.empty();
      }
    }
  }

  /**
   * The information that this node has about the other nodes.
   *
   * @param reports the reports of the other nodes, by incarnation
   */
  record PeerReports(Map<Long, NodeReport> reports, List<OfflineNode> away) {
    static final PeerReports NONE = new PeerReports(Map.of(), List.of());

    /**
     * Adds the file systems that other nodes report to those of this host, omitting unrelated
     * arrays of the same name.
     *
     * @param shared the names of this node's shared arrays
     */
    List<FileSystemUsage> fileSystemsWith(List<FileSystemUsage> own, List<String> shared) {
      Stream<FileSystemUsage> remote =
          reports.values().stream()
              .flatMap(report ->
                  report.fileSystems().stream()
                      .filter(one ->
                          shared.contains(one.array()) && report.shared().contains(one.array())));
      // Several nodes may run on one host.
      Map<List<String>, FileSystemUsage> all = new LinkedHashMap<>();
      Stream.concat(own.stream(), remote)
          .forEach(one -> all.putIfAbsent(List.of(one.array(), one.host(), one.directory()), one));
      return List.copyOf(all.values());
    }
  }

  private final ClusterMembership membership;
  private final AtomicLong changes = new AtomicLong();
  private long changesRead;
  private @Nullable Incarnation watchingIncarnation;
  private @Nullable NodeReport published;
  private PeerReports peerReports = PeerReports.NONE;
  private volatile TurnState turn = TurnState.UNUSED;
  private volatile KeyRecord keys = KeyRecord.EMPTY;

  ClusterHealthExchange(ClusterMembership membership) {
    this.membership = membership;
  }

  /** Publishes this node's report, and returns the reports of the other nodes. */
  PeerReports exchange(NodeReport own) throws IOException {
    ClusterNode node = membership.node();
    Store store = node.membership().store();
    if (!node.self().equals(watchingIncarnation)) {
      watch(node, store);
    }
    if (!own.equals(published)) {
      publish(store, ROOT_PATH + "/" + node.self().number(), own);
    }
    long seen = changes.get();
    if (seen != changesRead) {
      peerReports = new PeerReports(read(store, node.self().number()), membership.offlineNodes());
      turn = TurnState.read(store);
      keys = KeyRecord.read(store);
      changesRead = seen;
    }
    return peerReports;
  }

  /** Returns the upgrade turn as of the last exchange. Any thread may call this method. */
  TurnState turn() {
    return turn;
  }

  /** Returns the state of the key as of the last exchange. Any thread may call this method. */
  KeyRecord keys() {
    return keys;
  }

  private void watch(ClusterNode node, Store store) throws IOException {
    // The commit is refused if another node has created the entry.
    var _ =
        Await.response(
            store.commit(
                List.of(new StoreOp.Create(ROOT_PATH, Bytes.EMPTY, StoreOp.Lifetime.PERSISTENT))),
            OPERATION);
    for (String path : List.of(ROOT_PATH, OfflineNode.STORE_PATH, TurnState.PATH, KeyRecord.PATH)) {
      var _ =
          Await.response(
              store.watch(path, WatchDepth.SUBTREE, _ -> changes.incrementAndGet()), OPERATION);
    }
    store.onSession(_ -> changes.incrementAndGet());
    node.membership().onViewChange(changes::incrementAndGet);
    changes.incrementAndGet();
    published = null;
    watchingIncarnation = node.self();
  }

  private void publish(Store store, String path, NodeReport report) throws IOException {
    published = null; // The outcome is unknown if the connection breaks.
    Optional<StoreEntry> entry = Await.response(store.read(path), OPERATION);
    StoreOp write =
        entry.isPresent()
            ? new StoreOp.Put(path, report.encode(), entry.get().version())
            : new StoreOp.Create(path, report.encode(), StoreOp.Lifetime.EPHEMERAL);
    if (Await.response(store.commit(List.of(write)), OPERATION) instanceof CommitResult.Committed) {
      published = report;
    }
  }

  static Map<Long, NodeReport> read(Store store, long self) throws IOException {
    Map<Long, NodeReport> reports = new TreeMap<>();
    for (String name : Await.response(store.children(ROOT_PATH), OPERATION)) {
      Long incarnation = Longs.tryParse(name);
      if (incarnation != null && incarnation != self) {
        Await.response(store.read(ROOT_PATH + "/" + name), OPERATION)
            .map(StoreEntry::data)
            .flatMap(NodeReport::decode)
            .ifPresent(report -> reports.put(incarnation, report));
      }
    }
    return reports;
  }
}
