package io.mirrorctl.node.daemon;

import io.mirrorctl.core.array.ArrayStatus;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.node.cluster.ClusterLook;
import io.mirrorctl.node.targets.NodeTargets;
import java.io.IOException;
import java.time.Instant;
import java.time.InstantSource;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.stream.Stream;

/**
 * What is wrong on a node at this moment, reported as events.
 *
 * <p>Threading: any thread.
 */
final class Troubles {
  /** A dead node is taken over from well before its lease has passed so often. */
  private static final int LEASES = 2;

  private final NodeArrays arrays;
  private final Scans scans;
  private final SlotNames nodes;
  private final Optional<NodeTargets> targets;
  private final InstantSource clock;

  Troubles(
      NodeArrays arrays,
      Scans scans,
      SlotNames nodes,
      Optional<NodeTargets> targets,
      InstantSource clock) {
    this.arrays = arrays;
    this.scans = scans;
    this.nodes = nodes;
    this.targets = targets;
    this.clock = clock;
  }

  /** What is wrong with the node and its arrays. */
  List<NodeEvent> all() {
    return Stream.of(
            halted().stream(),
            arrays.all().stream().flatMap(array -> of(array).stream()),
            arrays.away().stream().map(this::away),
            scans.missing().stream()
                .map(array -> waiting(array.name(), scans.reason(array.name()).orElse(""))),
            targets.stream()
                .flatMap(all -> all.known().headsWithoutAddress().stream())
                .map(node -> NodeEvent.onePath(clock.instant(), node)))
        .flatMap(troubles -> troubles)
        .map(NodeEvent::asState)
        .toList();
  }

  /** What is wrong with an array that is in use. */
  List<NodeEvent> of(String name) {
    return arrays.all().stream()
        .filter(array -> array.name().equals(name))
        .flatMap(array -> of(array).stream())
        .map(NodeEvent::asState)
        .toList();
  }

  /** Dead nodes whose work nobody can take over, as they are not fenced for example. */
  List<NodeEvent> takeovers() {
    return look().stream()
        .flatMap(look -> {
          long lease =
              look.lease().map(l -> l.leftMillis() + l.sinceRenewalMillis()).orElse(Long.MAX_VALUE);
          return look.peers().stream()
              .filter(peer -> peer.waiting().isPresent() && peer.silentMillis() / LEASES > lease);
        })
        .map(peer ->
            NodeEvent.takeoverWaiting(clock.instant(), peer.name(), peer.waiting().orElseThrow()))
        .map(NodeEvent::asState)
        .toList();
  }

  private Optional<NodeEvent> halted() {
    return look()
        .flatMap(ClusterLook::out)
        .map(out -> NodeEvent.halted(clock.instant(), nodes.self(), out.reason()));
  }

  /** Empty if the node has no cluster, or its part in it does not answer now. */
  private Optional<ClusterLook> look() {
    try {
      return nodes.seat().isPresent() ? Optional.of(nodes.seat().get().look()) : Optional.empty();
    } catch (IOException e) {
      return Optional.empty();
    }
  }

  private List<NodeEvent> of(NodeArray array) {
    Instant now = clock.instant();
    ArrayStatus status = array.status();
    List<NodeEvent> found = new ArrayList<>();
    int inSync =
        (int)
            status.members().stream().filter(m -> m.state() instanceof MemberState.InSync).count();
    if (inSync == 0) {
      found.add(NodeEvent.arrayFailed(now, array.name()));
    } else if (status.degraded()) {
      found.add(NodeEvent.arrayDegraded(now, array.name(), inSync, status.raidDisks()));
    }
    for (ArrayStatus.MemberStatus member : status.members()) {
      if (member.state() instanceof MemberState.Faulty faulty) {
        found.add(NodeEvent.memberFailed(now, array.name(), member.disk(), faulty.cause()));
      }
    }
    return found;
  }

  private NodeEvent away(WaitSources.Away away) {
    return away.cause() == WaitSources.Away.Cause.PATH_LOST
        ? NodeEvent.pathLost(
            clock.instant(), away.array(), Optional.empty(), Optional.empty(), away.reason())
        : waiting(away.array(), away.reason());
  }

  private NodeEvent waiting(String array, String reason) {
    return NodeEvent.arrayWaiting(clock.instant(), array, reason);
  }
}
