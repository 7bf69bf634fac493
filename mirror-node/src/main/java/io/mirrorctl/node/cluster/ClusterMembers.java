package io.mirrorctl.node.cluster;

import com.fasterxml.jackson.annotation.JsonInclude;
import io.mirrorctl.dlm.cluster.ClusterArray;
import io.mirrorctl.dlm.lock.SlotState;
import io.mirrorctl.dlm.member.Diagnostics;
import io.mirrorctl.dlm.member.Incarnation;
import io.mirrorctl.dlm.store.StoreCounts;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.function.IntFunction;

/**
 * The cluster as one of its nodes knows it; the names are the keys of its JSON.
 *
 * @param epoch of the view; 0 while this node is no member
 * @param self the name of the node that was asked
 * @param state of that node, with what it waits for
 * @param zookeeper what this node has asked of ZooKeeper in its present session
 * @param nodes all that are in the view, by number
 */
public record ClusterMembers(
    String cluster,
    long epoch,
    String self,
    String state,
    ZooKeeperUse zookeeper,
    List<Member> nodes) {

  /**
   * A node.
   *
   * @param slot in the arrays that it has in use together with the node that was asked, if that is
   *     the same in all of them
   * @param slots for each of these arrays
   * @param state joining, up, stopping, left or halted
   * @param waiting what is waited for before it leaves the view, and how to end that
   */
  @JsonInclude(JsonInclude.Include.ALWAYS)
  public record Member(
      String name,
      int number,
      OptionalInt slot,
      List<ArraySlot> slots,
      String state,
      long incarnation,
      Optional<String> waiting) {}

  /**
   * Requests to ZooKeeper; reading and writing an array needs none.
   *
   * @param commits of all kinds
   * @param renewals of the node's lease, among the commits
   * @param reads of entries
   * @param changes that ZooKeeper has reported
   */
  public record ZooKeeperUse(long commits, long renewals, long reads, long changes) {
    static final ZooKeeperUse NONE = new ZooKeeperUse(0, 0, 0, 0);
  }

  /** A slot of an array's bitmap. */
  public record ArraySlot(String array, int slot) {}

  static ClusterMembers of(
      ClusterConfig config,
      Diagnostics diagnostics,
      List<ClusterArray> arrays,
      IntFunction<String> names) {
    List<Member> nodes =
        diagnostics.peers().stream()
            .map(peer -> member(peer, slotsOf(peer.node(), arrays), names))
            .toList();
    String state =
        diagnostics.suspended()
            ? diagnostics.state() + ", ZooKeeper does not answer"
            : diagnostics.state();
    return new ClusterMembers(
        config.cluster(),
        diagnostics.cluster().epoch(),
        config.node(),
        state,
        use(diagnostics),
        nodes);
  }

  /** While this node is no member. */
  static ClusterMembers without(ClusterConfig config, String reason) {
    return new ClusterMembers(
        config.cluster(), 0, config.node(), "out: " + reason, ZooKeeperUse.NONE, List.of());
  }

  static ZooKeeperUse use(Diagnostics diagnostics) {
    StoreCounts counts = diagnostics.store();
    return new ZooKeeperUse(
        counts.commits(), diagnostics.renewals(), counts.reads(), counts.changes());
  }

  private static Member member(
      Diagnostics.Peer peer, List<ArraySlot> slots, IntFunction<String> names) {
    long different = slots.stream().mapToInt(ArraySlot::slot).distinct().count();
    String name = names.apply(peer.node().node());
    return new Member(
        name,
        peer.node().node(),
        different == 1 ? OptionalInt.of(slots.getFirst().slot()) : OptionalInt.empty(),
        slots,
        peer.state(),
        peer.node().number(),
        peer.waiting().map(why -> peer.unfenced() ? why + "; " + vouching(name) : why));
  }

  /** The way out for a dead node that nobody fences. */
  static String vouching(String name) {
    return "power the node off first, because it corrupts data if it can still write, and then run mirrorctl eject %s --fenced"
        .formatted(name);
  }

  private static List<ArraySlot> slotsOf(Incarnation node, List<ClusterArray> arrays) {
    List<ArraySlot> found = new ArrayList<>();
    for (ClusterArray array : arrays) {
      List<SlotState> slots = array.lockspace().view().slots();
      for (int slot = 0; slot < slots.size(); slot++) {
        if (slots.get(slot).equals(new SlotState.Member(node.node(), node.number()))) {
          found.add(new ArraySlot(array.name(), slot));
        }
      }
    }
    return found;
  }
}
