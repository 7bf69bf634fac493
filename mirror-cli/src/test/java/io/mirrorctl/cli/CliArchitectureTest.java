package io.mirrorctl.cli;

import static java.util.stream.Collectors.groupingBy;
import static org.assertj.core.api.Assertions.assertThat;

import com.tngtech.archunit.core.domain.JavaClass;
import com.tngtech.archunit.core.domain.JavaClasses;
import io.mirrorctl.architecture.CliRules;
import io.mirrorctl.architecture.ClusterRules;
import io.mirrorctl.architecture.CoreRules;
import io.mirrorctl.architecture.DlmRules;
import io.mirrorctl.architecture.Rule;
import io.mirrorctl.attach.BlockDeviceAttachment;
import io.mirrorctl.cluster.ClusterNode;
import io.mirrorctl.cluster.simulation.WholeClusterSimulation;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.nbd.server.NbdServer;
import io.mirrorctl.node.MirrorNode;
import io.mirrorctl.volume.Volumes;
import java.util.List;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

class CliArchitectureTest {
  private static final JavaClasses MODULE = Rule.moduleOf(Main.class, BlockDeviceAttachment.class);
  private static final JavaClasses SIMULATORS = Rule.moduleOf(WholeClusterSimulation.class);

  static List<Rule> rules() {
    return CliRules.under("io.mirrorctl");
  }

  @ParameterizedTest
  @MethodSource("rules")
  void theModuleFollowsItsDependencyRules(Rule rule) {
    rule.check(MODULE);
  }

  static List<Rule> libraryRules() {
    return Stream.of(
            CoreRules.under("io.mirrorctl"),
            DlmRules.under("io.mirrorctl"),
            ClusterRules.under("io.mirrorctl"))
        .flatMap(List::stream)
        .toList();
  }

  @ParameterizedTest
  @MethodSource("libraryRules")
  void theSimulatorsFollowTheRulesOfTheLibraries(Rule rule) {
    rule.check(SIMULATORS);
  }

  @Test
  void theLibrariesContainNoSimulator() {
    assertThat(
            Rule.moduleOf(
                BlockDevice.class,
                LockMode.class,
                ClusterNode.class,
                Volumes.class,
                NbdServer.class,
                MirrorNode.class))
        .extracting(JavaClass::getPackageName)
        .isNotEmpty()
        .noneMatch(name -> name.contains(".simulation"));
  }

  @Test
  void noTwoClassesShareASimpleName() {
    var byName =
        Rule.moduleOf(
                BlockDevice.class,
                LockMode.class,
                ClusterNode.class,
                Volumes.class,
                NbdServer.class,
                MirrorNode.class,
                WholeClusterSimulation.class,
                BlockDeviceAttachment.class,
                Main.class)
            .stream()
            .filter(JavaClass::isTopLevelClass)
            .filter(type -> !type.getSimpleName().equals("package-info"))
            .collect(groupingBy(JavaClass::getSimpleName));

    assertThat(byName).hasSizeGreaterThan(500);
    assertThat(byName.values()).allSatisfy(types -> assertThat(types).hasSize(1));
  }
}
