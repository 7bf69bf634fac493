package io.mirrorctl.node.cluster;

import com.fasterxml.jackson.annotation.JsonInclude;
import io.mirrorctl.cluster.ClusterArray;
import io.mirrorctl.core.env.Api;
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
 * The cluster as one of its nodes sees it. The component names are the JSON keys.
 *
 * @param epoch the epoch of the view; 0 while this node is not a member
 * @param self the name of the queried node
 * @param state the state of the queried node, including what the node is waiting for
 * @param zookeeper this node's ZooKeeper request counts in its current session
 * @param nodes all nodes in the view, ordered by number
 */
@Api
public record ClusterMembers(
    String cluster,
    long epoch,
    String self,
    String state,
    ZooKeeperUse zookeeper,
    List<Member> nodes) {

  /**
   * A node in the view.
   *
   * @param slot the node's bitmap slot, if the node has the same slot in all arrays that it shares
   *     with the queried node
   * @param slots the node's slot in each shared array
   * @param state joining, up, stopping, left or halted
   * @param waiting what must happen before the node leaves the view, with advice for the operator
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
   * Counts of ZooKeeper requests. Reads and writes of an array do not require ZooKeeper requests.
   *
   * @param commits the number of commits of all kinds
   * @param renewals the number of those commits that renewed the node's lease
   * @param reads the number of entries read
   * @param changes the number of changes that ZooKeeper has reported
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
        zooKeeperUse(diagnostics),
        nodes);
  }

  /** Returns the report that a node gives while it is not a member of the cluster. */
  static ClusterMembers forNonMember(ClusterConfig config, String reason) {
    return new ClusterMembers(
        config.cluster(), 0, config.node(), "out: " + reason, ZooKeeperUse.NONE, List.of());
  }

  static ZooKeeperUse zooKeeperUse(Diagnostics diagnostics) {
    StoreCounts counts = diagnostics.store();
    return new ZooKeeperUse(
        counts.commits(), diagnostics.renewals(), counts.reads(), counts.changes());
  }

  private static Member member(
      Diagnostics.Peer peer, List<ArraySlot> slots, IntFunction<String> names) {
    long distinctSlots = slots.stream().mapToInt(ArraySlot::slot).distinct().count();
    String name = names.apply(peer.node().node());
    return new Member(
        name,
        peer.node().node(),
        distinctSlots == 1 ? OptionalInt.of(slots.getFirst().slot()) : OptionalInt.empty(),
        slots,
        peer.state(),
        peer.node().number(),
        peer.waiting().map(why -> peer.unfenced() ? why + "; " + manualFencingAdvice(name) : why));
  }

  /** Returns instructions for manually fencing a dead node that no other node can fence. */
  static String manualFencingAdvice(String name) {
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
