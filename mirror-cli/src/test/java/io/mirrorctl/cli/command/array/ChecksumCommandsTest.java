package io.mirrorctl.cli.command.array;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.cli.command.Cli;
import io.mirrorctl.cli.command.CommandRig;
import io.mirrorctl.cli.command.Http;
import io.mirrorctl.cli.command.NodeRig;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.cli.output.ReportFormat;
import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.array.NewArray;
import io.mirrorctl.core.format.ChecksumArea;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.ScrubResult;
import io.mirrorctl.node.daemon.control.NodeClient;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;
import tools.jackson.databind.JsonNode;

/** Tests the checksum features through the commands that operators use. */
class ChecksumCommandsTest {
  private static final int BLOCK = 4096;

  @TempDir Path directory;
  private NodeRig rig;
  private Path a;
  private Path b;

  @BeforeEach
  void start() throws IOException, InterruptedException {
    rig = NodeRig.start(directory);
    a = rig.file("a", NodeRig.DISK_BYTES);
    b = rig.file("b", NodeRig.DISK_BYTES);
  }

  @AfterEach
  void stop() throws IOException {
    rig.close();
  }

  private static Cli.Run assertExitCode(int code, Cli.Run run) {
    assertThat(run.code()).as(run.out() + run.err()).isEqualTo(code);
    return run;
  }

  private Cli.Run succeed(Object... arguments) {
    return assertExitCode(0, rig.run(arguments));
  }

  private Cli.Run expectFailure(Object... arguments) {
    return assertExitCode(1, rig.run(arguments));
  }

  private void createWithChecksums() {
    assertExitCode(0, Cli.run("create", "m", a, b, "--checksums"));
    succeed("assemble", "m", a, b);
    succeed("wait", "m", "--for", "checksums");
  }

  private JsonNode detail() {
    return succeed("detail", "m", "--json").json();
  }

  private double metric(String sample) throws IOException, InterruptedException {
    return Http.value(Http.get(rig.node().httpAddress().orElseThrow(), "/metrics").body(), sample);
  }

  private static void corrupt(Path disk, int block, String text) throws IOException {
    long data = Cli.run("examine", disk, "--json").json().get("data_offset").asLong() * 512;
    NodeRig.overwrite(disk, data + (long) block * BLOCK, text);
  }

  @Test
  void aCheckNamesTheCorruptDiskAndRepairsItOnlyOnRequest() throws Exception {
    createWithChecksums();
    corrupt(a, 3, "rot");
    corrupt(b, 5, "rot");

    assertThat(expectFailure("check", "m").out())
        .contains(
            "1 KiB differ\n",
            "sectors 24..24 differ: %s / %s; wrong: %s\n".formatted(a, b, a),
            "sectors 40..40 differ: %s / %s; wrong: %s\n".formatted(a, b, b),
            "mirrorctl check m --mend");
    JsonNode found = expectFailure("check", "m", "--json").json();
    assertThat(found.at("/mismatches/0/wrong/0").asString()).isEqualTo(a.toString());
    assertThat(found.get("mendedBytes").asLong()).isZero();

    assertThat(succeed("check", "m", "--mend").out())
        .contains("1 KiB differed and were repaired", "mirrorctl replace m %s --with".formatted(a));

    assertThat(succeed("check", "m").out()).endsWith("no differences\n");
    assertThat(detail().at("/members/1/wrongBlocks").asLong()).isOne();
    assertThat(succeed("detail", "m").out())
        .contains("in-sync, 1 wrong block", "on, 100 % covered\n");
    assertThat(metric("mirrorctl_disk_wrong_blocks_total{array=\"m\",disk=\"%s\"}".formatted(a)))
        .isOne();
    assertThat(metric("mirrorctl_array_checksums_covered_bytes{array=\"m\"}"))
        .isEqualTo(detail().get("sizeBytes").asDouble());
  }

  @Test
  void aBlockWithoutACorrectCopyFailsEachCheckUntilItIsAccepted() throws Exception {
    createWithChecksums();
    corrupt(a, 1, "same");
    corrupt(b, 1, "same");
    corrupt(a, 4, "one");
    corrupt(b, 4, "other");
    corrupt(b, 7, "rot");

    assertThat(expectFailure("check", "m", "--mend").out())
        .contains(
            "1 KiB differed, of which 512 bytes were repaired; 8 KiB match their checksums on no disk",
            "sectors 8..15 do not match their checksum, and no disk has a different copy",
            "sectors 32..32 differ: %s / %s; none matches the checksum".formatted(a, b),
            "mirrorctl repair m --accept");
    assertThat(detail().at("/checksums/unresolvedBlocks").asLong()).isEqualTo(2);
    assertThat(metric("mirrorctl_array_unresolved_blocks_total{array=\"m\"}")).isEqualTo(2);
    assertThat(expectFailure("check", "m", "--json").json().get("checksumErrorBytes").asLong())
        .isEqualTo(2 * BLOCK);

    String refusal = assertExitCode(4, rig.run("repair", "m")).err();
    assertThat(refusal).contains("8 KiB remain damaged");
    assertExitCode(4, rig.run("repair", "m", "--from", a, "--force"));
    assertThat(succeed(advice(refusal, "repair .*")).out())
        .contains("8 KiB accepted", "may be wrong");

    succeed("check", "m");
  }

  @Test
  void aRepairFromTheWrongDiskIsRefusedUnlessForced() throws IOException {
    createWithChecksums();
    corrupt(a, 1, "rot");
    assertThat(succeed("repair", "m", "--from", b).err()).doesNotContain("failed their checksums");
    corrupt(a, 1, "rot");

    Path alias = Files.createSymbolicLink(directory.resolve("alias"), a);
    String refusal = assertExitCode(4, rig.run("repair", "m", "--from", alias)).err();
    assertThat(refusal)
        .containsSubsequence(
            a + " has blocks that fail their checksums", "mirrorctl repair m", "--force", "lost");
    assertThat(expectFailure("check", "m").out())
        .as("nothing was copied")
        .contains("wrong: " + a + "\n");
    succeed(advice(refusal, "repair \\S+"));
    succeed("check", "m");

    corrupt(a, 1, "rot");
    assertThat(succeed("repair", "m", "--from", a, "--force").err())
        .contains(a + " that failed their checksums");
    assertThat(assertExitCode(2, rig.run("repair", "m", "--force")).err())
        .contains("requires --from");
  }

  @Test
  void aTieIsLeftToTheOperatorAndAMajorityOnlyYieldsToForce() throws IOException {
    Path c = rig.file("c", NodeRig.DISK_BYTES);
    assertExitCode(0, Cli.run("create", "m", a, b, c, "--bitmap", "none", "--assume-clean"));
    succeed("assemble", "m", a, b, c);
    corrupt(a, 1, "one");
    corrupt(b, 1, "other");
    corrupt(a, 2, "outvoted");

    Cli.Run tie = assertExitCode(4, rig.run("repair", "m"));
    assertThat(tie.out()).contains("1 KiB differed, of which 512 bytes were made equal");
    JsonNode left = assertExitCode(4, rig.run("repair", "m", "--json")).json();
    assertThat(left.get("undecidedBytes").asLong()).isEqualTo(512);
    succeed(advice(tie.err().replace("DISK", b.toString()), "repair .*"));
    succeed("check", "m");

    corrupt(a, 2, "outvoted");
    assertThat(assertExitCode(4, rig.run("repair", "m", "--from", a)).err())
        .contains("contradicts " + a, "--force");
    expectFailure("check", "m");
    succeed("repair", "m", "--from", a, "--force");
    succeed("check", "m");
  }

  @Test
  void aSalvageNeedsForceWhileAMemberIsMissing() throws IOException {
    createWithChecksums();
    succeed("fail", "m", b);
    assertThat(succeed("repair", "m", "--accept").out()).contains("no sectors of m are listed");
    corrupt(a, 1, "rot");
    expectFailure("check", "m");

    assertThat(assertExitCode(4, rig.run("repair", "m", "--accept")).err())
        .contains("bring it back", "--force");
    succeed("repair", "m", "--accept", "--force");

    succeed("check", "m");
  }

  @Test
  void theCommandOfAnEarlierReleaseIsToldWhatARepairHasLeft() throws Exception {
    createWithChecksums();
    var node = new NodeClient(rig.socket());
    var request = new NodeRequest.Scrub("m", true, Optional.empty(), false);
    corrupt(a, 1, "rot");
    assertThat(node.call(request).mendedBytes()).isEqualTo(512);
    corrupt(a, 1, "same");
    corrupt(b, 1, "same");

    assertThatThrownBy(() -> node.call(request)).hasMessageContaining("4 KiB remain damaged");
  }

  /** Returns the words after {@code mirrorctl} of a command that a text recommends. */
  private static Object[] advice(String text, String command) {
    Matcher advice = Pattern.compile("mirrorctl (" + command + ")").matcher(text);
    assertThat(advice.find()).as(text).isTrue();
    return advice.group(1).split(" ");
  }

  @Test
  void theAdviceOfChecksWorksAsPrinted() throws IOException {
    createWithChecksums();
    corrupt(a, 1, "same");
    corrupt(b, 1, "same");
    corrupt(a, 3, "rot");

    String repairOutput =
        expectFailure(advice(expectFailure("check", "m").out(), "check .*")).out();
    assertThat(repairOutput).contains("512 bytes differed and were repaired");
    String left = expectFailure(advice(succeed("detail", "m").out(), "check .*(?= lists)")).out();
    succeed(advice(left, "repair .*"));
    succeed("check", "m");

    Path c = rig.file("c", NodeRig.DISK_BYTES);
    succeed(advice(repairOutput.replace("DISK", c.toString()), "replace .*"));
    succeed("wait", "m");
    assertThat(succeed("detail", "m").out()).containsPattern("in-sync .*" + c).contains("faulty");
  }

  /**
   * The report is synthetic, because a real check finds both kinds only while checksums are being
   * computed.
   */
  @Test
  void theAdviceForDifferencesWithoutChecksumsWorksAsPrinted() throws IOException {
    Path c = rig.file("c", NodeRig.DISK_BYTES);
    assertExitCode(0, Cli.run("create", "m", a, b, c, "--bitmap", "none", "--assume-clean"));
    succeed("assemble", "m", a, b, c);
    corrupt(b, 1, "rot");
    var plain = new ScrubResult.Range(8, 8, List.of(List.of("a"), List.of("b")), List.of());
    var found = new ScrubResult("check", true, 1 << 20, 1024, List.of(plain), 0, 512, 0);
    var console = new Console(null, null, ReportFormat.TEXT, false, false);

    succeed(
        advice(
            ReportFormat.TEXT.render(List.of(ScrubReportFormatter.of(console, "m", found))),
            "repair .*"));

    succeed("check", "m");
  }

  @Test
  void theAdviceOnBitmapsAndWaitingWorksAsPrinted() throws IOException {
    assertExitCode(
        0, Cli.run("create", "m", a, b, "--size", "4M", "--assume-clean", "--no-checksums"));
    succeed("assemble", "m", a, b);
    succeed(advice(expectFailure("wait", "m", "--for", "checksums").err(), "grow .*"));
    succeed("wait", "m", "--for", "checksums");

    succeed(advice(expectFailure("grow", "m", "--bitmap", "none").err(), "grow .*(?= first)"));
    succeed("grow", "m", "--bitmap", "none");
    succeed(advice(expectFailure("grow", "m", "--checksums", "on").err(), "grow .*(?= adds)"));

    assertThat(expectFailure("grow", "m", "--verify-reads", "all").err())
        .endsWith("add --checksums on\n");
    succeed("grow", "m", "--verify-reads", "all", "--checksums", "on");
  }

  @Test
  void theAdviceForABitmapThatCannotGrowWorksAsPrinted() throws IOException {
    assertExitCode(0, Cli.run("create", "m", a, b, "--bitmap-chunk=4K", "--assume-clean"));
    succeed("assemble", "m", a, b);
    for (Path disk : List.of(a, b)) {
      NodeRig.overwrite(disk, (200 << 20) - 1, "x");
    }

    String refusal = expectFailure("grow", "m", "--size", "max").err();
    succeed(advice(refusal, "grow m --checksums off"));
    succeed(advice(refusal, "grow m --bitmap [^;]*"));
    succeed(advice(refusal, "grow m --checksums on"));

    succeed("grow", "m", "--size", "max");
  }

  @Test
  void theAdviceForChecksumsThatWereLostWorksAsPrinted() throws IOException {
    createWithChecksums();
    long size = detail().get("sizeBytes").asLong();
    succeed("stop", "m");
    for (Path disk : List.of(a, b)) {
      corrupt(disk, (int) (ChecksumArea.labelOffset(size) / BLOCK), "no label");
    }
    succeed("assemble", "m", a, b);

    succeed(advice(succeed("detail", "m").out(), "grow .*(?= enables)"));

    succeed("wait", "m", "--for", "checksums");
  }

  @Test
  void equalDisksThatMatchNoChecksumFailACheck() throws IOException {
    createWithChecksums();
    corrupt(a, 1, "same");
    corrupt(b, 1, "same");

    assertThat(expectFailure("check", "m", "--mend").out()).contains("no differences; 4 KiB match");
  }

  @Test
  void withoutChecksumsTheMendOptionRunsAPlainCheck() throws IOException {
    rig.mirror();
    corrupt(b, 1, "rot");

    assertThat(expectFailure("check", "m", "--mend").out())
        .isEqualTo(expectFailure("check", "m").out());
    assertThat(detail().get("checksums").isNull()).isTrue();
    assertThat(Cli.run("examine", a, "--json").json().get("checksums").isNull()).isTrue();
  }

  @Test
  void anArrayThatFillsItsDisksGetsChecksumsByTheAdviceAndLosesThemAgain() throws IOException {
    rig.mirror();
    assertThat(expectFailure("wait", "m", "--for", "checksums").err()).contains("--checksums on");
    assertThat(expectFailure("grow", "m", "--verify-reads", "all").err())
        .contains("--checksums on");
    String refusal = expectFailure("grow", "m", "--checksums", "on").err();
    assertThat(expectFailure("grow", "m", "--checksums", "on", "--dry-run").err())
        .isEqualTo(refusal);
    succeed(advice(refusal, "grow m --size .*"));

    assertThat(succeed("grow", "m", "--checksums", "on", "--dry-run").out()).contains("would get");
    assertThat(detail().get("checksums").isNull()).isTrue();
    assertThat(succeed("grow", "m", "--checksums", "on", "--wait").out()).contains("100 % covered");
    succeed("grow", "m", "--verify-reads", "all");
    succeed("grow", "m", "--checksums", "on");

    assertThat(detail().at("/checksums/verifyReads").asString()).isEqualTo("all");
    assertThat(Cli.run("examine", a, "--json").json().get("checksums").toString())
        .isEqualTo("{\"kept\":true,\"label\":true,\"kind\":\"combined\",\"verify_all\":true}");
    assertThat(succeed("grow", "m", "--size", "4M", "--force", "--dry-run").out())
        .contains("checksums would be computed again");
    assertThat(expectFailure("grow", "m", "--bitmap", "none").err()).contains("--checksums off");
    assertThat(succeed("grow", "m", "--checksums", "off").out()).startsWith("checksums: off\n");
    succeed("grow", "m", "--bitmap", "none");
  }

  @Test
  void checksumsThatAreNotComputedYetBlockNothing() throws IOException {
    rig.mirror();
    succeed("grow", "m", "--size", "4M", "--force");
    succeed("sync", "m", "--pause");
    succeed("grow", "m", "--checksums", "on");

    succeed("wait", "m", "--for", "in-sync");
    assertThat(detail().at("/sync/action").asString()).isEqualTo("checksums");
    assertThat(succeed("status", "--test").out()).contains("m : clean", "checksums 0.0 %, paused");
    assertThat(succeed("why").out()).doesNotContain("paused");
    assertThat(expectFailure("wait", "m", "--for", "checksums", "--timeout", "1ms").err())
        .contains("not covered");

    succeed("replace", "m", b, "--with", rig.file("c", NodeRig.DISK_BYTES));
    assertThat(detail().at("/sync/action").asString()).isEqualTo("recovery");
    succeed("sync", "m", "--resume");
    succeed("wait", "m", "--for", "checksums");
  }

  @Tag("slow")
  @Test
  void anArrayThatFillsItsDisksHasRoomForChecksumsAfterItHasBecomeClustered() throws Exception {
    assertExitCode(0, Cli.run("create", "m", a, b, "--size=4M", "--assume-clean"));
    try (var zookeeper =
            EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory.resolve("zk")));
        var node = CommandRig.start(zookeeper, directory, "n1")) {
      node.succeed("assemble", "m", a, b);
      node.succeed("grow", "m", "--size", "max");
      String refusal = assertExitCode(1, node.run("grow", "m", "--bitmap", "clustered")).err();

      node.succeed(advice(refusal, "grow m --checksums off"));
      node.succeed("grow", "m", "--bitmap", "clustered", "--nodes", "8");
      node.succeed(advice(refusal, "grow m --checksums on"));

      node.succeed("wait", "m", "--for", "checksums");
    }
  }

  @ParameterizedTest
  @ValueSource(strings = {"cached", "all"})
  void theChoiceOfVerifiedReadsIsIgnored(String reads) {
    var run = Cli.run("create", "m", a, b, "--cluster", "c", "--verify-reads", reads, "--json");

    assertThat(assertExitCode(0, run).json().at("/checksums/verifyReads").asString())
        .isEqualTo("all");
    assertThat(Cli.run("examine", a, "--json").json().at("/checksums/verify_all").asBoolean())
        .isTrue();
    for (String command : List.of("create", "grow")) {
      assertThat(Cli.run(command, "--help").out())
          .containsPattern("--verify-reads=all\\|cached\\s+Has no effect");
    }
  }

  @Test
  void aProgramCreatesAnArrayWithChecksums() throws IOException {
    LocalMirror.create(NewArray.of("m", a.toString(), b.toString()).withAssumeClean()).close();

    succeed("assemble", "m", a, b);

    assertThat(detail().at("/checksums/verifyReads").asString()).isEqualTo("all");
  }

  @ParameterizedTest
  @CsvSource({
    "create m A B --checksums --bitmap none, need a write-intent bitmap",
    "grow m --checksums off --verify-reads all, contradict",
    "grow m --checksums on --size max, cannot be combined with other changes"
  })
  void invalidOptionsAreRefused(String line, String why) {
    Object[] words = line.replace("A B", a + " " + b).split(" ");

    assertThat(assertExitCode(2, Cli.run(words)).err()).contains(why);
  }

  @Tag("slow")
  @Test
  void checksumsAreTurnedOnMovedAndTurnedOffWhileAnotherNodeRuns() throws Exception {
    assertExitCode(
        0,
        Cli.run(
            "create",
            "m",
            a,
            b,
            "--cluster",
            "c",
            "--size",
            "6M",
            "--assume-clean",
            "--no-checksums"));
    try (var zookeeper =
            EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory.resolve("zk")));
        var one = CommandRig.start(zookeeper, directory, "n1");
        var two = CommandRig.start(zookeeper, directory, "n2")) {
      one.succeed("assemble", "m", a, b);
      two.succeed("assemble", "m", a, b);

      one.succeed("sync", "m", "--min", "1K", "--max", "1K");
      one.succeed("grow", "m", "--checksums", "on");

      await().until(() -> two.succeed("status").out().contains("checksums by n1"));
      assertThat(two.succeed("wait", "m", "--for", "in-sync").out()).startsWith("m: clean");
      assertThat(two.succeed("detail", "m").out()).containsPattern("on, \\d+ % covered\n");
      one.succeed("sync", "m", "--max", "max");
      one.succeed("check", "m");
      corrupt(a, 1, "rot");

      two.succeed("grow", "m", "--verify-reads", "cached");
      two.succeed("grow", "m", "--size", "max", "--assume-clean");
      assertThat(
              one.succeed("detail", "m", "--json").json().at("/checksums/verifyReads").asString())
          .isEqualTo("all");
      assertThat(one.succeed("check", "m", "--mend", "--json").json().get("mendedBytes").asLong())
          .isPositive();

      one.succeed("grow", "m", "--size", "4M", "--force");
      two.succeed("check", "m");
      one.succeed("grow", "m", "--checksums", "off");
      assertThat(two.succeed("detail", "m", "--json").json().get("checksums").isNull()).isTrue();
      two.succeed("stop", "m");
      two.succeed("assemble", "m", a, b);
    }
  }
}
