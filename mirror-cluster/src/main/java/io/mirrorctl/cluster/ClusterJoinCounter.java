package io.mirrorctl.cluster;

import com.google.common.primitives.Ints;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.TextRecordReader;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.lock.Standing;
import io.mirrorctl.dlm.record.ClusterTextRecord;
import io.mirrorctl.dlm.record.ClusterTextRecordStore;
import io.mirrorctl.dlm.record.NotMemberException;
import java.io.IOException;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.Set;
import java.util.TreeSet;
import java.util.function.UnaryOperator;

/**
 * A counter of the number of times that nodes have joined the cluster. A join is counted only if
 * the joining node maintains the {@link InSyncDisksRecord}. Every join, counted or not, increments
 * the cluster's incarnation number. Uncounted joins can therefore be detected by comparing the
 * incarnation number with this counter. An uncounted join can come from a node that runs an earlier
 * release. Earlier releases can change an array's members without updating the record of in-sync
 * disks.
 *
 * <p>Threading: any thread except the event loop. Methods block while ZooKeeper is unreachable.
 */
final class ClusterJoinCounter {
  private static final String KIND = "mirrorctl-joins";

  /**
   * The join count of one node number.
   *
   * @param incarnation the node's most recently counted incarnation
   * @param ejected whether an operator has ejected the node since it last joined
   */
  private record JoinCount(long joins, long incarnation, boolean ejected) {
    static final JoinCount EMPTY = new JoinCount(0, 0, false);

    String encode() {
      var text = new TextRecordReader.Writer(KIND, 1);
      text.line("joins", joins);
      text.line("incarnation", incarnation);
      text.line("ejected", ejected ? "yes" : "no");
      return text.toString();
    }

    /**
     * Decodes a node's stored join count. A damaged entry is treated as empty, as if the node had
     * only ever run an earlier release.
     */
    static JoinCount decode(String text) {
      try {
        return TextRecordReader.read(
            text,
            KIND,
            1,
            lines ->
                new JoinCount(
                    lines.number("joins", 0, Long.MAX_VALUE),
                    lines.number("incarnation", 0, Long.MAX_VALUE),
                    lines.parseFlag(lines.value("ejected"), "yes", "no")));
      } catch (IllegalArgumentException e) {
        return EMPTY;
      }
    }
  }

  /**
   * A summary of the join counts of all nodes.
   *
   * @param uncounted the number of joins that were not counted; empty if a current member of the
   *     cluster has not been counted yet
   * @param voters the numbers of all counted nodes that have not been ejected, whether up or down
   */
  record Summary(OptionalLong uncounted, Set<Integer> voters) {}

  private final Standing standing;
  private final ClusterTextRecordStore records;

  ClusterJoinCounter(Lockspace.Node node) {
    this.standing = node.standing();
    this.records = new ClusterTextRecordStore(node, "joins");
  }

  /**
   * Counts this node's latest join, unless it has been counted already.
   *
   * @throws NotMemberException if this node has already lost its membership
   */
  void register() throws IOException {
    long own = standing.incarnation();
    update(
        standing.node(),
        old -> old.incarnation() == own ? old : new JoinCount(old.joins() + 1, own, false));
  }

  /**
   * Excludes a node from the vote on whether an array is allowed to start degraded. The exclusion
   * ends when the node joins the cluster again, even if it joins during this call.
   *
   * @throws NotMemberException if the calling node is no longer in the cluster
   */
  void markEjected(int node) throws IOException {
    long firstLaterJoin = standing.nextIncarnation();
    update(
        node,
        old ->
            old.incarnation() >= firstLaterJoin
                ? old
                : new JoinCount(old.joins(), old.incarnation(), true));
  }

  boolean isEjected(int node) throws IOException {
    return Await.uninterruptibly(records.read(Integer.toString(node)), "reading the count of joins")
        .filter(record -> JoinCount.decode(record.text()).ejected())
        .isPresent();
  }

  private void update(int node, UnaryOperator<JoinCount> change) throws IOException {
    records.update(
        Integer.toString(node),
        "updating the count of joins",
        stored ->
            Optional.of(
                change.apply(stored.map(JoinCount::decode).orElse(JoinCount.EMPTY)).encode()));
  }

  Summary read() throws IOException {
    String what = "reading the count of joins";
    long next = standing.nextIncarnation();
    Set<Long> uncountedMembers = new TreeSet<>(standing.view());
    long uncounted = next - 1;
    boolean concurrentJoin = false;
    Set<Integer> voters = new TreeSet<>();
    for (String key : new TreeSet<>(Await.uninterruptibly(records.names(), what))) {
      Integer node = Ints.tryParse(key);
      if (node == null) {
        continue;
      }
      JoinCount count =
          Await.uninterruptibly(records.read(key), what)
              .map(ClusterTextRecord::text)
              .map(JoinCount::decode)
              .orElse(JoinCount.EMPTY);
      uncounted -= count.joins();
      uncountedMembers.remove(count.incarnation());
      concurrentJoin |= count.incarnation() >= next;
      if (!count.ejected()) {
        voters.add(node);
      }
    }
    boolean exact = uncountedMembers.isEmpty() && !concurrentJoin && uncounted >= 0;
    return new Summary(exact ? OptionalLong.of(uncounted) : OptionalLong.empty(), voters);
  }
}
