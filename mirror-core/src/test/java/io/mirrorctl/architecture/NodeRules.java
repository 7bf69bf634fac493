package io.mirrorctl.architecture;

import static com.tngtech.archunit.base.DescribedPredicate.not;
import static com.tngtech.archunit.core.domain.JavaClass.Predicates.resideInAPackage;
import static com.tngtech.archunit.core.domain.JavaClass.Predicates.resideInAnyPackage;
import static com.tngtech.archunit.lang.syntax.ArchRuleDefinition.noClasses;
import static java.util.stream.Collectors.joining;

import com.google.common.collect.ImmutableMap;
import com.tngtech.archunit.base.DescribedPredicate;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/** The dependency rules of the node, which programs embed. See the map in ARCHITECTURE.md. */
public final class NodeRules {
  /** The server packages, each with the other packages that it may use. */
  static final Map<String, List<String>> SERVERS =
      ImmutableMap.of(
          "net", List.of(),
          "nbd", List.of("net", "core.pool"),
          "scsi", List.of(),
          "iscsi", List.of("net", "scsi"),
          "ha.link", List.of("net"),
          "ha", List.of("net", "scsi", "dlm.store", "dlm.lock", "dlm.record", "dlm.member"));

  /** The classes that the simulation runs. Shell commands and status queries are not among them. */
  private static final Pattern SIMULATED =
      Pattern.compile(
          "\\.node\\.(cluster|daemon\\.(arrays|disks|failover|inventory|pools|sharing|volumes))\\.(?!ShellCommand|SlotOwnerLookup)");

  private NodeRules() {}

  /**
   * Returns the rules of mirror-node and mirror-protocols.
   *
   * @param root the parent package of {@code node} and of the server packages
   */
  public static List<Rule> under(String root) {
    String node = root + ".node";
    String[] servers =
        SERVERS.keySet().stream().map(name -> root + "." + name + "..").toArray(String[]::new);
    var rules = new ArrayList<Rule>();
    SERVERS.forEach((name, below) -> rules.add(knowsOnly(root, name, below)));
    rules.addAll(
        List.of(
            new Rule(
                "the node leaves ZooKeeper to dlm.zookeeper",
                noClasses()
                    .that()
                    .resideInAPackage(node + "..")
                    .should()
                    .dependOnClassesThat()
                    .resideInAnyPackage(DlmRules.ZOOKEEPER)),
            new Rule(
                "the node needs nothing that only commands need",
                noClasses()
                    .that()
                    .resideInAnyPackage(with(servers, node + ".."))
                    .should()
                    .dependOnClassesThat()
                    .resideInAnyPackage(
                        "picocli..", "ch.qos.logback..", "tools.jackson.dataformat..")),
            new Rule(
                "the node logs by System.Logger alone",
                noClasses()
                    .that()
                    .resideInAnyPackage(with(servers, node + ".."))
                    .should()
                    .dependOnClassesThat()
                    .resideInAnyPackage("org.slf4j..", "java.util.logging..")),
            new Rule(
                "the node uses no command",
                noClasses()
                    .that()
                    .resideInAnyPackage(with(servers, node + ".."))
                    .should()
                    .dependOnClassesThat()
                    .resideInAPackage(root + ".cli..")),
            new Rule(
                "the node does not use the door that leads to it",
                noClasses()
                    .that()
                    .resideInAnyPackage(with(servers, node + ".*.."))
                    .should()
                    .dependOnClassesThat()
                    .resideInAPackage(node)),
            CoreRules.noCycles(root, "node"),
            EnvRules.time(root, "node"),
            EnvRules.timeouts(
                "timeouts in the simulated node come from Env",
                DescribedPredicate.describe(
                    "are simulated", type -> SIMULATED.matcher(type.getName()).find())),
            EnvRules.randomness(root, "node")));
    for (String name : SERVERS.keySet()) {
      rules.add(EnvRules.time(root, name));
      rules.add(EnvRules.randomness(root, name));
    }
    return rules;
  }

  /** Returns the name of the rule that limits the dependencies of a server package. */
  static String knowsOnly(String name) {
    return "%s knows block devices, the environment%s, nothing else of the project"
        .formatted(name, SERVERS.get(name).stream().map(", "::concat).collect(joining()));
  }

  private static Rule knowsOnly(String root, String name, List<String> below) {
    String own = root + "." + name + "..";
    String[] known =
        Stream.concat(Stream.of("core.block", "core.env"), below.stream())
            .map(one -> root + "." + one + "..")
            .toArray(String[]::new);
    return new Rule(
        knowsOnly(name),
        noClasses()
            .that()
            .resideInAPackage(own)
            .should()
            .dependOnClassesThat(
                resideInAPackage(root + "..").and(not(resideInAnyPackage(with(known, own))))));
  }

  private static String[] with(String[] packages, String another) {
    return Stream.concat(Stream.of(another), Stream.of(packages)).toArray(String[]::new);
  }
}
