package io.mirrorctl.cluster;

import com.tngtech.archunit.core.domain.JavaClasses;
import io.mirrorctl.architecture.ClusterRules;
import io.mirrorctl.architecture.Rule;
import java.util.List;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

class ClusterArchitectureTest {
  private static final JavaClasses MODULE = Rule.moduleOf(ClusterNode.class);

  static List<Rule> rules() {
    return ClusterRules.under("io.mirrorctl");
  }

  @ParameterizedTest
  @MethodSource("rules")
  void theModuleFollowsItsDependencyRules(Rule rule) {
    rule.check(MODULE);
  }
}
