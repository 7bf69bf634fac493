package io.mirrorctl.dlm.message;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.schedule.DeterministicScheduler;
import io.mirrorctl.dlm.lock.LockRecords;
import io.mirrorctl.dlm.message.ClusterMessage.ResyncFinished;
import io.mirrorctl.dlm.message.ClusterMessage.ResyncStart;
import io.mirrorctl.dlm.message.ClusterMessage.Resyncing;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.function.Function;

/**
 * A model of three nodes in which slot 0 copies a resync window while other events occur. The model
 * executes one step at a time, and the same steps always lead to the same state.
 */
final class SteppedCluster {
  /**
   * The rules in which the model may differ from production.
   *
   * @param exchange the message exchange protocol
   * @param waitsForLease whether a death takes effect only after the dead node's lease has expired
   * @param copiesAfterAnnouncement whether a window is copied only after the other nodes have been
   *     notified of it
   */
  record Rules(
      Function<BroadcastChannelState, BroadcastLockProtocol> exchange,
      boolean waitsForLease,
      boolean copiesAfterAnnouncement) {
    static final Rules PRODUCT = new Rules(PerReceiverAckExchange::new, true, true);
  }

  /** An event that occurs in addition to the copying of the window. */
  enum Event {
    /** Slot 1 writes to the range that slot 0 copies. */
    WRITE,
    /** Slot 2 also writes to that range. */
    ANOTHER_WRITE,
    /** Slot 1 broadcasts a proposal. */
    PROPOSAL,
    /** One of the three nodes dies. */
    DEATH
  }

  /** A step that is possible in the current state. */
  record Step(String name, Runnable action) {}

  private final Rules rules;
  private final Set<Event> events;
  private final LockRecords records = new LockRecords();
  private final DeterministicScheduler threads = new DeterministicScheduler();
  private final List<SteppedNode> nodes = new ArrayList<>();
  private final Map<Integer, ClusterMessage> order = new HashMap<>();
  private final List<Boolean> written = new ArrayList<>(List.of(false, false, false));
  private final List<String> violations = new ArrayList<>();
  private int open;
  private boolean announced;
  private boolean proposed;
  private boolean takenOver;

  SteppedCluster(Rules rules, Set<Event> events) {
    this.rules = rules;
    this.events = events;
    written.set(0, true);
    written.set(1, !events.contains(Event.WRITE));
    written.set(2, !events.contains(Event.ANOTHER_WRITE));
    proposed = !events.contains(Event.PROPOSAL);
    for (int slot = 0; slot < 3; slot++) {
      var node = new SteppedNode(slot, records, threads, rules.exchange());
      nodes.add(node);
      nodes.forEach(one -> one.members.add(node.slot));
      node.members.addAll(nodes.getFirst().members);
      var _ =
          node.channel
              .join()
              .outcome()
              .thenCompose(begun -> ((Begun.Open) begun).transaction().end());
      settle();
      while (commitsOne()) {
        settle();
      }
    }
  }

  private boolean commitsOne() {
    Optional<SteppedNode> busy =
        nodes.stream().filter(node -> node.locks.pending() > 0).findFirst();
    busy.ifPresent(node -> node.locks.commit(0));
    return busy.isPresent();
  }

  /** Returns all steps that are possible now, in an order that depends only on the state. */
  List<Step> steps() {
    List<Step> steps = new ArrayList<>();
    for (SteppedNode node : nodes) {
      String name = "n" + node.slot;
      if (!node.dead) {
        for (int i = 0; i < node.locks.pending(); i++) {
          int which = i;
          steps.add(new Step(name + " commits", () -> node.locks.commit(which)));
        }
        addWork(node, name, steps);
        if (events.contains(Event.DEATH) && alive().size() == nodes.size()) {
          steps.add(new Step(name + " is dead and purged", () -> purge(node)));
        }
      } else {
        addDeath(node, name, steps);
      }
    }
    return steps;
  }

  private void addWork(SteppedNode node, String name, List<Step> steps) {
    if (node.slot == 0 && !announced) {
      steps.add(new Step(name + " announces a window", () -> announce(node)));
    }
    if (node.copies) {
      steps.add(
          new Step(
              name + " has copied",
              () -> {
                node.copies = false;
                send(node, new ResyncFinished(), () -> {});
              }));
    }
    if (node.slot == 1 && !proposed) {
      steps.add(
          new Step(
              name + " proposes",
              () -> {
                proposed = true;
                send(node, new ResyncStart(), () -> {});
              }));
    }
    if (node.writes) {
      steps.add(
          new Step(
              name + " has written",
              () -> {
                node.writes = false;
                node.windows.ended(SteppedNode.WINDOW);
              }));
    } else if (!written.get(node.slot) && mayWrite(node)) {
      steps.add(
          new Step(
              name + " writes",
              () -> {
                written.set(node.slot, true);
                node.writes = node.windows.begin(SteppedNode.WINDOW);
              }));
    }
  }

  private static boolean mayWrite(SteppedNode node) {
    boolean may = node.windows.begin(SteppedNode.WINDOW);
    if (may) {
      node.windows.ended(SteppedNode.WINDOW);
    }
    return may;
  }

  private void announce(SteppedNode node) {
    announced = true;
    node.copies = !rules.copiesAfterAnnouncement();
    send(
        node,
        new Resyncing(ResyncWindows.of(SteppedNode.WINDOW)),
        () -> node.copies = rules.copiesAfterAnnouncement());
  }

  private void addDeath(SteppedNode node, String name, List<Step> steps) {
    if (node.hasLease) {
      steps.add(new Step("the lease of " + name + " is over", node::endLease));
    }
    if (!takenOver) {
      steps.add(new Step(name + " is taken over", () -> takeOver(node)));
    }
  }

  /**
   * Takes over from a dead node. As in production, the holder of the token does this, so the
   * takeover follows anything that the dead node left unfinished.
   */
  private void takeOver(SteppedNode dead) {
    takenOver = true;
    SteppedNode successor = alive().getFirst();
    successor.locks.recordNotification("takes over");
    var _ =
        successor
            .channel
            .begin()
            .outcome()
            .thenCompose(begun -> {
              alive().forEach(survivor -> survivor.inbox.forget(dead.slot));
              return ((Begun.Open) begun).transaction().end();
            });
  }

  /**
   * Applies all effects of a death in one step. Before this step, the dead node behaves like a
   * stalled node whose I/O may be in flight.
   */
  private void purge(SteppedNode dead) {
    dead.dead = true;
    dead.locks.forget("dead");
    if (rules.waitsForLease()) {
      dead.endLease();
    }
    records.purge(dead.slot);
    for (SteppedNode survivor : alive()) {
      survivor.members.remove(dead.slot);
      survivor.locks.recordNotification("death");
      survivor.channel.prep(2);
      survivor.channel.slot(dead.slot, dead.slot, 2);
      survivor.channel.done(2);
    }
  }

  private List<SteppedNode> alive() {
    return nodes.stream().filter(node -> !node.dead).toList();
  }

  private void send(SteppedNode node, ClusterMessage message, Runnable next) {
    node.locks.recordNotification(message);
    open++;
    var _ =
        node.channel
            .send(message)
            .outcome()
            .thenAccept(delivery -> {
              open--;
              if (!(delivery instanceof Delivery.Delivered)) {
                violations.add("n%d sent %s: %s".formatted(node.slot, message, delivery));
              }
              for (SteppedNode other : nodes) {
                if (other != node && other.hasLease && !hasApplied(other, message)) {
                  violations.add(
                      "n%d goes on before n%d has %s".formatted(node.slot, other.slot, message));
                }
              }
              next.run();
            });
  }

  private static boolean hasApplied(SteppedNode node, ClusterMessage message) {
    return node.applied.stream().anyMatch(envelope -> envelope.message().equals(message));
  }

  /** Executes one of the {@link #steps}. */
  void take(int which) {
    steps().get(which).action().run();
    settle();
  }

  /** Runs the internal effects of a step within the nodes, which other nodes cannot observe. */
  private void settle() {
    boolean changed = true;
    while (changed) {
      changed = threads.runReady();
      for (SteppedNode node : nodes) {
        if (!node.dead) {
          changed |= node.runTasks();
          changed |= node.locks.poll();
        }
      }
    }
    for (SteppedNode node : nodes) {
      if (!node.dead && node.locks.isIdle() && !node.channel.holdsToken()) {
        node.locks.forget(Objects.hash(node.channel.sequence(), node.applied));
      }
    }
  }

  /** Checks the invariants that must hold in every state. */
  void check() {
    records.incompatible().ifPresent(violations::add);
    for (SteppedNode node : nodes) {
      if (!node.halted.isEmpty()) {
        violations.add("n%d halts: %s".formatted(node.slot, node.halted));
      }
      for (SteppedNode other : nodes) {
        if (node.copies && other.writes) {
          violations.add("n%d writes where n%d copies".formatted(other.slot, node.slot));
        }
      }
      for (Envelope envelope : node.applied) {
        ClusterMessage before = order.putIfAbsent(envelope.sequence(), envelope.message());
        if (before != null && !before.equals(envelope.message())) {
          violations.add("one has applied %s, another %s".formatted(before, envelope));
        }
      }
    }
    assertThat(violations).isEmpty();
  }

  /** Checks the conditions that must hold when no further step is possible. */
  void checkQuiescent() {
    List<SteppedNode> alive = alive();
    for (SteppedNode node : alive) {
      assertThat(node.locks.isIdle()).as("n%d waits for ever", node.slot).isTrue();
      assertThat(node.channel.sequence())
          .as("all nodes have the same sequence number")
          .isEqualTo(alive.getFirst().channel.sequence());
      assertThat(written.get(node.slot)).as("n%d has written", node.slot).isTrue();
    }
    for (SteppedNode node : alive) {
      for (SteppedNode other : alive) {
        for (Envelope envelope : node.applied) {
          assertThat(hasApplied(other, envelope.message()) || envelope.sender() == other.slot)
              .as("n%d has applied %s, n%d has not", node.slot, envelope, other.slot)
              .isTrue();
        }
      }
    }
    assertThat(open == 0 || alive.size() < nodes.size()).as("all messages have responses").isTrue();
  }

  /**
   * Returns a hash that is equal for equal states and almost certainly differs for different
   * states.
   */
  long fingerprint() {
    long print = records.state().hashCode();
    for (SteppedNode node : nodes) {
      print = print * 0x9E3779B97F4A7C15L + node.locks.notificationHash();
      print ^= print >>> 31;
      print =
          print * 0xBF58476D1CE4E5B9L
              + Objects.hash(
                  node.dead,
                  node.hasLease,
                  node.writes,
                  node.copies,
                  node.dead ? 0 : node.locks.pending(),
                  written.get(node.slot));
      print ^= print >>> 27;
    }
    return print * 0x94D049BB133111EBL + Objects.hash(announced, proposed, takenOver);
  }
}
