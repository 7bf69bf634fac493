package io.mirrorctl.node;

import com.tngtech.archunit.core.domain.JavaClasses;
import io.mirrorctl.architecture.NodeRules;
import io.mirrorctl.architecture.Rule;
import io.mirrorctl.nbd.server.NbdServer;
import java.util.List;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

class NodeArchitectureTest {
  private static final JavaClasses MODULE = Rule.moduleOf(MirrorNode.class, NbdServer.class);

  static List<Rule> rules() {
    return NodeRules.under("io.mirrorctl");
  }

  @ParameterizedTest
  @MethodSource("rules")
  void theModuleFollowsItsDependencyRules(Rule rule) {
    rule.check(MODULE);
  }
}
