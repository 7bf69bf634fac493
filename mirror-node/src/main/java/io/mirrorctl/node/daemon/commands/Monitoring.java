package io.mirrorctl.node.daemon.commands;

import io.mirrorctl.core.array.ArrayStatus;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.cluster.ClusterLook;
import io.mirrorctl.node.daemon.EventKind;
import io.mirrorctl.node.daemon.NodeEvent;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.arrays.AbsentArray;
import io.mirrorctl.node.daemon.arrays.NodeArray;
import io.mirrorctl.node.daemon.arrays.NodeArrays;
import io.mirrorctl.node.daemon.arrays.Scans;
import io.mirrorctl.node.daemon.arrays.SlotNames;
import io.mirrorctl.node.daemon.control.ControlServer;
import io.mirrorctl.node.daemon.events.EventFeed;
import io.mirrorctl.node.daemon.events.Events;
import io.mirrorctl.node.daemon.iscsi.NodeIscsi;
import java.io.IOException;
import java.time.Instant;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;

/**
 * Reports events to a listener, and on request first what is already wrong.
 *
 * <p>Threading: any thread.
 */
record Monitoring(
    NodeArrays arrays, Scans scans, SlotNames slots, NodeIscsi iscsi, EventFeed events, Env env) {
  private static final long HEARTBEAT_MILLIS = 1000;

  /** How often the cluster is looked at, as nothing happens when something takes too long. */
  private static final long LOOK_MILLIS = 5000;

  /** A dead node is taken over from well before its lease has passed so often. */
  private static final int LEASES = 2;

  /**
   * Reports events until the listener is gone.
   *
   * @param states also what is wrong with the node, and with each array that it takes into use
   */
  NodeRequest.Nothing report(boolean states, ControlServer.Listener listener)
      throws IOException, InterruptedException {
    try (EventFeed.Subscription subscription = events.subscribe()) {
      listener.heartbeat(); // now nothing is missed any more
      if (states) {
        reportStates(troubles(), listener);
      }
      Set<String> waiting = new HashSet<>();
      long looked = env.millis() - LOOK_MILLIS;
      while (true) {
        if (states && env.millis() - looked >= LOOK_MILLIS) {
          looked = env.millis();
          reportTakeovers(waiting, listener);
        }
        Optional<NodeEvent> event = subscription.next(HEARTBEAT_MILLIS);
        if (event.isEmpty()) {
          listener.heartbeat();
          continue;
        }
        listener.progress(event.get());
        if (states && EventKind.ARRAY_ASSEMBLED.matches(event.get())) {
          reportStates(troubles(event.get().array()), listener);
        }
      }
    }
  }

  private static void reportStates(List<NodeEvent> troubles, ControlServer.Listener listener)
      throws IOException {
    for (NodeEvent e : troubles) {
      listener.progress(
          new NodeEvent(
              e.time(), e.array(), e.event(), e.disk(), e.action(), e.node(), e.message(), true));
    }
  }

  /**
   * @param waiting dead nodes whose takeover waits, as the listener knows
   */
  private void reportTakeovers(Set<String> waiting, ControlServer.Listener listener)
      throws IOException {
    List<NodeEvent> now = takeovers();
    reportStates(
        now.stream().filter(one -> waiting.add(one.node().orElseThrow())).toList(), listener);
    waiting.retainAll(now.stream().map(one -> one.node().orElseThrow()).toList());
  }

  /** What is wrong with the node and its arrays. */
  private List<NodeEvent> troubles() {
    List<NodeEvent> all = new ArrayList<>();
    halted().ifPresent(all::add);
    arrays.all().forEach(array -> all.addAll(troubles(array)));
    scans.absent().forEach(gone -> all.add(absent(gone)));
    iscsi.headsWithoutAddress().forEach(node -> all.add(Events.onePath(events.now(), node)));
    return all;
  }

  private List<NodeEvent> troubles(String name) {
    return arrays.all().stream()
        .filter(array -> array.name().equals(name))
        .flatMap(array -> troubles(array).stream())
        .toList();
  }

  private List<NodeEvent> troubles(NodeArray array) {
    Instant now = events.now();
    ArrayStatus status = array.status();
    List<NodeEvent> found = new ArrayList<>();
    int inSync =
        (int)
            status.members().stream().filter(m -> m.state() instanceof MemberState.InSync).count();
    if (inSync == 0) {
      found.add(Events.arrayFailed(now, array.name()));
    } else if (status.degraded()) {
      found.add(Events.arrayDegraded(now, array.name(), inSync, status.raidDisks()));
    }
    for (ArrayStatus.MemberStatus member : status.members()) {
      if (member.state() instanceof MemberState.Faulty faulty) {
        found.add(Events.memberFailed(now, array.name(), member.disk(), faulty.cause()));
      }
    }
    array
        .risks()
        .byDisk()
        .forEach(
            (disk, message) -> found.add(Events.memberAtRisk(now, array.name(), disk, message)));
    return found;
  }

  private NodeEvent absent(AbsentArray gone) {
    return gone.cause() == AbsentArray.Cause.PATH_LOST
        ? Events.pathLost(
            events.now(), gone.array(), Optional.empty(), Optional.empty(), gone.reason())
        : Events.arrayWaiting(events.now(), gone.array(), gone.reason());
  }

  /** Dead nodes whose work nobody can take over, as they are not fenced for example. */
  private List<NodeEvent> takeovers() {
    return look().stream()
        .flatMap(look -> {
          long lease =
              look.lease().map(l -> l.leftMillis() + l.sinceRenewalMillis()).orElse(Long.MAX_VALUE);
          return look.peers().stream()
              .filter(peer -> peer.waiting().isPresent() && peer.silentMillis() / LEASES > lease);
        })
        .map(
            peer -> Events.takeoverWaiting(events.now(), peer.name(), peer.waiting().orElseThrow()))
        .toList();
  }

  private Optional<NodeEvent> halted() {
    return look()
        .flatMap(ClusterLook::out)
        .map(out -> Events.halted(events.now(), slots.self(), out.reason()));
  }

  /** Empty if the node has no cluster, or its part in it does not answer now. */
  private Optional<ClusterLook> look() {
    try {
      return slots.membership().isPresent()
          ? Optional.of(slots.membership().get().look())
          : Optional.empty();
    } catch (IOException e) {
      return Optional.empty();
    }
  }
}
