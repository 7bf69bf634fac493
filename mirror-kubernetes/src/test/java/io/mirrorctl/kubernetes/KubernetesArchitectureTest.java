package io.mirrorctl.kubernetes;

import static org.assertj.core.api.Assertions.assertThat;

import com.tngtech.archunit.core.domain.JavaClasses;
import io.mirrorctl.architecture.KubernetesRules;
import io.mirrorctl.architecture.Rule;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

class KubernetesArchitectureTest {
  private static final JavaClasses MODULE = Rule.moduleOf(CsiServiceMain.class);

  static List<Rule> rules() {
    return KubernetesRules.under("io.mirrorctl");
  }

  @ParameterizedTest
  @MethodSource("rules")
  void theModuleFollowsItsDependencyRules(Rule rule) {
    rule.check(MODULE);
  }

  @Test
  void noOtherModuleDependsOnThisOneOrOnItsLibraries() throws IOException {
    try (Stream<Path> entries = Files.list(Path.of(".."))) {
      assertThat(
              entries
                  .filter(module -> module.getFileName().toString().startsWith("mirror-"))
                  .filter(module -> !module.endsWith("mirror-kubernetes")))
          .hasSizeGreaterThan(5)
          .allSatisfy(module ->
              assertThat(module.resolve("pom.xml"))
                  .content()
                  .doesNotContain("mirror-kubernetes", "io.grpc", "io.fabric8"));
    }
  }
}
