package io.mirrorctl.it;

import static java.nio.file.StandardCopyOption.COPY_ATTRIBUTES;
import static org.assertj.core.api.Assertions.assertThat;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.List;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** Runs {@code .ci/run} in a checkout whose checks are scripts that record their own calls. */
class CiScriptIT {
  private static final List<String> CHECKS =
      List.of(
          "programs/shellcheck",
          "packaging/prometheus/check",
          "mirror-cli/bin/mirrorctl",
          ".ci/lint",
          "programs/mvn",
          ".ci/planted",
          "packaging/build",
          "packaging/try",
          "packaging/try-cluster");

  @TempDir Path checkout;

  @BeforeEach
  void createCheckout() throws IOException {
    for (String check : CHECKS) {
      script(check, "");
    }
    script(".ci/setup", "");
    script(".ci/docker", "exec \"$@\"");
    script("programs/unshare", "shift; exec \"$@\"");
    mavenReports("<system-out><![CDATA[<error message=\"only printed\">]]></system-out>", "");
    for (String file : List.of(".ci/run", ".ci/reports", "README.md")) {
      Files.copy(Path.of("..", file), checkout.resolve(file), COPY_ATTRIBUTES);
    }
  }

  @Test
  void aFullRunStartsWithTheQuickChecksAndListsTheSlowestClasses() throws IOException {
    Tool.Output run = ci().run();

    assertThat(calls().subList(1, 3)).isEqualTo(CHECKS.subList(0, 2));
    // Lint runs in the background, so it may start before or after the demo.
    assertThat(calls().stream().filter(call -> !call.equals(".ci/lint")))
        .startsWith(".ci/setup", CHECKS.get(0), CHECKS.get(1), CHECKS.get(2));
    assertThat(calls()).containsAll(CHECKS);
    assertThat(summary(run)).containsSubsequence("120 s", "SlowTest", "9 s", "QuickTest");
  }

  @ParameterizedTest
  @CsvSource({
    "programs/shellcheck, scripts",
    "packaging/prometheus/check, alerts",
    "mirror-cli/bin/mirrorctl, demo",
    ".ci/lint, lint",
    ".ci/planted, tests",
    "packaging/try-cluster, package"
  })
  void aFailedStageFailsTheRunWithoutStoppingIt(String check, String stage) throws IOException {
    script(check, "exit 3");

    assertThat(failedStages(ci())).containsExactly(stage);
    assertThat(calls()).containsAll(CHECKS);
  }

  @Test
  void theFailedTestsOfAllModulesAreListedAlthoughMavenSucceeds() throws IOException {
    mavenReports("<failure message=\"1 &lt; 2\"/>", "<error type=\"java.io.IOException\"/>");

    Tool.Output run = ci().runUnchecked();

    assertThat(run.status()).isOne();
    assertThat(summary(run)).contains("first QuickTest#one: 1 < 2", "second SlowTest#one");
  }

  @ParameterizedTest
  @CsvSource({"exit 0", "exit 1"})
  void aBuildThatRunsNoTestFailsDespiteOldReports(String maven) throws IOException {
    ci("tests").run();
    script("programs/mvn", maven);

    assertThat(failedStages(ci())).containsExactly("tests");
  }

  @Test
  void aBuildThatFailsAfterPassedTestsFailsTheRun() throws IOException {
    Path maven = checkout.resolve("programs/mvn");
    Files.writeString(maven, Files.readString(maven) + "exit 1\n");

    assertThat(failedStages(ci())).containsExactly("tests");
  }

  @Test
  void theSummaryExplainsAFailureWithoutAFailedTest() throws IOException {
    script(".ci/planted", "echo unrecorded-bug; exit 1");
    Path maven = checkout.resolve("programs/mvn");
    Files.writeString(maven, Files.readString(maven) + "exit 37\n");

    assertThat(summary(ci("tests").runUnchecked())).contains("unrecorded-bug", "37");
  }

  @Test
  void theReadmeMustGiveBothCommands() throws IOException {
    Files.writeString(checkout.resolve("README.md"), "mirrorctl demo\n");

    assertThat(failedStages(ci())).containsExactly("demo", "tests");
  }

  @Test
  void aNamedStageRunsAlone() throws IOException {
    ci("lint").run();

    assertThat(calls()).containsExactly(".ci/setup", ".ci/lint");
  }

  @Test
  void anUnknownStageIsAUsageError() {
    assertThat(ci("lnt").runUnchecked().status()).isEqualTo(2);
    assertThat(checkout.resolve("calls")).doesNotExist();
  }

  private Tool ci(String... stages) {
    return Tool.of("bash", "-c", "exec .ci/run " + String.join(" ", stages))
        .directory(checkout)
        .environment("XDG_CACHE_HOME", checkout.resolve("cache"))
        .environment("PATH", checkout.resolve("programs") + ":" + System.getenv("PATH"));
  }

  private static String summary(Tool.Output run) {
    return run.out().substring(run.out().indexOf("=== summary"));
  }

  private static List<String> failedStages(Tool ci) {
    Tool.Output run = ci.runUnchecked();
    assertThat(run.status()).as("%s", run).isOne();
    return summary(run)
        .lines()
        .filter(line -> line.contains(".ci/run "))
        .map(line -> line.substring(line.lastIndexOf(' ') + 1))
        .toList();
  }

  private List<String> calls() throws IOException {
    return Files.readAllLines(checkout.resolve("calls"));
  }

  /** Lets Maven write the reports of two modules, with these elements inside their test cases. */
  private void mavenReports(String first, String second) throws IOException {
    script(
        "programs/mvn",
        report("first", "QuickTest", 9, first) + report("second", "SlowTest", 120, second));
  }

  private static String report(String module, String test, int seconds, String result) {
    return """
    mkdir -p %1$s/target/surefire-reports
    echo '<testsuite name="%2$s" time="%3$d.25">
      <testcase name="one" classname="%2$s" time="1">%4$s</testcase>
    </testsuite>' >%1$s/target/surefire-reports/TEST-%2$s.xml
    """
        .formatted(module, test, seconds, result);
  }

  private void script(String name, String body) throws IOException {
    Path file = checkout.resolve(name);
    Files.createDirectories(file.getParent());
    Files.writeString(file, "#!/bin/sh\necho %s >>calls\n%s\n".formatted(name, body));
    Files.setPosixFilePermissions(file, PosixFilePermissions.fromString("rwxr-xr-x"));
  }
}
