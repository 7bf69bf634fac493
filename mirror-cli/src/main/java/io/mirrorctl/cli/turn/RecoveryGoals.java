package io.mirrorctl.cli.turn;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.stream.Collectors.joining;

import com.google.common.base.Splitter;
import com.google.common.primitives.Ints;
import io.mirrorctl.cli.turn.UpgradeTurn.Service;
import io.mirrorctl.node.daemon.Problem;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.commands.HostStopRules;
import java.net.URLDecoder;
import java.net.URLEncoder;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.TreeSet;
import java.util.stream.Stream;

/**
 * The conditions for the end of a host's turn. A goal is something that worked before a restart. As
 * far as possible, it concerns only this host, because the turn must not wait for a host that needs
 * its own turn. Goals are lines of text, which the reservation stores (docs/reference/formats.md).
 */
record RecoveryGoals(HostSurvey survey, HostStopRules rules) {
  private static final String SERVER = "zookeeper";
  private static final String NODE = "node";
  private static final String ARRAY = "array";
  private static final String POOLS = "pools";
  private static final String REDUNDANT = "redundant";

  /** Returns the goals for a restart of the given services in the surveyed state. */
  Set<String> before(Set<Service> services) {
    Set<String> goals = new TreeSet<>();
    if (services.contains(Service.ZOOKEEPER)) {
      // With address translation, any of the servers may be this host's.
      boolean recognized = survey.servers().keySet().stream().anyMatch(rules::runsServer);
      survey
          .servers()
          .forEach((server, status) -> {
            if (status.serving() && (!recognized || rules.runsServer(server))) {
              goals.add(goal(SERVER, server));
            }
          });
    }
    for (NodeSurvey node : survey.nodes()) {
      if (node.ready() || services.contains(Service.NODE)) {
        goals.add(goal(NODE, node.name()));
      }
      if (services.contains(Service.DISK_SERVER) && checkPools(node.name()).isEmpty()) {
        goals.add(goal(POOLS, node.name()));
      }
      node.arrays()
          .forEach((name, array) -> {
            if (node.autostarted().contains(name)) {
              goals.add(goal(ARRAY, node.name(), name, Long.toString(localCopies(array))));
            }
          });
    }
    if (services.contains(Service.DISK_SERVER)) {
      survey.arraysOnlyElsewhere().stream()
          .filter(name -> survey.reportedLackOfRedundancy(name).isEmpty())
          .forEach(name -> goals.add(goal(REDUNDANT, name)));
    }
    return goals;
  }

  private static String goal(String... words) {
    return Stream.of(words).map(word -> URLEncoder.encode(word, UTF_8)).collect(joining(" "));
  }

  /** Describes the goals that are not reached in the surveyed state. */
  List<String> unreached(Set<String> goals) {
    return goals.stream().flatMap(goal -> check(goal).stream()).distinct().toList();
  }

  private Optional<String> check(String goal) {
    List<String> words;
    try {
      words =
          Splitter.on(' ').splitToStream(goal).map(word -> URLDecoder.decode(word, UTF_8)).toList();
    } catch (IllegalArgumentException e) {
      return Optional.empty();
    }
    if (words.size() == 4 && words.getFirst().equals(ARRAY)) {
      int copies = Objects.requireNonNullElse(Ints.tryParse(words.get(3)), 0);
      return node(words.get(1)).flatMap(node -> checkArray(node, words.get(2), copies));
    }
    String subject = words.getLast();
    return switch (words.getFirst()) {
      case SERVER ->
          Optional.ofNullable(survey.servers().get(subject))
              .filter(status -> !status.serving())
              .map(_ -> "the ZooKeeper server %s has not rejoined".formatted(subject));
      case NODE ->
          node(subject).filter(NodeSurvey::ready).isPresent()
              ? Optional.empty()
              : Optional.of("the node %s is not ready".formatted(subject));
      case POOLS -> checkPools(subject);
      case REDUNDANT ->
          survey
              .reportedLackOfRedundancy(subject)
              .map(_ -> "the copies of %s are not in sync".formatted(subject));
      default -> Optional.empty();
    };
  }

  private Optional<String> checkPools(String node) {
    return survey
        .peerProblems()
        .filter(ProblemCode.POOL_DEGRADED::matches)
        .map(Problem::subject)
        .filter(pool -> pool.startsWith(node + ":"))
        .findFirst()
        .map(pool -> "other nodes still report the pool %s as degraded".formatted(pool));
  }

  private Optional<NodeSurvey> node(String name) {
    return survey.nodes().stream().filter(node -> node.name().equals(name)).findFirst();
  }

  private Optional<String> checkArray(NodeSurvey node, String name, int copies) {
    NodeSurvey.Array array = node.arrays().get(name);
    if (array == null) {
      // The array may have been deleted, or the node may not have read its record yet.
      boolean expected =
          node.autostarted().contains(name) || survey.arraysOnlyElsewhere().contains(name);
      return Optional.of(
              "%s is not running on %s; see mirrorctl status".formatted(name, node.name()))
          .filter(_ -> expected);
    }
    // A spare on another host may have taken the place of this host's disk.
    if (localCopies(array) < copies && !array.hasAllCopies()) {
      return Optional.of("this host's copy of %s is not in sync".formatted(name));
    }
    return survey
        .peerProblems()
        .filter(problem -> array.shared() && copies > 0 && disputes(problem, name, array))
        .findFirst()
        .map(problem ->
            "%s does not use this host's copy of %s yet"
                .formatted(String.join(", ", problem.nodes()), name));
  }

  /** Returns whether another node lacks a copy that this host's node considers to be in sync. */
  private boolean disputes(Problem problem, String name, NodeSurvey.Array array) {
    return problem.array().equals(name)
        && ((ProblemCode.ARRAY_DEGRADED.matches(problem) && array.hasAllCopies())
            || (ProblemCode.DISK_UNRESPONSIVE.matches(problem)
                && array.inSync().contains(problem.subject())
                && rules.servesDisk(problem.subject())));
  }

  private long localCopies(NodeSurvey.Array array) {
    return array.inSync().stream().filter(rules::servesDisk).count();
  }
}
