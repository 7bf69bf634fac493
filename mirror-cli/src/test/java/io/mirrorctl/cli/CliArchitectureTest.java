package io.mirrorctl.cli;

import static java.util.stream.Collectors.groupingBy;
import static org.assertj.core.api.Assertions.assertThat;

import com.tngtech.archunit.core.domain.JavaClass;
import com.tngtech.archunit.core.domain.JavaClasses;
import io.mirrorctl.architecture.CliRules;
import io.mirrorctl.architecture.Rule;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.nbd.server.NbdServer;
import io.mirrorctl.node.MirrorNode;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

class CliArchitectureTest {
  private static final JavaClasses MODULE = Rule.moduleOf(Main.class);

  static List<Rule> rules() {
    return CliRules.under("io.mirrorctl");
  }

  @ParameterizedTest
  @MethodSource("rules")
  void theModuleKeepsItsArrows(Rule rule) {
    rule.check(MODULE);
  }

  /**
   * A name means one thing in the whole product; the deprecated names of the first release stay.
   */
  @Test
  void noTwoClassesShareASimpleName() {
    var byName =
        Rule.moduleOf(
                BlockDevice.class, LockMode.class, NbdServer.class, MirrorNode.class, Main.class)
            .stream()
            .filter(JavaClass::isTopLevelClass)
            .filter(type -> !type.isAnnotatedWith(Deprecated.class))
            .filter(type -> !type.getSimpleName().equals("package-info"))
            .collect(groupingBy(JavaClass::getSimpleName));

    assertThat(byName).hasSizeGreaterThan(500);
    assertThat(byName.values()).allSatisfy(types -> assertThat(types).hasSize(1));
  }
}
