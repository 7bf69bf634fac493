package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;

import java.io.IOException;
import java.nio.file.Path;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** Checks that {@code .ci/tiers} finds each way in which a test or a trial can miss all tiers. */
class CiTiersIT {
  private static final String PIECES =
      """
      repetitions  repetitions  2
      crash        nightly      1  CrashTest#known
      cluster-two  trial        1  packaging/try-cluster PACKAGE two-hosts
      """;

  private ScriptCheckout checkout;

  @BeforeEach
  void createCheckout(@TempDir Path directory) throws IOException {
    checkout = new ScriptCheckout(directory);
    checkout.copy(".ci/tiers", ".ci/piece");
    checkout.write(".ci/pieces", PIECES);
    checkout.write(".ci/run", "  packaging/try-cluster x.deb one-host\n# packaging/try-new\n");
    checkout.write(".ci/zookeeper", "");
    checkout.write(".ci/release-set", "crash 300 Crashes\n");
    checkout.stub(
        "packaging/try-cluster", "case $scenario in\n  one-host | two-hosts) true ;;\nesac");
    writeTest("mirror-core", "CrashTest", "@Tag(\"nightly\"); @Test; void known() {}");
  }

  @Test
  void theRealCheckoutAndTheModelOfThisTestPass() {
    assertThat(Tool.of("../.ci/tiers").run().err()).isEmpty();
    assertThat(checkout.shell(".ci/tiers").run().err()).isEmpty();
  }

  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      textBlock =
          """
          mirror-core | NewTest | @Tag("nightly"); @Test; void one() {} | NewTest#one
          mirror-core | NewTest | @Tag("weekly"); @Test; void one() {} | weekly
          mirror-core | NewTest | @Disabled; @Test; void one() {} | NewTest
          mirror-core | NewIT   | @Test; void one() {} | NewIT
          it-tests    | NewTest | @Test; void one() {} | NewTest
          mirror-core | NewTest | @Test; void one() { Seeds.%s(9) } | NewTest
          mirror-core | NewTest | @EnabledIfSystemProperty(named = "on") | on:
          """)
  void aTestOutsideAllTiersIsFound(String module, String name, String lines, String finding)
      throws IOException {
    // The placeholder keeps the check from mistaking this class for a seeded one.
    writeTest(module, name, lines.replace("%s", "of"));

    assertFinds(finding);
  }

  @Test
  void aPieceCoversOnlyTheMethodThatItNames() throws IOException {
    String nightly = "@Tag(\"nightly\"); @Test; void ";
    writeTest("mirror-core", "CrashTest", nightly + "known() {}; " + nightly + "other() {}");

    assertFinds("CrashTest#other");
  }

  @ParameterizedTest
  @CsvSource({
    "packaging/try-new, packaging/try-new",
    "packaging/scenarios/fire.sh, fire",
    "it-tests/src/iscsi/new, it-tests/src/iscsi/new"
  })
  void aTrialOutsideAllTiersIsFound(String script, String finding) throws IOException {
    checkout.stub(script, "");

    assertFinds(finding);
  }

  @ParameterizedTest
  @CsvSource({
    "new nightly 1 CrashTest#gone, CrashTest#gone",
    "new seeds 1 GoneTest, GoneTest",
    "new trial 1 packaging/gone, packaging/gone",
    "new trial 1 packaging/try-cluster PACKAGE gone, gone",
    "new weekly 1, weekly",
    "new nightly CrashTest, new",
    "crash nightly 1 CrashTest, crash"
  })
  void aWrongPieceIsFound(String row, String finding) throws IOException {
    checkout.write(".ci/pieces", PIECES + row + "\n");

    assertFinds(finding);
  }

  @ParameterizedTest
  @CsvSource({"gone 5, gone", "crash soon, minutes", "crash 301, five hours"})
  void aWrongReleaseSetIsFound(String row, String finding) throws IOException {
    checkout.write(".ci/release-set", row + "\n");

    assertFinds(finding);
  }

  private void assertFinds(String finding) {
    Tool.Output run = checkout.shell(".ci/tiers").runUnchecked();

    assertThat(run.status()).isOne();
    assertThat(run.err()).contains(finding).hasLineCount(1);
  }

  /** Writes a test class whose lines are separated by semicolons. */
  private void writeTest(String module, String name, String lines) throws IOException {
    checkout.write(
        "%s/src/test/java/%s.java".formatted(module, name),
        "class %s {\n  %s\n}\n".formatted(name, lines.replace("; ", "\n  ")));
  }
}
