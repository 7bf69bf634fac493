package io.mirrorctl.volume;

import com.tngtech.archunit.core.domain.JavaClasses;
import io.mirrorctl.architecture.Rule;
import io.mirrorctl.architecture.VolumeRules;
import java.util.List;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

class VolumeArchitectureTest {
  private static final JavaClasses MODULE = Rule.moduleOf(Volumes.class);

  static List<Rule> rules() {
    return VolumeRules.under("io.mirrorctl");
  }

  @ParameterizedTest
  @MethodSource("rules")
  void theModuleFollowsItsDependencyRules(Rule rule) {
    rule.check(MODULE);
  }
}
