package io.mirrorctl.node.daemon.pools;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.common.primitives.Longs;
import io.mirrorctl.cluster.ClusterNode;
import io.mirrorctl.cluster.DegradedStartSafetyCheck;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.ClusterFeature;
import io.mirrorctl.core.env.TextRecordReader;
import io.mirrorctl.dlm.member.ClusterRoster;
import io.mirrorctl.dlm.member.Incarnation;
import io.mirrorctl.dlm.record.ClusterTextRecord;
import io.mirrorctl.dlm.record.ClusterTextRecordStore;
import io.mirrorctl.node.cluster.ClusterMembers;
import io.mirrorctl.node.cluster.ClusterMembership;
import io.mirrorctl.node.cluster.OfflineNode;
import io.mirrorctl.node.daemon.PoolConfig;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.net.URLDecoder;
import java.net.URLEncoder;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeSet;
import java.util.UUID;
import java.util.concurrent.Future;

/**
 * The records in which the nodes of a cluster publish their pools; see docs/reference/formats.md.
 * Every node writes its record each time it joins, even if it has no pools, and thereby announces
 * that it supports volumes. The record remains while the node is down.
 *
 * <p>Threading: any thread. All methods block.
 */
final class PoolRegistry {
  private static final System.Logger LOG = System.getLogger(PoolRegistry.class.getName());
  private static final String KIND = "mirrorctl-pools";
  private static final String DESCRIPTION = "the cluster's records in /pools";
  private static final Duration TIMEOUT = Duration.ofSeconds(15);

  /**
   * The record of one node.
   *
   * @param incarnation the incarnation that wrote the record; a node that has a later one without
   *     having written it again was downgraded
   */
  record Entry(String node, long incarnation, List<PoolConfig> pools) {
    String text() {
      var text = new TextRecordReader.Writer(KIND, 1);
      text.line("node", URLEncoder.encode(node, UTF_8));
      text.line("incarnation", incarnation);
      pools.forEach(pool -> text.line("pool", pool.name(), pool.uuid(), pool.location()));
      return text.toString();
    }

    static Entry parse(String text) {
      return TextRecordReader.read(
          text,
          KIND,
          1,
          lines ->
              new Entry(
                  URLDecoder.decode(lines.value("node"), UTF_8),
                  lines.number("incarnation", 0, Long.MAX_VALUE),
                  lines.all(
                      "pool",
                      3,
                      words -> {
                        var pool =
                            new PoolConfig(
                                words.get(0), UUID.fromString(words.get(1)), words.get(2));
                        if (!pool.isServed()) {
                          throw lines.invalidLine("the location is not a URL");
                        }
                        return pool;
                      })));
    }
  }

  /**
   * The contents of the registry.
   *
   * @param complete whether all records were readable
   */
  record Contents(List<Entry> entries, boolean complete) {}

  private final ClusterMembership membership;

  PoolRegistry(ClusterMembership membership) {
    this.membership = membership;
  }

  /** Writes this node's record, and calls the listener after each change of any record. */
  void join(ClusterNode node, String name, List<PoolConfig> pools, Runnable listener)
      throws IOException {
    String text = new Entry(name, node.self().number(), pools).text();
    for (ClusterFeature feature : ClusterFeature.values()) {
      featureRecords(node, feature)
          .update(
              keyOf(name),
              DESCRIPTION,
              TIMEOUT,
              _ -> Optional.of(Long.toString(node.self().number())));
    }
    records(node).update(keyOf(name), DESCRIPTION, TIMEOUT, _ -> Optional.of(text));
    var _ = await(records(node).watch(listener));
  }

  Contents read() throws IOException {
    ClusterTextRecordStore records = records(membership.node());
    List<Entry> entries = new ArrayList<>();
    boolean complete = true;
    for (String name : new TreeSet<>(await(records.names()))) {
      Optional<ClusterTextRecord> record = await(records.read(name));
      try {
        record.ifPresent(found -> entries.add(Entry.parse(found.text())));
      } catch (IllegalArgumentException e) {
        complete = false;
        LOG.log(
            Level.WARNING,
            "ignoring the unreadable record /pools/{0}: {1}; restart its node to rewrite it",
            name,
            e.getMessage());
      }
    }
    return new Contents(entries, complete);
  }

  /** Returns the names of all nodes, including offline ones, that have not been ejected. */
  Set<String> nodes() throws IOException {
    // A node that joins or leaves between two of these queries still appears in one of the three.
    Set<String> names = new HashSet<>();
    members().forEach(member -> names.add(member.name()));
    expectedBack().forEach(node -> names.add(node.name()));
    members().forEach(member -> names.add(member.name()));
    return names;
  }

  /** Returns the nodes that run, or last ran, a release without a feature. */
  Set<String> nodesWithout(ClusterFeature feature) throws IOException {
    ClusterNode self = membership.node();
    // The incarnation that must have written a node's record; an earlier one implies a downgrade.
    Map<String, Long> latest = new HashMap<>();
    // As in nodes(), no node can move between the lists unnoticed.
    Set<ClusterMembers.Member> members = new LinkedHashSet<>(members());
    expectedBack().forEach(node -> latest.put(node.name(), 0L));
    members.addAll(members());
    for (ClusterMembers.Member member : members) {
      latest.remove(member.name());
      var incarnation = new Incarnation(member.number(), member.incarnation());
      if (!await(ClusterRoster.supports(self.membership().store(), incarnation, feature))) {
        latest.put(member.name(), member.incarnation());
      }
    }
    for (Entry entry : latest.isEmpty() ? List.<Entry>of() : read().entries()) {
      latest.computeIfPresent(entry.node, (_, known) -> Math.max(known, entry.incarnation));
    }
    Set<String> names = new HashSet<>();
    for (Map.Entry<String, Long> node : latest.entrySet()) {
      if (await(featureRecords(self, feature).read(keyOf(node.getKey())))
          .map(record -> Longs.tryParse(record.text()))
          .filter(writer -> writer >= node.getValue())
          .isEmpty()) {
        names.add(node.getKey());
      }
    }
    return names;
  }

  private static String keyOf(String node) {
    return "node-" + URLEncoder.encode(node, UTF_8);
  }

  /**
   * Earlier releases would reject another line in an {@link Entry}, so these records are separate.
   */
  private static ClusterTextRecordStore featureRecords(ClusterNode node, ClusterFeature feature) {
    return ClusterTextRecordStore.overwritingUnreadable(node.lockspaceContext(), feature.key());
  }

  /** Returns the offline nodes that no operator has ejected. */
  private List<OfflineNode> expectedBack() throws IOException {
    List<OfflineNode> nodes = new ArrayList<>();
    for (OfflineNode node : membership.offlineNodes()) {
      if (!DegradedStartSafetyCheck.isExcludedVoter(
          membership.node().lockspaceContext(), node.number())) {
        nodes.add(node);
      }
    }
    return nodes;
  }

  private List<ClusterMembers.Member> members() throws IOException {
    List<ClusterMembers.Member> members = membership.members().nodes();
    if (members.isEmpty()) {
      throw new IOException("this node is not in its cluster; try again when it has rejoined");
    }
    return members;
  }

  private static ClusterTextRecordStore records(ClusterNode node) {
    return ClusterTextRecordStore.overwritingUnreadable(node.lockspaceContext(), "pools");
  }

  private static <T> T await(Future<T> future) throws IOException {
    return Await.response(future, TIMEOUT, DESCRIPTION);
  }
}
