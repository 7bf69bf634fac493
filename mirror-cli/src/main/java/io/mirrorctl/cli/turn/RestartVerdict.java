package io.mirrorctl.cli.turn;

import com.google.common.collect.Maps;
import io.mirrorctl.cli.turn.UpgradeTurn.Service;
import io.mirrorctl.dlm.zookeeper.ServerStatus;
import io.mirrorctl.node.daemon.HostShutdownReadiness.Reason;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.commands.HostStopRules;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Set;

/**
 * Decides whether a host may restart some of its services. The objections are those of {@code
 * ok-to-stop}. This class keeps the ones that concern the given services, and determines whether
 * waiting can remove them.
 */
final class RestartVerdict {
  /** What an objection means for the restart. */
  enum Effect {
    /** The restart waits. */
    WAIT,
    /** The restart waits, but the cause may be permanent, so the operator can override it. */
    WAIT_UNLESS_ALLOWED,
    /** The restart is refused, unless the operator overrides the objection. */
    REFUSE,
    /** The restart proceeds, and I/O pauses. */
    PAUSE
  }

  /**
   * An objection to a restart.
   *
   * @param kind a kind of {@link Reason}, or one that only this class uses
   * @param text the explanation, which includes advice unless the effect is a pause
   */
  record Objection(Effect effect, String kind, String text) {}

  private final HostSurvey survey;
  private final Set<Service> services;
  private final HostStopRules rules;
  private final List<Objection> objections = new ArrayList<>();

  private RestartVerdict(HostSurvey survey, Set<Service> services, HostStopRules rules) {
    this.survey = survey;
    this.services = services;
    this.rules = rules;
  }

  static List<Objection> objections(HostSurvey survey, Set<Service> services, HostStopRules rules) {
    var verdict = new RestartVerdict(survey, services, rules);
    verdict.check();
    return verdict.objections.stream().distinct().toList();
  }

  private void check() {
    if (survey.servers().isEmpty() && survey.hasOtherNodes()) {
      add(
          Effect.REFUSE,
          "no-reservation",
          "the hosts cannot take turns, because the cluster's ZooKeeper servers are not configured in"
              + " /etc/mirrorctl; move the cluster settings into the node's .yaml file");
    }
    if (survey.servers().isEmpty()
        && survey.nodes().isEmpty()
        && survey.silent().isEmpty()
        && (services.contains(Service.ZOOKEEPER) || services.contains(Service.DISK_SERVER))) {
      add(
          Effect.REFUSE,
          "no-reservation",
          "this host cannot check who uses its servers, because no node answers here and no cluster"
              + " is configured in /etc/mirrorctl; copy the keys cluster and zookeeper* of a node to"
              + " /etc/mirrorctl/shutdown.yaml, or start this host's node");
    }
    if (services.contains(Service.ZOOKEEPER) && !survey.servers().isEmpty()) {
      rules.checkZooKeeper(survey.servers()).ifPresent(this::onMajority);
    }
    if (services.contains(Service.NODE) || services.contains(Service.DISK_SERVER)) {
      survey
          .silent()
          .forEach(socket ->
              add(
                  Effect.WAIT_UNLESS_ALLOWED,
                  "silent-node",
                  "the node at %s does not respond, so its arrays cannot be checked; see its log"
                      .formatted(socket)));
    }
    for (NodeSurvey node : survey.nodes()) {
      node.objections().forEach(reason -> onReason(node, reason));
      if (services.contains(Service.NODE)) {
        node.arrays().forEach((name, array) -> checkReturn(node, name, array));
      }
    }
    if (services.contains(Service.DISK_SERVER)) {
      survey.arraysOnlyElsewhere().forEach(this::checkArrayElsewhere);
    }
    if (survey.nodes().isEmpty()) {
      survey
          .peerProblems()
          .filter(problem ->
              ProblemCode.TAKEOVER_PENDING.matches(problem)
                  || ProblemCode.TAKEOVER_BLOCKED.matches(problem))
          .forEach(problem -> add(Effect.WAIT, "cluster", problem.text()));
    }
  }

  private void onReason(NodeSurvey node, Reason reason) {
    String name = reason.array().orElse("");
    Optional<NodeSurvey.Array> array = Optional.ofNullable(node.arrays().get(name));
    switch (reason.kind()) {
      // The servers are probed directly, the turn is this command's concern, the services of a
      // failover mount keep running, and other nodes report on an array that does not run here.
      case "zookeeper", "upgrade", "no-standby", "array-unavailable" -> {}
      case "rollback" -> await(reason);
      case "last-copy" -> {
        if (services.contains(Service.DISK_SERVER)) {
          array.ifPresentOrElse(one -> onLastCopy(name, one, reason), () -> await(reason));
        }
      }
      case "last-node" -> {
        if (services.contains(Service.NODE)) {
          onLastNode(node, name, reason);
        }
      }
      default -> {
        // A node that is out of its cluster serves no shared array.
        if (!node.incarnations().isEmpty()) {
          await(reason);
        }
      }
    }
  }

  private void onMajority(Reason reason) {
    if (rules
        .checkZooKeeper(Maps.transformValues(survey.servers(), _ -> ServerStatus.SERVING))
        .isEmpty()) {
      await(reason);
    } else {
      unavoidable(
          reason, "ZooKeeper has no majority without this host", "run ZooKeeper on three hosts");
    }
  }

  private void onLastCopy(String name, NodeSurvey.Array array, Reason reason) {
    if (array.members().stream().noneMatch(rules::servesDisk)) {
      // With address translation, a server of this host can look like another host's.
      if (!recognizesThisHost()) {
        add(Effect.WAIT_UNLESS_ALLOWED, reason.kind(), reason.text());
      }
    } else if (rules.leavesDisk(array.members())) {
      await(reason);
    } else if (array.members().size() < array.copies() && !isSingleHost()) {
      add(Effect.WAIT_UNLESS_ALLOWED, reason.kind(), reason.text());
    } else {
      unavoidable(
          reason,
          "all copies of %s are on this host".formatted(name),
          "move a copy to another host with mirrorctl replace, or stop the array on all nodes");
    }
  }

  private void onLastNode(NodeSurvey node, String name, Reason reason) {
    boolean otherNodeMayStartIt =
        node.remembered().contains(name)
            || survey.peers().size() + survey.nodes().size() < node.knownNodes().size()
            || survey.peerProblems().anyMatch(problem -> problem.array().equals(name));
    if (survey.hasOtherNodes() && otherNodeMayStartIt) {
      add(Effect.WAIT_UNLESS_ALLOWED, reason.kind(), reason.text());
    } else {
      unavoidable(
          reason,
          "only this host's node serves " + name,
          "start the array on a node of another host, or stop it");
    }
  }

  /** Checks that an array will run again after its node has restarted. */
  private void checkReturn(NodeSurvey node, String name, NodeSurvey.Array array) {
    if (!node.autostarted().contains(name)) {
      add(
          Effect.REFUSE,
          "not-remembered",
          "%1$s would not start again with the node; run mirrorctl assemble %1$s --remember, or stop the array"
              .formatted(name));
    } else if (!array.shared()) {
      add(Effect.PAUSE, "unshared", "only this host's node serves " + name);
    }
  }

  /** The other nodes' reports do not say where the copies are, so all copies must work. */
  private void checkArrayElsewhere(String name) {
    survey
        .reportedLackOfRedundancy(name)
        .ifPresent(problem ->
            add(
                Effect.WAIT_UNLESS_ALLOWED,
                "last-copy",
                "%s may need the disks of this host (%s); restore its copies, or start it on this host's node, which can check them"
                    .formatted(name, problem.code())));
  }

  private boolean recognizesThisHost() {
    return survey.servers().keySet().stream().anyMatch(rules::runsServer)
        || survey.nodes().stream()
            .flatMap(node -> node.arrays().values().stream())
            .flatMap(array -> array.members().stream())
            .anyMatch(rules::servesDisk);
  }

  /** Returns whether no other host has a node, or shares ZooKeeper's majority with this one. */
  private boolean isSingleHost() {
    return !survey.hasOtherNodes()
        && survey.servers().keySet().stream().map(rules::runsServer).distinct().count() <= 1;
  }

  private void unavoidable(Reason reason, String cause, String advice) {
    if (isSingleHost()) {
      add(Effect.PAUSE, reason.kind(), cause);
    } else {
      add(Effect.REFUSE, reason.kind(), cause + "; " + advice);
    }
  }

  private void await(Reason reason) {
    add(Effect.WAIT, reason.kind(), reason.text());
  }

  private void add(Effect effect, String kind, String text) {
    objections.add(new Objection(effect, kind, text));
  }
}
