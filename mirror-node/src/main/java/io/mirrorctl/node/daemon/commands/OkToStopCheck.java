package io.mirrorctl.node.daemon.commands;

import io.mirrorctl.cluster.upgrade.TurnState;
import io.mirrorctl.core.array.ArrayStatus.MemberStatus;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.HostName;
import io.mirrorctl.core.env.Timeouts;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.nbd.failover.FailoverRecord;
import io.mirrorctl.nbd.failover.FailoverView;
import io.mirrorctl.node.cluster.ClusterMembers;
import io.mirrorctl.node.cluster.ClusterMembership;
import io.mirrorctl.node.daemon.ArraySummary;
import io.mirrorctl.node.daemon.HostShutdownReadiness;
import io.mirrorctl.node.daemon.HostShutdownReadiness.Reason;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import io.mirrorctl.node.daemon.arrays.RunningArrayRegistry;
import io.mirrorctl.node.daemon.arrays.SlotOwnerLookup;
import io.mirrorctl.node.daemon.health.ArrayHolderMonitor;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;

/**
 * The implementation of {@code ok-to-stop}. The check verifies that each clustered array of this
 * node would survive the shutdown of this host. Without this host, each array must still have an
 * up-to-date copy and a node that serves it, and ZooKeeper must still have a majority. An array
 * that uses failover also needs another host to run its services. No host may be in the middle of
 * an upgrade.
 *
 * <p>Threading: any thread. A check can block for several seconds.
 */
final class OkToStopCheck {
  private static final Duration TURN_TIMEOUT = Duration.ofSeconds(10);

  private final RunningArrayRegistry arrays;
  private final SlotOwnerLookup slots;
  private final ArrayHolderMonitor holders;
  private final Env env;

  /**
   * The probes in flight, by disk. Concurrent checks share one probe per disk, so that a hung disk
   * occupies only one thread.
   */
  private final Map<String, CompletableFuture<Boolean>> probes = new ConcurrentHashMap<>();

  OkToStopCheck(
      RunningArrayRegistry arrays, SlotOwnerLookup slots, ArrayHolderMonitor holders, Env env) {
    this.holders = holders;
    this.arrays = arrays;
    this.slots = slots;
    this.env = env;
  }

  /**
   * Checks whether this host can be stopped safely. {@code summaries} also includes the arrays that
   * the node is still trying to start.
   */
  HostShutdownReadiness run(List<ArraySummary> summaries) throws IOException {
    List<Reason> reasons = new ArrayList<>();
    List<String> notes = new ArrayList<>();
    Optional<ClusterMembership> cluster = slots.membership();
    if (cluster.isPresent()) {
      checkMembership(cluster.get().members()).ifPresent(reasons::add);
      HostStopRules.OF_THIS_HOST
          .checkZooKeeper(cluster.get().probeZooKeeper())
          .ifPresent(reasons::add);
      if (!cluster.get().members().nodes().isEmpty()) {
        HostStopRules.checkTurn(() -> readTurn(cluster.get())).ifPresent(reasons::add);
      }
    }
    for (ArraySummary summary : summaries) {
      String name = summary.name();
      if (arrays.isBarred(name)) {
        // Nothing resumes an interrupted rollback, so the volume would refuse its clients.
        reasons.add(
            new Reason(
                "rollback",
                Optional.of(name),
                name + " is being rolled back or deleted; wait until that has finished"));
      }
      Optional<RunningArray> array =
          arrays.all().stream()
              .filter(one -> one.name().equals(name) && !one.isStoppedOrLost())
              .findFirst();
      if (cluster.isEmpty() || array.filter(one -> one.shared().isEmpty()).isPresent()) {
        notes.add(
            name + " is not shared with other nodes, so it is unavailable while this host is down");
      } else if (array.isEmpty()) {
        reasons.add(
            new Reason(
                "array-unavailable",
                Optional.of(name),
                "%s is not running on this node (%s), so its copies cannot be checked; run mirrorctl why"
                    .formatted(name, summary.state())));
      } else {
        checkCopies(array.get()).ifPresent(reasons::add);
        checkNodes(array.get()).ifPresent(reasons::add);
        holders
            .failoverOf(array.get())
            .ifPresent(view -> checkFailover(name, slots.self(), view, reasons, notes));
      }
    }
    return new HostShutdownReadiness(reasons, notes);
  }

  private static Optional<Reason> checkMembership(ClusterMembers members) {
    Optional<String> problem =
        members.nodes().isEmpty()
            ? Optional.of("this node is " + members.state())
            : members.nodes().stream()
                .filter(node -> node.waiting().isPresent())
                .map(node -> "the takeover from node %s has not finished".formatted(node.name()))
                .findFirst();
    return problem.map(
        text -> new Reason("cluster", Optional.empty(), text + "; run mirrorctl why"));
  }

  private TurnState readTurn(ClusterMembership cluster) throws IOException {
    Store store = cluster.node().membership().store();
    return Await.response(
        Await.start(env.io(), () -> TurnState.read(store)),
        TURN_TIMEOUT,
        "reading the upgrade turn");
  }

  static void checkFailover(
      String array, String node, FailoverView view, List<Reason> reasons, List<String> notes) {
    FailoverRecord record = view.record();
    String self =
        record
            .candidate(node)
            .or(() -> record.resolve(HostName.local()))
            .map(FailoverRecord.Candidate::host)
            .orElse(node);
    Optional<FailoverRecord.Holder> holder = record.holder().filter(_ -> !view.holderSilent());
    boolean isHolder = holder.filter(now -> now.host().equals(self)).isPresent();
    boolean hasOtherStandby =
        record.standbys().stream().anyMatch(host -> !host.host().equals(self));
    // Without a holder, the last standby is the only host that can start the services.
    boolean isNeeded =
        isHolder || (holder.isEmpty() && !record.paused() && !record.successors().isEmpty());
    if (isNeeded && !hasOtherStandby) {
      boolean othersAbstain =
          record.successors().stream().anyMatch(host -> !host.host().equals(self));
      reasons.add(
          new Reason(
              "no-standby",
              Optional.of(array),
              othersAbstain
                  ? "the services of %1$s have recently failed on the other hosts; fix the cause, and run: mirrorctl failover %1$s --resume"
                      .formatted(array)
                  : "no other host could run the services of %s; start a standby first (see mirrorctl status)"
                      .formatted(array)));
    } else if (isHolder && record.paused()) {
      reasons.add(
          new Reason(
              "no-standby",
              Optional.of(array),
              "failover of %1$s is paused, so its services would stop; first run: mirrorctl move %1$s"
                  .formatted(array)));
    } else if (isHolder) {
      notes.add("the services of %s restart on another host".formatted(array));
    }
  }

  private static Optional<Reason> checkNodes(RunningArray array) {
    return array.shared().orElseThrow().isInUseElsewhere()
        ? Optional.empty()
        : Optional.of(
            new Reason(
                "last-node",
                Optional.of(array.name()),
                "no other node serves %s; start one first".formatted(array.name())));
  }

  private Optional<Reason> checkCopies(RunningArray array) {
    List<MemberStatus> members = array.status().members();
    List<String> available = array.mirror().availableDisks();
    List<String> current =
        members.stream()
            .filter(
                member -> member.state() instanceof MemberState.InSync && member.badSectors() == 0)
            .filter(member -> available.contains(member.disk()) && responds(array, member))
            .map(MemberStatus::disk)
            .toList();
    if (HostShutdownImpactAnalysis.OF_THIS_HOST.leavesCopy(
        members.stream().map(MemberStatus::disk).toList(), current)) {
      return Optional.empty();
    }
    String problem =
        current.isEmpty()
            ? "has no complete, current copy that responds"
            : "has current data only on " + String.join(", ", current);
    String advice =
        members.stream().anyMatch(member -> member.state() instanceof MemberState.Recovering)
            ? "wait for the rebuild to finish"
            : "bring back or add a disk on another host (see mirrorctl status)";
    return Optional.of(
        new Reason(
            "last-copy",
            Optional.of(array.name()),
            "%s %s; %s".formatted(array.name(), problem, advice)));
  }

  private boolean responds(RunningArray array, MemberStatus member) {
    probes.values().removeIf(CompletableFuture::isDone);
    CompletableFuture<Boolean> probe =
        probes.computeIfAbsent(
            member.disk(),
            _ ->
                Await.start(
                    env.io(),
                    () -> {
                      array.mirror().control().probe(member.devNumber());
                      return true;
                    }));
    try {
      return Await.response(probe.copy(), Timeouts.PATH_PROBE, "probing " + member.disk());
    } catch (IOException e) {
      return false;
    }
  }
}
