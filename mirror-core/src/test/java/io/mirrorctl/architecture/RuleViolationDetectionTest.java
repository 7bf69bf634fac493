package io.mirrorctl.architecture;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatCode;

import com.tngtech.archunit.core.domain.JavaClasses;
import com.tngtech.archunit.core.importer.ClassFileImporter;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.Stream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

/**
 * Runs every rule against the classes of {@code fixture}, which violate all of them. This exposes a
 * rule that finds nothing because a package is empty or because the rule is written incorrectly.
 */
class RuleViolationDetectionTest {
  private static final String ROOT = "io.mirrorctl.architecture.fixture";
  private static final JavaClasses FIXTURE = new ClassFileImporter().importPackages(ROOT);

  static List<Rule> rules() {
    return Stream.of(
            CoreRules.under(ROOT),
            DlmRules.under(ROOT),
            ClusterRules.under(ROOT),
            VolumeRules.under(ROOT),
            NodeRules.under(ROOT),
            CliRules.under(ROOT))
        .flatMap(List::stream)
        .toList();
  }

  /** Returns the violations that each rule has to find, as they appear in its report. */
  private static Map<String, List<String>> expectedViolations() {
    var found = new LinkedHashMap<String, List<String>>();
    for (int i = 0; i < CoreRules.LAYERS.size() - 1; i++) {
      String part = part("core", CoreRules.LAYERS.get(i));
      found.put(
          "core." + CoreRules.LAYERS.get(i) + " does not use the layers above it",
          CoreRules.LAYERS.stream()
              .skip(i + 1)
              .map(above ->
                  "Field <" + part + "." + above + "> has type <" + part("core", above) + ">")
              .toList());
    }
    found.put("every class of core belongs to a layer", List.of("core.stray.Stray"));
    for (String layer : ArrayRules.LAYERS.subList(0, ArrayRules.LAYERS.size() - 1)) {
      found.put(
          ArrayRules.nameOfRule(layer),
          ArrayRules.forbiddenFor(layer).stream()
              .map(other ->
                  "Field <%s.%s> has type <%s>"
                      .formatted(arrayPart(layer), other, arrayPart(other)))
              .toList());
    }
    found.put(
        "every class of core.array belongs to a layer", List.of("array.internal.stray.Unlayered"));
    found.put(
        "the components of core.array have short parameter lists",
        List.of("OversizedLayer.<init>(", "OversizedLayer.create("));
    found.put("the record of a layer of core.array is small", List.of("peer.OversizedLayer"));
    found.put("only MirrorArray keeps the record of a layer", List.of("KeepsLayer.layer"));
    found.put(
        "packages of core do not use each other in a circle",
        List.of("Slice resync", "Slice array.internal.peer"));
    found.put("core uses the JDK and Guava only", List.of("OutsideSins.dependency()"));
    found.put("core opens no sockets", List.of("OutsideSins.address()", "OutsideSins.socket()"));
    found.put("only core.block uses channels", List.of("OutsideSins.file("));
    found.put("time in core comes from Env", methodsOf("TimeSins"));
    found.put("no thread of core is parked for a time", methodsOf("ParkSins"));
    found.put("chance in core comes from Env", methodsOf("ChanceSins"));
    found.put("threads in core come from Env", methodsOf("ThreadSins"));
    found.put("only dlm.zookeeper knows ZooKeeper", List.of("dlm.callback.KnowsZooKeeper"));
    found.put(
        "dlm.lock is pure: it uses no other package of dlm",
        List.of(part("dlm", "member"), part("dlm", "message"), part("dlm", "zookeeper")));
    found.put(
        "dlm.record uses the store, and what lockspaces know of their node",
        List.of(part("dlm", "member"), part("dlm", "message"), part("dlm", "zookeeper")));
    found.put(
        "the rest of dlm, but for the door, runs without ZooKeeper",
        List.of(
            part("dlm", "lock"),
            part("dlm", "member"),
            part("dlm", "message"),
            part("dlm", "callback")));
    found.put("nothing of dlm uses its simulation", List.of(part("dlm", "callback")));
    found.put("dlm logs by System.Logger alone", List.of("dlm.callback.LogsOtherwise"));
    found.put("packages of dlm do not use each other in a circle", List.of("Slice message"));
    found.put("time in dlm comes from Env", List.of("dlm.callback.OwnClock.time()"));
    found.put("no thread of dlm is parked for a time", List.of("dlm.callback.OwnClock.park()"));
    found.put("chance in dlm comes from Env", List.of("dlm.callback.OwnClock.chance()"));
    found.put("threads in dlm come from Env", List.of("dlm.callback.OwnClock.thread()"));
    expectTrespasses(found, "cluster");
    found.put(
        "cluster waits for futures only through Await",
        List.of("cluster.Impatient.result(", "cluster.Impatient.joined("));
    expectOwnClock(found, "cluster");
    expectTrespasses(found, "volume");
    expectOwnClock(found, "volume");
    for (String server : NodeRules.SERVERS.keySet()) {
      found.put(
          NodeRules.knowsOnly(server),
          List.of(part("core", "format"), "node.daemon.There", part("dlm", "callback")));
    }
    found.put("the node leaves ZooKeeper to dlm.zookeeper", List.of("node.daemon.KnowsZooKeeper"));
    found.put(
        "the node needs nothing that only commands need", List.of("node.daemon.KnowsPicocli"));

    found.put("the node logs by System.Logger alone", List.of("node.daemon.LogsOtherwise"));
    found.put("the node uses no command", List.of("node.daemon.KnowsCommands"));
    found.put(
        "the node does not use the door that leads to it", List.of("node.daemon.KnowsTheDoor"));
    found.put("packages of node do not use each other in a circle", List.of("Slice daemon"));
    found.put("time in node comes from Env", List.of("node.daemon.OwnClock.time()"));
    found.put("timeouts in the simulated node come from Env", List.of("node.cluster.OwnTimeout"));
    found.put("chance in node comes from Env", List.of("node.daemon.OwnClock.chance()"));
    for (String server : NodeRules.SERVERS.keySet()) {
      found.put("time in " + server + " comes from Env", List.of(server + ".OwnClock.time()"));
      found.put("chance in " + server + " comes from Env", List.of(server + ".OwnClock.chance()"));
    }
    found.put("cli leaves ZooKeeper to dlm.zookeeper", List.of("cli.command.KnowsZooKeeper"));
    found.put("cli logs by System.Logger alone", List.of("cli.command.LogsOtherwise"));
    found.put(
        "the output and the trial commands use no other command", List.of("cli.demo.UsesCommand"));
    found.put("packages of cli do not use each other in a circle", List.of("Slice command"));
    found.put("time in cli comes from Env", List.of("cli.command.OwnClock.time()"));
    found.put("chance in cli comes from Env", List.of("cli.command.OwnClock.chance()"));
    found.put("time in attach comes from Env", List.of("attach.OwnClock.time()"));
    found.put("chance in attach comes from Env", List.of("attach.OwnClock.chance()"));
    return found;
  }

  private static void expectTrespasses(Map<String, List<String>> found, String module) {
    found.put(
        "each package of " + module + " uses only what is listed for it",
        List.of(
            "Trespasser.module>",
            "Trespasser.sibling>",
            "Trespasser.library>",
            module + ".stray.Unlisted is in no listed package"));
  }

  private static void expectOwnClock(Map<String, List<String>> found, String module) {
    String sinner = module + ".OwnClock.";
    found.put("time in " + module + " comes from Env", List.of(sinner + "time()"));
    found.put("no thread of " + module + " is parked for a time", List.of(sinner + "park()"));
    found.put("chance in " + module + " comes from Env", List.of(sinner + "chance()"));
    found.put("threads in " + module + " come from Env", List.of(sinner + "thread()"));
  }

  private static String part(String module, String layer) {
    String name = Character.toUpperCase(layer.charAt(0)) + layer.substring(1) + "Part";
    return ROOT + "." + module + "." + layer + "." + name;
  }

  private static String arrayPart(String layer) {
    return switch (layer) {
      case ArrayRules.CONTRACT -> ROOT + ".core.array.ArrayEvent";
      case ArrayRules.FACADE -> part("core", "array");
      default -> part("core.array.internal", layer);
    };
  }

  private static List<String> methodsOf(String fixtureClass) {
    return FIXTURE.get(ROOT + ".core.array." + fixtureClass).getMethods().stream()
        .filter(method -> !method.getName().startsWith("lambda$"))
        .map(method -> "<" + method.getFullName() + ">")
        .toList();
  }

  @Test
  void everyRuleHasAViolatingFixture() {
    assertThat(rules())
        .extracting(Rule::name)
        .containsExactlyElementsOf(expectedViolations().keySet());
    assertThat(expectedViolations().values()).noneMatch(List::isEmpty);
  }

  @Tag("slow")
  @ParameterizedTest
  @MethodSource("rules")
  void aRuleFindsEveryViolation(Rule rule) {
    String report =
        String.join("\n", rule.rule().evaluate(FIXTURE).getFailureReport().getDetails());

    assertThat(report).contains(expectedViolations().get(rule.name()));
  }

  @Tag("slow")
  @ParameterizedTest
  @MethodSource("rules")
  void aRuleAcceptsCompliantClasses(Rule rule) {
    var details = rule.rule().evaluate(FIXTURE).getFailureReport().getDetails();

    assertThat(details)
        .noneMatch(line -> line.contains("core.block.Virtues"))
        .noneMatch(line -> line.contains(".Content"))
        .noneMatch(line -> line.contains("cluster.Patient"))
        .noneMatch(line -> line.contains("zookeeper.ZookeeperPart.watcher"));
  }

  @Tag("slow")
  @ParameterizedTest
  @MethodSource("rules")
  void aRuleAcceptsPackagesThatAreStillEmpty(Rule rule) {
    var nothing = new ClassFileImporter().importClasses(List.of());

    assertThatCode(() -> rule.check(nothing)).doesNotThrowAnyException();
  }
}
