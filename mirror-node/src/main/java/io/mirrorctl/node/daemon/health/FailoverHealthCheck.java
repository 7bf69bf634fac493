package io.mirrorctl.node.daemon.health;

import io.mirrorctl.core.block.ShellQuoter;
import io.mirrorctl.nbd.failover.FailoverRecord;
import io.mirrorctl.nbd.failover.FailoverRecord.Candidate;
import io.mirrorctl.nbd.failover.FailoverRecord.Cause;
import io.mirrorctl.nbd.failover.FailoverRecord.Holder;
import io.mirrorctl.nbd.failover.FailoverRecord.State;
import io.mirrorctl.nbd.failover.FailoverView;
import io.mirrorctl.nbd.failover.InactiveUnit;
import io.mirrorctl.node.cluster.ClusterSnapshot;
import io.mirrorctl.node.cluster.OfflineNode;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.Severity;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/**
 * Finds the problems of an array that uses automatic failover.
 *
 * <p>Threading: one thread at a time.
 */
final class FailoverHealthCheck {
  /** During a reboot, a host's node runs for a while before and after the host stands by. */
  static final Duration REBOOT_MARGIN = Duration.ofSeconds(30);

  /** How long a holder may take to start or stop the services before that is an outage. */
  static final Duration TRANSITION_LIMIT = Duration.ofMinutes(1);

  /** How long a holder's report is used after a node of an earlier release has dropped it. */
  static final Duration REPORT_LIFETIME = Duration.ofSeconds(10);

  private record Transition(long term, long sinceMillis) {}

  private record Report(long term, long millis, List<InactiveUnit> inactive) {}

  /**
   * The nodes of the cluster, which tell whether the host of a candidate is running.
   *
   * @param running the names of the nodes that respond
   * @param stopped those that have left in an orderly way, as for a reboot
   * @param lost the others
   */
  record Nodes(List<String> running, List<String> stopped, List<String> lost) {
    static Nodes of(String self, List<ClusterSnapshot.Peer> peers, List<OfflineNode> offline) {
      var nodes = new Nodes(new ArrayList<>(List.of(self)), new ArrayList<>(), new ArrayList<>());
      peers.forEach(peer -> (peer.isSilent() ? nodes.lost : nodes.running).add(peer.name()));
      offline.forEach(node -> (node.lost() ? nodes.lost : nodes.stopped).add(node.name()));
      return nodes;
    }
  }

  /** The time since which each host has been unavailable although its node was not down. */
  private final Map<String, Long> absentSince = new HashMap<>();

  private Optional<Transition> transition = Optional.empty();
  private Optional<Report> lastReport = Optional.empty();

  /** Returns the problems that a failover record shows. */
  List<HealthFinding> findProblems(String array, FailoverView view, Nodes nodes, long nowMillis) {
    FailoverRecord record = view.record();
    List<HealthFinding> found = new ArrayList<>();
    Optional<Holder> holder = record.holder().filter(_ -> !view.holderSilent());
    List<Candidate> others =
        record.candidates().stream()
            .filter(host -> !holder.map(Holder::host).equals(Optional.of(host.host())))
            .toList();
    Map<String, Long> earlier = new HashMap<>(absentSince);
    absentSince.clear();
    List<Candidate> behind =
        record.candidates().stream()
            .filter(host -> host.state() == State.ONLINE && !record.isUpToDate(host))
            .toList();
    List<HealthFinding> outdated =
        behind.stream().map(host -> oldSettings(array, record, host)).toList();
    boolean expectsStandby =
        behind.stream().anyMatch(host -> others.contains(host) && isInstalling(record, host));
    for (Candidate host : others) {
      if (host.state() == State.ONLINE && host.served()) {
        continue;
      }
      Optional<String> node = nodeOf(host, record, nodes.running());
      if (node.isEmpty() && nodeOf(host, record, nodes.stopped()).isPresent()) {
        expectsStandby = true;
      } else if (node.isPresent() || nodeOf(host, record, nodes.lost()).isEmpty()) {
        long since = earlier.getOrDefault(host.host(), nowMillis);
        absentSince.put(host.host(), since);
        boolean mayBeRebooting = nowMillis - since < REBOOT_MARGIN.toMillis();
        expectsStandby |= mayBeRebooting;
        if (host.state() == State.OFFLINE) {
          found.add(missing(array, record, host, node, mayBeRebooting || node.isEmpty()));
        }
      }
    }
    transition =
        transition
            .filter(known -> known.term() == record.term())
            .or(() -> Optional.of(new Transition(record.term(), nowMillis)))
            .filter(_ -> record.holder().filter(now -> !now.running()).isPresent());
    if (holder.isEmpty()) {
      found.add(noHolder(array, record, nodes));
    } else {
      notRunning(array, record, holder.get(), nowMillis).ifPresent(found::add);
      if (record.standbys().isEmpty()) {
        found.add(noStandby(array, record, others, nodes).planned(expectsStandby));
      }
    }
    for (Candidate host : record.candidates()) {
      host.failure().ifPresent(failure -> found.add(failed(array, record, host, failure.reason())));
    }
    found.addAll(outdated);
    if (record.paused()) {
      found.add(
          new HealthFinding(
                  ProblemCode.FAILOVER_PAUSED,
                  array,
                  array,
                  "Failover of %s is paused, so no standby takes over".formatted(array))
              .advice("When the maintenance is finished, resume it:")
              .command("mirrorctl failover %s --resume", array)
              .planned(true));
    }
    return found;
  }

  private static boolean isInstalling(FailoverRecord record, Candidate host) {
    return host.adoption().isPresent() && record.obstacle(host).isEmpty();
  }

  private static HealthFinding oldSettings(String array, FailoverRecord record, Candidate host) {
    var finding =
        new HealthFinding(
            ProblemCode.FAILOVER_OLD_SETTINGS,
            array,
            host.host(),
            "%s has not installed the changed failover settings of %s"
                .formatted(host.host(), array));
    if (isInstalling(record, host)) {
      return finding.automatic("It is installing them").planned(true);
    }
    if (host.adoption().isEmpty()) {
      return finding
          .cause("its attach service runs release 0.6")
          .advice("Install this release there. This command explains how to restart the service:")
          .command("mirrorctl upgrade")
          .host(host.host());
    }
    return finding
        .cause(record.obstacle(host).orElseThrow())
        .advice(
            "Remove the cause on %s, or undo the change; see mirrorctl failover --help."
                .formatted(host.host()));
  }

  private static Optional<String> nodeOf(
      Candidate host, FailoverRecord record, List<String> nodes) {
    return nodes.stream()
        .filter(node ->
            host.kernelName().isPresent()
                ? node.equals(host.host())
                : record.resolve(node).equals(Optional.of(host)))
        .findFirst();
  }

  private static HealthFinding missing(
      String array,
      FailoverRecord record,
      Candidate host,
      Optional<String> node,
      boolean mayBeRebooting) {
    String name = node.orElse(host.host());
    var finding =
        new HealthFinding(
                ProblemCode.FAILOVER_HOST_MISSING,
                array,
                name,
                "%s does not stand by for %s".formatted(name, array))
            .detail(
                "If it should no longer be a standby, mirrorctl failover %s --forget %s withdraws it"
                    .formatted(array, ShellQuoter.quote(host.host())))
            .planned(mayBeRebooting);
    List<String> arguments = record.attachArguments(host.host());
    if (mayBeRebooting) {
      return finding
          .automatic("After a reboot, it stands by automatically")
          .advice(
              "If it was reinstalled, install its services, and run on %s: mirrorctl attach %s"
                      .formatted(name, array)
                  + arguments.stream()
                      .map(word -> " " + ShellQuoter.quote(word))
                      .collect(Collectors.joining()));
    }
    return withAttachCommand(finding, array, arguments)
        .host(name)
        .advice(
            "It may have been reinstalled, or have detached the array. Make sure that its services are installed, and run:");
  }

  private static HealthFinding withAttachCommand(
      HealthFinding finding, String array, List<String> arguments) {
    return finding.command(
        "mirrorctl attach %s" + " %s".repeat(arguments.size()),
        Stream.concat(Stream.of(array), arguments.stream()).toArray(String[]::new));
  }

  /** A node of an earlier release drops the inactive units together with the profiles. */
  private List<InactiveUnit> inactiveUnits(FailoverRecord record, Holder holder, long nowMillis) {
    if (!holder.inactive().isEmpty()
        || record.candidate(holder.host()).flatMap(Candidate::profile).isPresent()) {
      lastReport = Optional.of(new Report(record.term(), nowMillis, holder.inactive()));
    }
    return lastReport
        .filter(report -> report.term() == record.term())
        .filter(report -> nowMillis - report.millis() < REPORT_LIFETIME.toMillis())
        .map(Report::inactive)
        .orElse(List.of());
  }

  private Optional<HealthFinding> notRunning(
      String array, FailoverRecord record, Holder holder, long nowMillis) {
    String host = holder.host();
    if (record.candidate(host).flatMap(Candidate::failure).isPresent()) {
      return Optional.empty();
    }
    if (!holder.running()) {
      return Optional.of(
          new HealthFinding(
                  ProblemCode.FAILOVER_NOT_RUNNING,
                  array,
                  array,
                  "The services of %s are not running on %s".formatted(array, host))
              .automatic(
                  record
                      .move()
                      .map(move -> "They are moving to " + move.to())
                      .orElse("%s is starting or stopping them".formatted(host)))
              .advice(
                  "If this continues, see systemctl list-jobs and journalctl -u mirrorctl-attachments on %s."
                      .formatted(host))
              .planned(
                  nowMillis - transition.orElseThrow().sinceMillis()
                      < TRANSITION_LIMIT.toMillis()));
    }
    List<InactiveUnit> units = inactiveUnits(record, holder, nowMillis);
    if (units.isEmpty()) {
      return Optional.empty();
    }
    String names = String.join(", ", units.stream().map(InactiveUnit::unit).toList());
    var finding =
        new HealthFinding(
            ProblemCode.FAILOVER_NOT_RUNNING,
            array,
            array,
            "%s of %s %s not running on %s"
                .formatted(names, array, units.size() == 1 ? "is" : "are", host));
    units.forEach(unit -> finding.detail(unit.describe()));
    if (units.stream().allMatch(unit -> unit.state() == InactiveUnit.State.EXITED)) {
      finding.severity(Severity.WARNING);
    }
    String advice =
        String.join(" ", units.stream().map(FailoverHealthCheck::advice).distinct().toList());
    String[] toStart =
        units.stream().flatMap(unit -> unit.toStart().stream()).distinct().toArray(String[]::new);
    return Optional.of(
        toStart.length == 0
            ? finding.advice(advice)
            : finding
                .advice(advice + " To restore the service, run:")
                .command("systemctl start" + " %s".repeat(toStart.length), toStart)
                .host(host));
  }

  private static String advice(InactiveUnit unit) {
    String journal = "journalctl -u " + ShellQuoter.quote(unit.unit());
    return switch (unit.state()) {
      case STOPPED ->
          "Failover neither restarts nor moves a unit that has not failed. If a start has no effect, look for an unmet condition in the unit's journal.";
      case SKIPPED -> "Meet the condition that %s shows.".formatted(journal);
      case EMPTY ->
          "Failover starts only the listed units, so --start should name the parts of %s."
              .formatted(unit.unit());
      case EXITED ->
          "If %s needs to run only once, give it RemainAfterExit=yes on all hosts, and start it again. If a condition has skipped it, %s shows that."
              .formatted(unit.unit(), journal);
      case STARTING, STOPPING -> "If this continues, see %s on that host.".formatted(journal);
    };
  }

  private static HealthFinding noHolder(String array, FailoverRecord record, Nodes nodes) {
    String reason =
        record
            .holder()
            .map(silent -> silent.host() + " stopped renewing its lease")
            .or(() -> record.vacancy().map(vacancy -> vacancy.reason().detail()))
            .orElse("no host has taken it yet");
    boolean released =
        record.holder().isEmpty()
            && record
                .vacancy()
                .map(vacancy -> vacancy.reason().cause())
                .map(cause -> cause == Cause.REQUEST || cause == Cause.STOP)
                .orElse(true);
    boolean hasSuccessor = !record.successors().isEmpty();
    var finding =
        new HealthFinding(
                ProblemCode.FAILOVER_NO_HOLDER,
                array,
                array,
                "No host runs the services of %s".formatted(array))
            .cause(reason)
            .planned(released && (hasSuccessor || record.paused() || record.term() == 0));
    if (record.paused()) {
      return finding
          .advice("Failover is paused. To let a standby take over, run:")
          .command("mirrorctl failover %s --resume", array);
    }
    return hasSuccessor
        ? finding.automatic("A standby takes over automatically")
        : finding.advice(adviceForAbsent(record.candidates(), record, nodes));
  }

  private static HealthFinding noStandby(
      String array, FailoverRecord record, List<Candidate> others, Nodes nodes) {
    var finding =
        new HealthFinding(
            ProblemCode.FAILOVER_NO_STANDBY,
            array,
            array,
            "The services of %s on %s have no available standby"
                .formatted(array, record.holder().orElseThrow().host()));
    if (!record.successors().isEmpty()) {
      return finding
          .advice(
              "The services have recently failed on the other hosts, which now take over only if the holder is lost. Fix the cause, and then run:")
          .command("mirrorctl failover %s --resume", array);
    }
    if (!others.isEmpty()) {
      return finding.advice(adviceForAbsent(others, record, nodes));
    }
    return nodes.running().stream()
        .filter(node -> record.resolve(node).isEmpty())
        .min(Comparator.naturalOrder())
        .map(node ->
            withAttachCommand(finding, array, record.attachArguments(node))
                .host(node)
                .advice(
                    "Install the services on another host, such as %s, and run:".formatted(node)))
        .orElse(finding);
  }

  private static String adviceForAbsent(List<Candidate> hosts, FailoverRecord record, Nodes nodes) {
    List<String> sentences = new ArrayList<>();
    for (Candidate host : hosts) {
      if (host.state() == State.ONLINE && !record.isUpToDate(host)) {
        sentences.add(host.host() + " stands by as soon as it has the changed settings.");
      } else if (host.state() == State.ONLINE) {
        sentences.add(host.host() + " stands by as soon as its node serves the array.");
      } else if (nodeOf(host, record, nodes.running()).isPresent()) {
        sentences.add(host.host() + " is running, but does not stand by.");
      } else {
        sentences.add(host.host() + " is offline, and stands by when it returns.");
      }
    }
    return String.join(" ", sentences);
  }

  private static HealthFinding failed(
      String array, FailoverRecord record, Candidate host, String reason) {
    boolean isHolder = record.holder().filter(now -> now.host().equals(host.host())).isPresent();
    return new HealthFinding(
            ProblemCode.FAILOVER_FAILED,
            array,
            host.host(),
            "The services of %s have failed on %s".formatted(array, host.host()))
        .cause(reason)
        .severity(isHolder ? Severity.CRITICAL : Severity.WARNING)
        .advice("Read the journal of %s and fix the cause. Then run:".formatted(host.host()))
        .command("mirrorctl failover %s --resume", array);
  }
}
