package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.tiers.Repetition;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import tools.jackson.databind.json.JsonMapper;

class DemoIT {
  /**
   * The timeout allows for a heavily loaded machine. On an idle machine the demo takes 20 seconds.
   */
  private static final Duration LIMIT = TestTimeout.AFTER;

  private static final int SIGTERM_STATUS = 128 + 15;

  @TempDir Path directory;
  private Path scratch;

  @BeforeEach
  void makeScratch() throws IOException {
    scratch = Files.createDirectory(directory.resolve("tmp"));
  }

  /** Returns the state directory of the user's own nodes. */
  private Path usersState() {
    return directory.resolve("state");
  }

  private Tool demo(Object... arguments) {
    return Tool.of(command(arguments)).limit(LIMIT);
  }

  private List<String> command(Object... arguments) {
    var command = new ArrayList<>(Jvm.mirrorctl());
    command.add(1, "-Djava.io.tmpdir=" + scratch);
    command.addAll(0, List.of("env", "XDG_STATE_HOME=" + usersState()));
    command.add("demo");
    Arrays.stream(arguments).map(Object::toString).forEach(command::add);
    return command;
  }

  private static String inOneLine(String text) {
    return text.replaceAll("\\s+", " ");
  }

  @Tag("slow")
  @Test
  void theDemoSucceedsAndLeavesNothingBehind() {
    var run = demo("--size", "24M").run();

    assertThat(run.out().replace(scratch.toString(), "/tmp").lines())
        .allSatisfy(line -> assertThat(line).hasSizeLessThan(80));
    assertThat(inOneLine(run.out()))
        .contains(
            "Two files act as shared disks",
            "use the mirror concurrently",
            "reads it back through n2",
            "SIGKILL in mid-write",
            "n2 immediately returns all acknowledged data",
            "of 48 chunks of 1 MiB",
            "n2 took over from n1",
            "n2 returns the same data as before the resync",
            "finishes writing through n2",
            "byte by byte. Their data is identical")
        .containsPattern("All checks passed\\. The demo took [0-9.]+ s\\. Now try it yourself\\.");
    assertThat(run.err()).containsPattern("resync: [0-9]+ %");
    assertThat(scratch).isEmptyDirectory();
    assertThat(usersState()).doesNotExist();
  }

  @Tag("slow")
  @Test
  void aCorruptedDiskIsRepairedAndTheClientReadsTheCorrectData() {
    var run = demo("--checksums", "--json").run();

    assertThat(inOneLine(run.err()))
        .contains(
            "The disks differ in 32 places",
            "gets the correct data: the SHA-256 matches",
            "stops n1 and compares the disks byte by byte. Their data is identical");
    var outcome = JsonMapper.shared().readTree(run.out());
    assertThat(outcome.get("mendedByReads").asInt())
        .isPositive()
        .isEqualTo(32 - outcome.get("mendedByCheck").asInt());
    assertThat(scratch).isEmptyDirectory();
    assertThat(usersState()).doesNotExist();
  }

  @Tag("slow")
  @Test
  void aDiskWithTwoPathsSurvivesTheLossOfANode() throws IOException {
    var run = demo("--ha", "--size", "16M", "--json").run();

    assertThat(inOneLine(run.err()))
        .contains(
            "An initiator has logged in to both",
            "kills n1 with SIGKILL in mid-write",
            "continued through n2",
            "n2 returns every acknowledged block",
            "n2 took over from n1",
            "byte by byte. Their data is identical");
    var json = JsonMapper.shared().readTree(run.out());
    assertThat(json.get("bytes").asLong()).isEqualTo(16 << 20);
    assertThat(json.get("acknowledgedBytes").asLong()).isBetween(4L << 20, 15L << 20);
    assertThat(json.get("unansweredBytes").asLong()).isPositive();
    assertThat(json.get("longestWriteMillis").asLong()).isPositive();
    assertThat(json.get("takeoverMillis").asLong()).isPositive();
    assertThat(scratch).isEmptyDirectory();
    assertThat(usersState()).doesNotExist();
  }

  @Repetition(of = "theDemoSucceedsAndLeavesNothingBehind")
  @Test
  void anyFileIsAcceptedAndTheDisksAreKeptOnRequest() throws IOException {
    Path input = Files.write(directory.resolve("small"), new byte[1000]);
    Path kept = directory.resolve("kept");

    var run = demo("--input", input, "--keep", kept, "--json").run();

    var json = JsonMapper.shared().readTree(run.out());
    assertThat(json.get("bytes").asLong()).isEqualTo(1000);
    assertThat(json.get("acknowledgedBytes").asLong()).isEqualTo(1000);
    assertThat(json.get("takeoverMillis").asLong()).isPositive();
    assertThat(json.get("dirtyChunks").asInt()).isEqualTo(1);
    assertThat(Tool.of("sha256sum", input).run().out()).startsWith(json.get("sha256").asString());
    assertThat(kept.resolve("n1.log")).exists();
    assertThat(kept.resolve("disk-a")).exists();
    assertThat(MemberFiles.sameData(kept.resolve("disk-a"), kept.resolve("disk-b"))).isTrue();
    assertThat(scratch).isEmptyDirectory();
  }

  @Test
  void existingFilesAreNotModified() throws IOException {
    Files.writeString(directory.resolve("disk-b"), "precious");

    var run = demo("--size", "1M", "--keep", directory).runUnchecked();

    assertThat(run.status()).isEqualTo(4);
    assertThat(directory.resolve("disk-b")).hasContent("precious");
  }

  @Tag("slow")
  @Test
  void aSignalStopsTheNodesAndRemovesTheFiles() {
    try (Background run = Background.start(command("--ha"), directory.resolve("log"))) {
      run.await("heads", () -> run.log().contains("An initiator has logged in to both"));
      List<ProcessHandle> nodes = ProcessHandle.of(run.pid()).orElseThrow().children().toList();
      assertThat(nodes).hasSize(2);

      assertThat(run.terminate()).isEqualTo(SIGTERM_STATUS);

      assertThat(nodes).noneMatch(ProcessHandle::isAlive);
      assertThat(scratch).isEmptyDirectory();
      assertThat(run.log()).doesNotContain("mirrorctl: ");
    }
  }

  @Test
  void anInvalidInputIsNamed() {
    var run = demo("--input", directory.resolve("none")).runUnchecked();

    assertThat(run.status()).isEqualTo(1);
    assertThat(run.err()).contains(directory.resolve("none").toString()).hasLineCount(1);
  }
}
