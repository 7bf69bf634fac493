package io.mirrorctl.core.array;

import java.io.IOException;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.Set;

/** A change to the member set of an {@link InProcessTestCluster}, performed by one of its nodes. */
final class ClusterMemberSetChange {
  private final InProcessTestCluster cluster;
  private final TestNode sender;
  private final ClusterPort.SetChange change;

  ClusterMemberSetChange(
      InProcessTestCluster cluster, TestNode sender, ClusterPort.SetChange change) {
    this.cluster = cluster;
    this.sender = sender;
    this.change = change;
  }

  /** Performs the change while holding the token, if all nodes agree. */
  void run() throws IOException {
    if (!change.isDone() && obtainAgreement()) {
      change.confirm(change.suspects());
      applyOnAllNodes();
    }
  }

  /**
   * Returns whether all nodes can reach the incoming disks and agree to remove the departing
   * members.
   */
  private boolean obtainAgreement() throws IOException {
    List<TestNode> queried = new ArrayList<>();
    for (ClusterPort.Incoming incoming : change.incoming()) {
      for (TestNode other : cluster.others(sender)) {
        queried.add(other);
        try {
          if (!cluster.finds(other, incoming)) {
            queried.forEach(node -> node.control().withdraw());
            change.unseen(other.slot());
            return false;
          }
        } catch (IOException e) {
          if (!other.isDead()) { // The response of a dead node does not count.
            queried.forEach(node -> node.control().withdraw());
            change.refused(other.slot(), e.getMessage());
            cluster.recordRefusal();
            return false;
          }
        }
        cluster.step(sender, "asked " + queried.size());
      }
    }
    for (int number : change.leaving()) {
      for (TestNode other : cluster.others(sender)) {
        queried.add(other);
        try {
          other.control().prepareRemoval(number);
        } catch (IOException e) {
          queried.forEach(node -> node.control().withdraw());
          change.refused(other.slot(), e.getMessage());
          return false;
        }
      }
    }
    if (change.resized().isPresent() && !canResize(queried)) {
      return false;
    }
    return !change.isDone();
  }

  private boolean canResize(List<TestNode> queried) throws IOException {
    for (TestNode other : cluster.others(sender)) {
      queried.add(other);
      OptionalInt tooSmall =
          other.isDead()
              ? OptionalInt.empty()
              : other.control().resize(change.resized().orElseThrow());
      if (tooSmall.isPresent()) {
        queried.forEach(node -> node.control().withdraw());
        change.tooSmall(other.slot(), tooSmall.getAsInt());
        return false;
      }
      cluster.step(sender, "asked " + queried.size());
    }
    return true;
  }

  private void applyOnAllNodes() throws IOException {
    Set<TestNode> held = new HashSet<>();
    change.hold();
    try {
      cluster.step(sender, "held itself");
      Set<Integer> known = new HashSet<>();
      Set<Integer> further = holdOthers(held, false);
      while (known.addAll(further)) {
        change.alsoFailing(further);
        further = holdOthers(held, true);
      }
      ClusterPort.Committed committed = orDie(change::commit);
      cluster.step(sender, "committed");
      int settled = 0;
      Optional<ClusterPort.Committed> pending = Optional.of(committed);
      while (pending.isPresent()) {
        for (TestNode other : List.copyOf(held)) {
          settle(other, pending.get().events());
          cluster.step(sender, "settled " + ++settled);
        }
        pending = orDie(change::conclude);
      }
      cluster.step(sender, "concluded");
      int resumed = 0;
      for (TestNode other : List.copyOf(held)) {
        held.remove(other);
        other.control().resume();
        cluster.step(sender, "resumed " + ++resumed);
      }
    } finally {
      if (sender.isDead()) {
        cluster.diedHolding(sender, held);
      } else {
        held.forEach(other -> other.control().resume());
      }
      change.resume();
    }
  }

  /** Holds I/O on the other nodes and returns the members that are failing there. */
  private Set<Integer> holdOthers(Set<TestNode> held, boolean again) throws IOException {
    Set<Integer> failing = change.failing();
    Set<Integer> further = new HashSet<>();
    for (TestNode other : cluster.others(sender)) {
      held.add(other);
      ArrayControl.Held reply = hold(other, failing, again);
      further.addAll(reply.failing());
      if (reply.missed()) {
        change.missed();
      }
      cluster.step(sender, "held " + held.size());
    }
    return further;
  }

  private interface Step<T> {
    T run() throws IOException;
  }

  /** Halts the sender if the step fails, so that a survivor completes the change. */
  private <T> T orDie(Step<T> step) throws IOException {
    try {
      return step.run();
    } catch (IOException e) {
      sender.die("its change failed: " + e.getMessage());
      throw e;
    }
  }

  private ArrayControl.Held hold(TestNode other, Set<Integer> failing, boolean again) {
    if (other.isDead()) {
      cluster.declareDead(other);
    }
    ArrayControl.Held reply = other.control().hold(failing, again);
    // All disks fail for a dead node, and it reports nothing.
    return other.isDead() ? new ArrayControl.Held(Set.of(), false) : reply;
  }

  static void settle(TestNode other, long events) {
    if (other.isDead()) {
      return;
    }
    try {
      other.control().settle(events);
    } catch (IOException e) {
      other.die("it cannot follow: " + e.getMessage());
    }
  }
}
