package io.mirrorctl.cli.command.array;

import static java.util.stream.Collectors.joining;

import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.block.ShellQuoter;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.daemon.ArrayPlacement;
import io.mirrorctl.node.daemon.ArrayPlacement.Peer;
import io.mirrorctl.node.daemon.ArrayPlacement.State;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.control.NodeClient;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.function.BiPredicate;

/**
 * Checks whether the other nodes have started an array that was just remembered, or have stopped
 * one that was just forgotten. The check waits for a limited time, and then prints a note for each
 * node that has not followed. It never makes a command fail, because the change has been recorded.
 */
final class ClusterWideCheck {
  private static final Duration TIMEOUT = Duration.ofSeconds(20);
  private static final Duration POLL_INTERVAL = Duration.ofMillis(200);

  /**
   * The time in which a node whose first attempt has failed can try again before it is reported.
   */
  private static final Duration RETRY_TIME = Duration.ofSeconds(5);

  private final NodeClient node;
  private final String array;
  private final boolean shared;
  private final Optional<UUID> uuid;
  private final Env env = Env.system();

  /**
   * The result of a check.
   *
   * @param complete whether every other node is known to have followed
   */
  record Result(boolean complete, List<Peer> peers) {
    /** Returns the nodes that run the array, as a phrase that follows "started". */
    String where() {
      return complete
          ? " on all nodes"
          : peers.stream()
              .filter(peer -> peer.state() == State.RUNNING)
              .map(peer -> " and " + peer.node())
              .collect(joining("", " on this node", ""));
    }

    /** Returns the result as keys for machine-readable output. */
    CommandOutputReport data() {
      return CommandOutputReport.builder()
          .data("allNodes", complete)
          .items("otherNodes", peers.stream().map(Result::data).toList())
          .build();
    }

    private static CommandOutputReport data(Peer peer) {
      return CommandOutputReport.builder()
          .data("name", peer.node())
          .data("state", peer.state().word())
          .data("configured", peer.configured())
          .data("reason", peer.reason())
          .build();
    }
  }

  private ClusterWideCheck(NodeClient node, String array, boolean shared, Optional<UUID> uuid) {
    this.node = node;
    this.array = array;
    this.shared = shared;
    this.uuid = uuid;
  }

  /** Prepares a check. Call this while the node still runs or remembers the array. */
  static ClusterWideCheck of(NodeClient node, String array) throws InterruptedException {
    try {
      ArrayPlacement now = node.call(new NodeRequest.Placement(array, Optional.empty(), false));
      return new ClusterWideCheck(node, array, !now.peers().isEmpty(), now.uuid());
    } catch (IOException e) {
      return new ClusterWideCheck(node, array, true, Optional.empty());
    }
  }

  /** Waits for the other nodes to start the array. */
  Result awaitStarted(Console console) throws InterruptedException {
    Optional<List<Peer>> peers = await(console, ClusterWideCheck::mayStillStart);
    return report(console, peers, true);
  }

  /**
   * Waits for the other nodes to stop the array.
   *
   * @param wasRemembered whether a record made the nodes run the array; if not, they have no reason
   *     to stop it, and this method does not wait
   */
  Result awaitStopped(Console console, boolean wasRemembered) throws InterruptedException {
    Optional<List<Peer>> peers = await(console, (peer, _) -> wasRemembered && mayStillStop(peer));
    return report(console, peers, false);
  }

  private static boolean mayStillStart(Peer peer, Duration waited) {
    return switch (peer.state()) {
      case RUNNING, OFFLINE, NAME_CONFLICT -> false;
      case WAITING -> waited.compareTo(RETRY_TIME) < 0;
      case NOT_RUNNING -> !peer.configured();
      case STARTING, UNKNOWN -> true;
    };
  }

  private boolean mayStillStop(Peer peer) {
    return switch (peer.state()) {
      case NOT_RUNNING, OFFLINE, NAME_CONFLICT -> false;
      case RUNNING, STARTING, WAITING -> !peer.configured() && peer.array().equals(array);
      case UNKNOWN -> true;
    };
  }

  /** Polls until no node is pending. Returns empty if the node cannot report on the others. */
  private Optional<List<Peer>> await(Console console, BiPredicate<Peer, Duration> isPending)
      throws InterruptedException {
    if (!shared) {
      return Optional.of(List.of());
    }
    long start = env.millis();
    try {
      while (true) {
        List<Peer> peers = node.call(new NodeRequest.Placement(array, uuid, true)).peers();
        Duration waited = Duration.ofMillis(env.millis() - start);
        if (waited.compareTo(TIMEOUT) >= 0
            || peers.stream().noneMatch(peer -> isPending.test(peer, waited))) {
          return Optional.of(peers);
        }
        env.sleep(POLL_INTERVAL);
      }
    } catch (IOException e) {
      console.note(
          "the state of %s on the other nodes is unknown: %s. To check it, run mirrorctl status on each node",
          array, e.getMessage());
      return Optional.empty();
    }
  }

  private Result report(Console console, Optional<List<Peer>> peers, boolean starting) {
    List<String> notes =
        peers.orElse(List.of()).stream()
            .flatMap(peer -> (starting ? whyNotStarted(peer) : whyNotStopped(peer)).stream())
            .toList();
    notes.forEach(note -> console.note("%s", note));
    return new Result(peers.isPresent() && notes.isEmpty(), peers.orElse(List.of()));
  }

  private Optional<String> whyNotStarted(Peer peer) {
    return switch (peer.state()) {
      case RUNNING -> Optional.empty();
      case STARTING ->
          describe("node %2$s is still assembling %1$s; run mirrorctl status there", peer);
      case WAITING -> Optional.of(peer.reason().orElse("") + " The node keeps trying.");
      case NAME_CONFLICT ->
          describe(
              "node %2$s runs a different array named %1$s; stop one of the two arrays, and assemble it under another name",
              peer);
      case NOT_RUNNING ->
          describe(
              peer.configured()
                  ? "%1$s is not running on node %2$s, whose configuration has its own entry of that name; run mirrorctl assemble --scan there"
                  : "%1$s is not running on node %2$s, which reports no failure; if the array was stopped there, assemble it there or restart that node",
              peer);
      case OFFLINE ->
          describe(
              "node %2$s is not in the cluster now; it tries to start %1$s when it returns", peer);
      case UNKNOWN -> unknown(peer);
    };
  }

  private Optional<String> whyNotStopped(Peer peer) {
    if (peer.configured()) {
      return describe(
          peer.state() == State.NOT_RUNNING
              ? "%1$s starts again when node %2$s restarts, because its configuration lists the array; remove it from that node's configuration file or --assemble option"
              : "node %2$s keeps %1$s, because its configuration lists the array; remove it from that node's configuration file or --assemble option, and run mirrorctl stop %3$s there",
          peer);
    }
    return switch (peer.state()) {
      case NOT_RUNNING, NAME_CONFLICT -> Optional.empty();
      case RUNNING ->
          describe(
              "node %2$s still runs %1$s; run mirrorctl stop %3$s there, which reports any client or configuration that keeps the array",
              peer);
      case STARTING, WAITING ->
          describe("node %2$s still tries to start %1$s; run mirrorctl stop %3$s there", peer);
      case OFFLINE ->
          describe(
              "node %2$s is not in the cluster now; it may keep %1$s, so check that node with mirrorctl status when it returns",
              peer);
      case UNKNOWN -> unknown(peer);
    };
  }

  private static Optional<String> unknown(Peer peer) {
    return describe(
        "the state of %1$s on node %2$s is unknown, because that node does not respond, is starting, or runs an earlier release; run mirrorctl status there",
        peer);
  }

  /** Formats a note from the array's name, the node's name, and the array's name for a shell. */
  private static Optional<String> describe(String template, Peer peer) {
    return Optional.of(
        template.formatted(peer.array(), peer.node(), ShellQuoter.quote(peer.array())));
  }
}
