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
import org.junit.jupiter.params.provider.ValueSource;

/** Runs {@code .ci/long} in a checkout whose pieces are scripts that record their own calls. */
class CiLongIT {
  private static final int FAILED = 1;
  private static final int USAGE = 2;
  private static final int UNFINISHED = 3;

  @TempDir Path directory;
  private ScriptCheckout checkout;
  private String commit;

  @BeforeEach
  void createCheckout() throws IOException {
    HostPrerequisites.requirePrograms("git", "flock");
    checkout = new ScriptCheckout(directory);
    checkout.copy(".ci/long", ".ci/piece", ".ci/limit", ".ci/reports");
    checkout.stub(".ci/setup", "");
    checkout.stub(".ci/docker", "exec \"$@\"");
    checkout.stub("programs/sudo", "shift 2; exec \"$@\"");
    checkout.stub("programs/mvn", reports("module", "SomeTest", 1, ""));
    checkout.stub("try", "test ! -e \"$OUTSIDE/$1\" || . \"$OUTSIDE/$1\"");
    commitPieces(
        """
        host-a  command  1  ./try a
        host-b  command  1  ./try b
        other   command  1  ./try c
        """);
  }

  @Test
  void aFailureDoesNotStopTheRunAndIsNotRetried() throws IOException {
    onTry("b", "exit 7");

    assertThat(tried("", FAILED)).containsExactly("a", "b", "c");
    onTry("b", "");
    assertThat(tried("", FAILED)).isEmpty();
    assertThat(tried("--again host-b", 0)).containsExactly("b");
  }

  @Test
  void anInterruptedPieceRecordsNothingAndTheRunResumesWithIt() throws IOException {
    onTry("b", "touch \"$OUTSIDE/started\"; sleep 900");

    Tool.Output interrupted =
        checkout
            .shell(
                """
                .ci/long &
                until test -e "$OUTSIDE/started"; do sleep 0.05; done
                .ci/long; echo "second: $?"
                kill $!; wait $!\
                """)
            .runUnchecked();
    onTry("b", "");

    assertThat(interrupted.status()).isEqualTo(130);
    assertThat(interrupted.out()).as("a concurrent run").contains("second: " + USAGE);
    assertThat(tried("", 0)).containsExactly("b", "c");
  }

  @Test
  void aNewCommitStartsWithFailedPiecesAndThenThoseThatNeverRan() throws IOException {
    onTry("c", "exit 1");
    assertThat(tried("host-a other", FAILED)).containsExactly("a", "c");
    onTry("c", "");
    commit = checkout.commit();

    assertThat(tried("", 0)).containsExactly("c", "b", "a");
  }

  @Test
  void noPieceStartsAfterTheGivenMinutes() throws IOException {
    assertThat(tried("--minutes 0", UNFINISHED)).isEmpty();
    assertThat(tried("--minutes 900", 0)).hasSize(3);
  }

  @Test
  void theListShowsTheCommitOnWhichEachPieceLastPassed() throws IOException {
    assertThat(tried("host", 0)).containsExactly("a", "b");
    String first = commit.substring(0, 9);
    onTry("b", "exit 1");
    String second = checkout.commit().substring(0, 9);
    assertThat(tried("host", FAILED)).hasSize(2);

    assertThat(checkout.shell(".ci/long --list").run().out())
        .containsPattern("host-a +%s +passed on %s".formatted(second, second))
        .containsPattern("host-b +%s +failed on %s".formatted(first, second))
        .containsPattern("other +never");
  }

  @Test
  void uncommittedChangesAreNotTested() throws IOException {
    checkout.stub("try", "exit 1");

    assertThat(tried("other", 0)).containsExactly("c");
    assertThat(checkout.shell(".ci/piece other").runUnchecked().status()).isEqualTo(FAILED);
  }

  @Test
  void aPieceThatExceedsThirtyMinutesFails() throws IOException {
    checkout.stub(".ci/limit", "test \"$3\" = --prepare || exit 124");

    assertThat(tried("other", FAILED)).isEmpty();
    assertThat(checkout.calls()).last().asString().matches("\\.ci/limit 30m .* other");
  }

  @ParameterizedTest
  @ValueSource(strings = {"hos", "host-a nothing", "--minutes", "--minutes 1h", "--all"})
  void badArgumentsRunNothing(String arguments) throws IOException {
    assertThat(tried(arguments, USAGE)).isEmpty();
  }

  @Test
  void eachShardOfATestClassRunsOnce() throws IOException {
    commitPieces(
        """
        crash  nightly  2  CrashTest#many
               -Drounds=5 OtherTest
        rest   nightly  1  LongCrashTest
        """);

    assertThat(mavenCalls("CrashTest", 0))
        .allMatch(call -> call.contains("-Dtest.groups=nightly "))
        .allMatch(call -> call.contains("-Drounds=5 -Dtest=CrashTest#many,OtherTest "))
        .satisfiesExactly(
            call -> assertThat(call).contains("-Dtest.shard=1/2"),
            call -> assertThat(call).contains("-Dtest.shard=2/2"));
  }

  @Test
  void newSeedsChangeWithTheCommitUnlessTheyHaveFailed() throws IOException {
    commitPieces("seeds-x seeds 1 SomeTest");
    String failing = firstSeedOption();
    checkout.stub("programs/mvn", reports("module", "SomeTest", 1, "<failure message=\"lost\"/>"));
    assertThat(mavenCalls("new-seeds", FAILED)).singleElement().asString().endsWith(failing);

    checkout.stub("programs/mvn", reports("module", "SomeTest", 1, ""));
    commit = checkout.commit();
    assertThat(mavenCalls("new-seeds", 0)).singleElement().asString().endsWith(failing);

    commit = checkout.commit();
    assertThat(mavenCalls("new-seeds", 0)).singleElement().asString().endsWith(firstSeedOption());
    assertThat(mavenCalls("seeds", 0)).singleElement().asString().doesNotContain("firstSeed");
  }

  @ParameterizedTest
  @ValueSource(strings = {"seeds-x", "new-seeds-x", "long", "again"})
  void aBuildThatFailsAfterPassedTestsFailsItsPiece(String piece) throws IOException {
    checkout.stub("programs/mvn", reports("module", "SomeTest", 1, "") + "exit 1");
    commitPieces("seeds-x seeds 1 SomeTest\nlong nightly 1 SomeTest\nagain repetitions 1");

    assertThat(mavenCalls(piece, FAILED)).hasSize(1);
  }

  @Test
  void aPieceThatRunsNoTestFailsDespiteOldReports() throws IOException {
    commitPieces("first nightly 1 SomeTest\nsecond nightly 1 GoneTest");
    assertThat(mavenCalls("first", 0)).hasSize(1);
    checkout.stub("programs/mvn", "");

    assertThat(mavenCalls("second", FAILED)).hasSize(1);
  }

  @Test
  void thePackagesAreBuiltOnceForEachCommit() throws IOException {
    checkout.stub("packaging/build-identity", "git rev-parse HEAD");
    checkout.stub(
        "packaging/build",
        "mkdir -p \"$2\"; touch \"$2/mirrorctl_1.deb\"; tar -czf \"$2/mirrorctl-1.tar.gz\" .ci");
    commitPieces("one trial 1 ./try a PACKAGE\ntwo trial 1 ./try b PACKAGE");

    assertThat(tried("", 0)).hasSize(2).allMatch(call -> call.endsWith("/mirrorctl_1.deb"));
    assertThat(checkout.calls()).filteredOn(call -> call.startsWith("packaging/build ")).hasSize(1);
  }

  private String firstSeedOption() {
    return "-Dtest.firstSeed=" + Long.parseLong(commit.substring(0, 7), 16);
  }

  private void commitPieces(String table) throws IOException {
    checkout.write(".ci/pieces", table + "\n");
    commit = checkout.commit();
  }

  /** Sets the commands that the stub runs for this argument. */
  private void onTry(String argument, String commands) throws IOException {
    Files.writeString(directory.resolve(argument), commands + "\n");
  }

  private List<String> tried(String arguments, int status) throws IOException {
    return callsOf("try ", arguments, status);
  }

  private List<String> mavenCalls(String arguments, int status) throws IOException {
    return callsOf("programs/mvn ", arguments, status);
  }

  /** Runs the script, checks its exit status, and returns the arguments that a stub received. */
  private List<String> callsOf(String stub, String arguments, int status) throws IOException {
    checkout.forgetCalls();
    Tool.Output run = checkout.shell(".ci/long " + arguments).runUnchecked();
    assertThat(run.status()).as("%s", run).isEqualTo(status);
    return checkout.calls().stream()
        .filter(call -> call.startsWith(stub))
        .map(call -> call.substring(stub.length()))
        .toList();
  }
}
