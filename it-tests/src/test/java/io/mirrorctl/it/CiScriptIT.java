package io.mirrorctl.it;

import static io.mirrorctl.it.ScriptCheckout.reports;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.block.HostPrerequisites;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

/** Runs {@code .ci/run} in a checkout whose checks are scripts that record their own calls. */
class CiScriptIT {
  private static final List<String> QUICK_CHECKS =
      List.of(
          "programs/shellcheck",
          ".ci/tiers",
          "packaging/prometheus/check",
          "mirror-cli/bin/mirrorctl",
          ".ci/planted",
          "packaging/build");
  private static final List<String> OTHER_CHECKS =
      List.of(".ci/lint", "programs/mvn", "packaging/try-cluster");

  private ScriptCheckout checkout;

  @BeforeEach
  void createCheckout(@TempDir Path directory) throws IOException {
    HostPrerequisites.requirePrograms("git", "pgrep");
    checkout = new ScriptCheckout(directory);
    for (List<String> checks : List.of(QUICK_CHECKS, OTHER_CHECKS)) {
      for (String check : checks) {
        checkout.stub(check, "");
      }
    }
    checkout.stub(".ci/setup", "");
    checkout.stub(".ci/docker", "exec \"$@\"");
    checkout.stub("programs/unshare", "shift; exec \"$@\"");
    mavenReports("<system-out><![CDATA[<error message=\"only printed\">]]></system-out>", "");
    checkout.copy(".ci/run", ".ci/limit", ".ci/reports", "README.md");
  }

  @Test
  void aFullRunStartsWithTheQuickChecksAndListsTheMostExpensiveClasses() throws IOException {
    Tool.Output run = ci().run();

    assertThat(calls()).startsWith(".ci/setup");
    // Lint and shellcheck run in the background, so their positions vary.
    List<String> background = List.of(".ci/lint", "programs/shellcheck");
    assertThat(calls().stream().filter(call -> !background.contains(call)).skip(1).limit(5))
        .isEqualTo(QUICK_CHECKS.subList(1, 6));
    assertThat(calls()).containsSubsequence("programs/shellcheck", "packaging/build");
    assertThat(calls()).containsAll(OTHER_CHECKS).containsOnlyOnce("packaging/build");
    assertThat(summary(run)).containsSubsequence("120.0 s", "SlowTest", "9.0 s", "QuickTest");
  }

  @Test
  void theCpuTimeOfAStageIncludesItsChildrenButNotItsWaiting() throws IOException {
    // The kernel kills the loop when it has used one second.
    checkout.stub(".ci/tiers", "(ulimit -t 1; while :; do :; done); true");
    checkout.stub(".ci/lint", "sleep 1");

    assertThat(summary(ci("tiers", "lint").run()))
        .containsPattern("tiers +\\d+ s elapsed +[1-9] s CPU")
        .containsPattern("lint +[1-9]\\d* s elapsed +0 s CPU");
  }

  @ParameterizedTest
  @CsvSource({
    "programs/shellcheck, scripts",
    ".ci/tiers, tiers",
    "packaging/prometheus/check, alerts",
    "mirror-cli/bin/mirrorctl, demo",
    ".ci/planted, planted",
    "packaging/build, build"
  })
  void aFailedQuickStageEndsTheRunBeforeTheTests(String check, String stage) throws IOException {
    checkout.stub(check, "exit 3");

    assertThat(failedStages(ci())).containsExactly(stage);
    assertThat(calls())
        .containsAll(QUICK_CHECKS)
        .doesNotContain("programs/mvn", "packaging/try-cluster");
  }

  @ParameterizedTest
  @CsvSource({
    ".ci/lint, exit 3, lint",
    ".ci/planted, test $1 = check, slow",
    "packaging/try-cluster, exit 3, package"
  })
  void aLaterFailedStageFailsTheRunWithoutStoppingIt(String check, String body, String stage)
      throws IOException {
    checkout.stub(check, body);

    assertThat(failedStages(ci())).containsExactly(stage);
    assertThat(calls()).containsAll(QUICK_CHECKS).containsAll(OTHER_CHECKS);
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
    checkout.stub("programs/mvn", maven);

    assertThat(failedStages(ci())).containsExactly("tests", "slow");
  }

  @Test
  void aBuildThatFailsAfterPassedTestsFailsTheRun() throws IOException {
    appendToMaven("exit 1");

    assertThat(failedStages(ci())).containsExactly("tests", "slow");
  }

  @ParameterizedTest
  @ValueSource(strings = {"-Dtest=*IT", "-pl mirror-node", "-pl mirror-new"})
  void everyBuildOfTheSlowTestsCanFailTheStage(String option) throws IOException {
    checkout.write("mirror-new/pom.xml", "");
    appendToMaven("case \"$*\" in *'%s'*) exit 1 ;; esac".formatted(option));

    assertThat(failedStages(ci("slow"))).containsExactly("slow");
    assertThat(checkout.calls())
        .filteredOn(call -> call.startsWith("programs/mvn ") && call.contains(option))
        .hasSize(1);
  }

  @Test
  void theSimulationsRunOnceBesideTheQuickTestsAndReportWithTheSlowOnes() throws IOException {
    appendToMaven(
        """
        case "$*" in
          *' verify') touch "$OUTSIDE/quick"; until test -e "$OUTSIDE/begun"; do sleep 0.1; done ;;
          *surefire:test*'-pl mirror-simulation'*)
            touch "$OUTSIDE/begun"
            until test -e "$OUTSIDE/quick"; do sleep 0.1; done
            sleep 2 # A stage that does not wait would read the reports now.
            %s ;;
        esac\
        """
            .formatted(reports("mirror-simulation", "LateTest", 1, "<failure message=\"lost\"/>")));

    assertThat(summary(ci().runUnchecked()))
        .containsSubsequence("FAILED: slow", "mirror-simulation LateTest#one: lost")
        .doesNotContain("FAILED: tests");
    assertThat(checkout.calls())
        .filteredOn(call -> call.contains("surefire:test@default-test -pl mirror-simulation"))
        .hasSize(1);
  }

  @Test
  void theModulesAreTestedAfterTheBuildAndDuringTheIntegrationTests() throws IOException {
    appendToMaven(
        """
        case "$*" in
          *surefire:test*) test -e built; status=$?; touch tested; exit $status ;;
        esac
        sleep 1 # A second build that does not wait would start now.
        touch built
        mkdir -p it-tests/target/surefire-reports
        until test -e tested; do sleep 0.1; done\
        """);

    assertThat(ci("slow").runUnchecked().status()).isZero();
  }

  @Test
  void theSummaryExplainsAFailureWithoutAFailedTest() throws IOException {
    checkout.stub(".ci/planted", "echo unrecorded-bug; exit 1");
    appendToMaven("exit 37");

    assertThat(summary(ci("slow").runUnchecked())).contains("unrecorded-bug", "37");
  }

  @Test
  void theSummaryShowsWhyAStageHasFailedInTheBackground() throws IOException {
    checkout.stub("packaging/try-cluster", "echo no-host-has-booted; exit 1");

    assertThat(summary(ci().runUnchecked())).contains("no-host-has-booted");
  }

  @Test
  void theReadmeMustGiveBothCommands() throws IOException {
    checkout.write("README.md", "mirrorctl demo\n");

    assertThat(failedStages(ci("demo", "tests"))).containsExactly("demo", "tests");
  }

  @Test
  void theTestsOfTheReadmeRunWithoutAnySelection() throws IOException {
    ci("tests").run();

    assertThat(mavenCall()).endsWith(" verify").doesNotContain("-Dtest", "-P");
  }

  @Test
  void theContentsOfTheCommitChooseTheRepetitions() throws IOException {
    checkout.write(".gitignore", "target\n");
    String first = slowTestsOfANewCommit();
    String sameContents = slowTestsOfANewCommit();
    checkout.write("new", "");

    assertThat(slowTestsOfANewCommit()).isNotEqualTo(first);
    assertThat(first).contains("-Pslow", "-Dtest.repetitions=1/30").isEqualTo(sameContents);
  }

  @Test
  void theSummaryListsTheRepetitionsThatDidNotRun() throws IOException {
    mavenReports("<skipped message=\"left to .ci/long\"/>", "<skipped message=\"needs root\"/>");

    assertThat(summary(ci("slow").run()))
        .contains("first QuickTest#one (1)")
        .doesNotContain("SlowTest#one");
  }

  @Test
  void aNamedStageRunsAlone() throws IOException {
    ci("lint").run();

    assertThat(calls()).containsExactly(".ci/setup", ".ci/lint");
  }

  @Test
  void anUnknownStageIsAUsageError() throws IOException {
    assertThat(ci("lnt").runUnchecked().status()).isEqualTo(2);
    assertThat(calls()).isEmpty();
  }

  private Tool ci(String... stages) {
    return checkout.shell("exec .ci/run " + String.join(" ", stages));
  }

  private String slowTestsOfANewCommit() throws IOException {
    String _ = checkout.commit();
    checkout.forgetCalls();
    ci("slow").run();
    return mavenCall();
  }

  private String mavenCall() throws IOException {
    return checkout.calls().stream()
        .filter(call -> call.startsWith("programs/mvn "))
        .findFirst()
        .orElseThrow();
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

  /** Returns the stubs that were called, without their arguments. */
  private List<String> calls() throws IOException {
    return checkout.calls().stream().map(call -> call.replaceFirst(" .*", "")).toList();
  }

  /** Lets Maven write the reports of two modules, with these elements inside their test cases. */
  private void mavenReports(String first, String second) throws IOException {
    checkout.stub(
        "programs/mvn",
        reports("first", "QuickTest", 9, first) + reports("second", "SlowTest", 120, second));
  }

  private void appendToMaven(String command) throws IOException {
    Path maven = checkout.file("programs/mvn");
    Files.writeString(maven, Files.readString(maven) + command + "\n");
  }
}
