package io.mirrorctl.cli;

import static java.util.stream.Collectors.groupingBy;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.reflect.ClassPath;
import com.google.common.reflect.ClassPath.ClassInfo;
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
import java.io.IOException;
import java.net.URL;
import java.net.URLClassLoader;
import java.util.List;
import java.util.Set;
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
  void theLibrariesContainNoSimulator() throws IOException {
    assertThat(
            topLevelClassesBeside(
                BlockDevice.class,
                LockMode.class,
                ClusterNode.class,
                Volumes.class,
                NbdServer.class,
                MirrorNode.class))
        .extracting(ClassInfo::getPackageName)
        .isNotEmpty()
        .noneMatch(name -> name.contains(".simulation"));
  }

  @Test
  void noTwoClassesShareASimpleName() throws IOException {
    var byName =
        topLevelClassesBeside(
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
            .filter(type -> !type.getSimpleName().equals("package-info"))
            .collect(groupingBy(ClassInfo::getSimpleName));

    assertThat(byName).hasSizeGreaterThan(500);
    assertThat(byName.values()).allSatisfy(types -> assertThat(types).hasSize(1));
  }

  /** Lists the modules of these classes, which is many times faster than importing them. */
  private static Set<ClassInfo> topLevelClassesBeside(Class<?>... anyClasses) throws IOException {
    URL[] modules =
        Stream.of(anyClasses)
            .map(any -> any.getProtectionDomain().getCodeSource().getLocation())
            .toArray(URL[]::new);
    try (var loader = new URLClassLoader(modules, null)) {
      return ClassPath.from(loader).getTopLevelClassesRecursive("io.mirrorctl");
    }
  }
}
