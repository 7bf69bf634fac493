package io.mirrorctl.cli.command;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import com.google.common.io.Closer;
import com.google.errorprone.annotations.CanIgnoreReturnValue;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.ProblemCode;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.concurrent.FutureTask;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests {@code replace --remove}, and the warning of {@code remove}. */
class ReplaceAndRemoveTest {
  private static final long SECTOR = 1 << 20;
  private static final String DATA = "the only good copy";

  @TempDir Path directory;
  private final Closer closer = Closer.create();
  private NodeRig rig;
  private HealthRig node;
  private Path oldFile;
  private Path otherFile;
  private Path freshFile;
  private UnreliableDisk old;
  private UnreliableDisk other;
  private UnreliableDisk fresh;

  @BeforeEach
  void start() throws Exception {
    rig = NodeRig.start(directory);
    node = new HealthRig(rig.node(), directory);
    List<Path> files = rig.members(BitmapKind.INTERNAL, "old", "other");
    oldFile = files.get(0);
    otherFile = files.get(1);
    freshFile = rig.file("fresh", NodeRig.DISK_BYTES);
    old = serve(oldFile);
    other = serve(otherFile);
    fresh = serve(freshFile);
    closer.register(rig::close);
    node.succeed("assemble", "m", old, other);
    node.succeed("wait", "m");
    writeSector();
  }

  private UnreliableDisk serve(Path file) throws IOException {
    var disk = new UnreliableDisk(file);
    closer.register(disk::close);
    return disk;
  }

  @AfterEach
  void stop() throws IOException {
    closer.close();
  }

  private void writeSector() throws IOException {
    rig.node().device("m").write(SECTOR, ByteBuffer.allocate(4096).put(0, DATA.getBytes(UTF_8)));
    rig.node().device("m").flush();
  }

  private static int offsetIn(Path file) throws IOException {
    return Files.readString(file, ISO_8859_1).indexOf(DATA);
  }

  private Cli.Run replace(Object... options) {
    return node.run(
        Stream.concat(
                Stream.of("replace", "m", old, "--with", fresh, "--remove"), Stream.of(options))
            .toArray());
  }

  @CanIgnoreReturnValue
  private static Cli.Run expect(ExitCode code, Cli.Run run) {
    assertThat(run.code()).as("%s%s", run.out(), run.err()).isEqualTo(code.code());
    return run;
  }

  private String state(Object disk) throws IOException {
    return rig.node().execute(new NodeRequest.Detail("m")).members().stream()
        .filter(member -> member.path().equals(disk.toString()))
        .map(member -> member.state())
        .findFirst()
        .orElse("absent");
  }

  private void enableChecksums() {
    node.succeed("grow", "m", "--size=4M", "--force");
    node.succeed("grow", "m", "--checksums=on", "--wait");
  }

  /** Asserts that no form of the command removes the old disk, and returns the refusal. */
  private String assertKept() throws IOException {
    String refusal = expect(ExitCode.PROTECTED, replace()).err();
    byte[] before = Files.readAllBytes(oldFile);
    expect(ExitCode.PROTECTED, replace("--force"));
    expect(ExitCode.PROTECTED, replace("--dry-run"));
    assertThat(expect(ExitCode.DONE, node.run("remove", "m", old, "--dry-run")).out())
        .contains("keep " + old);
    assertThat(List.of(state(old), state(fresh))).containsExactly("faulty", "in-sync");
    assertThat(node.awaitProblem(ProblemCode.DISK_FAILED, old).command()).isEmpty();
    assertThat(Files.readAllBytes(oldFile)).isEqualTo(before);
    return refusal;
  }

  private void assertRemoved() throws IOException {
    expect(ExitCode.DONE, replace());
    assertThat(List.of(state(old), state(fresh))).containsExactly("absent", "in-sync");
  }

  @Test
  void theOldDiskIsRemovedAndCanStillBeRead() throws IOException {
    assertThat(expect(ExitCode.DONE, replace("--dry-run", "--json")).json().has("would")).isTrue();
    assertThat(state(fresh)).isEqualTo("absent");

    assertThat(
            expect(ExitCode.DONE, replace("--json"))
                .json()
                .get("members")
                .findValuesAsString("path"))
        .containsExactlyInAnyOrder(other.toString(), fresh.toString());
    node.awaitHealthy();
    expect(ExitCode.DONE, replace("--dry-run"));
    assertRemoved();

    node.succeed("stop", "m");
    node.succeed("assemble", "m", old, "--readonly", "--run");
    ByteBuffer read = ByteBuffer.allocate(4096);
    rig.node().device("m").read(SECTOR, read);
    assertThat(new String(read.array(), UTF_8)).startsWith(DATA);
  }

  @Test
  void aSpareCanBeTheNewDisk() throws IOException {
    node.succeed("add", "m", fresh);
    assertRemoved();
  }

  @Test
  void aDegradedArrayAllowsTheRemoval() throws IOException {
    node.succeed("fail", "m", other);
    assertRemoved();
  }

  @Test
  void aSectorThatOnlyTheOldDiskCanReadIsCopied() throws IOException {
    other.failReadsAt(offsetIn(otherFile));
    assertRemoved();
    assertThat(offsetIn(freshFile)).isPositive();
  }

  @Test
  void aSectorThatOnlyTheOldDiskCannotReadIsCopied() throws IOException {
    old.failReadsAt(offsetIn(oldFile));
    assertRemoved();
    assertThat(offsetIn(freshFile)).isPositive();
  }

  @Test
  void anUnreadableSectorKeepsTheDiskUntilItIsRestored() throws IOException {
    old.failReadsAt(offsetIn(oldFile));
    other.failReadsAt(offsetIn(otherFile));
    assertThat(assertKept()).contains("mirrorctl examine");

    // Reading the old disk, as the refusal advises, makes the array forget it.
    node.succeed("stop", "m");
    node.succeed("assemble", "m", other, fresh);
    expect(ExitCode.PROTECTED, replace());

    other.failReadsAt(-1);
    writeSector();
    assertRemoved();
  }

  @Tag("slow")
  @Test
  void aDamagedSectorKeepsTheDiskUntilItIsRestored() throws IOException {
    enableChecksums();
    NodeRig.overwrite(oldFile, offsetIn(oldFile), "one");
    NodeRig.overwrite(otherFile, offsetIn(otherFile), "two");
    assertThat(assertKept()).contains("mirrorctl check m --mend");

    expect(ExitCode.FAILED, node.run("check", "m", "--mend"));
    writeSector();
    assertRemoved();
  }

  @Test
  void aSectorThatOnlyTheOldDiskHasIntactIsCopied() throws IOException {
    enableChecksums();
    NodeRig.overwrite(otherFile, offsetIn(otherFile), "two");
    assertRemoved();
    assertThat(offsetIn(freshFile)).isPositive();
  }

  @Test
  void removeOnlyWarnsAndWritesNothing() throws IOException {
    old.failReadsAt(offsetIn(oldFile));
    other.failReadsAt(offsetIn(otherFile));
    expect(ExitCode.PROTECTED, replace());
    byte[] before = Files.readAllBytes(oldFile);

    assertThat(expect(ExitCode.DONE, node.run("remove", "m", old)).out()).contains("keep " + old);
    assertThat(state(old)).isEqualTo("absent");
    assertThat(Files.readAllBytes(oldFile)).isEqualTo(before);
  }

  @Test
  void removingAllFaultyDisksWarnsAboutEach() throws IOException {
    old.failReadsAt(offsetIn(oldFile));
    other.failReadsAt(offsetIn(otherFile));
    expect(ExitCode.PROTECTED, replace());
    expect(
        ExitCode.PROTECTED,
        node.run("replace", "m", other, "--with", node.emptyDisk(), "--remove"));

    Cli.Run run = expect(ExitCode.DONE, node.run("remove", "m", "failed"));
    assertThat(run.out() + run.err()).contains("keep " + old, "keep " + other);
  }

  @Test
  void aRepeatedCommandWaitsForTheRebuild() throws Exception {
    node.succeed("sync", "m", "--pause");
    node.succeed("replace", "m", old, "--with", fresh);
    expect(ExitCode.FAILED, node.run("replace", "m", other, "--with", fresh, "--remove"));
    var command = new FutureTask<>(() -> replace("--force"));
    Thread.ofPlatform().start(command);
    expect(ExitCode.DONE, replace("--dry-run"));
    assertThat(state(old)).isEqualTo("in-sync");

    node.succeed("sync", "m", "--resume");
    expect(ExitCode.DONE, command.get());
    assertThat(state(old)).isEqualTo("absent");
  }

  @Test
  void aRepeatedCommandRemovesTheDiskAfterTheRebuild() throws IOException {
    node.succeed("replace", "m", old, "--with", fresh, "--wait");
    byte[] before = Files.readAllBytes(oldFile);
    assertRemoved();
    assertThat(Files.readAllBytes(oldFile)).isEqualTo(before);
  }

  @Test
  void aNewDiskThatFailsDuringTheCopyLeavesTheOldOneInUse() throws Exception {
    node.succeed("sync", "m", "--pause");
    var command = new FutureTask<>(() -> replace());
    Thread.ofPlatform().start(command);
    await().atMost(TestTimeout.AFTER).until(() -> state(fresh).equals("replacing"));
    fresh.failRequests();
    node.succeed("sync", "m", "--resume");

    expect(ExitCode.FAILED, command.get());
    assertThat(state(old)).isEqualTo("in-sync");
    node.succeed("replace", "m", old, "--with", node.emptyDisk(), "--remove");
  }

  @Test
  void aNewDiskThatFailsAfterTheCopyKeepsTheOldOne() throws IOException {
    node.succeed("replace", "m", old, "--with", fresh, "--wait");
    fresh.failRequests();

    expect(ExitCode.FAILED, replace());
    assertThat(state(old)).isEqualTo("faulty");
  }

  @Test
  void wrongDisksAreRefused() throws IOException {
    for (List<?> pair :
        List.of(
            List.of(fresh, old),
            List.of(old, other),
            List.of(old, old),
            List.of(directory.resolve("missing"), other))) {
      expect(
          ExitCode.FAILED,
          node.run("replace", "m", pair.getFirst(), "--with", pair.getLast(), "--remove"));
    }
    node.succeed("fail", "m", old);
    assertThat(expect(ExitCode.FAILED, replace()).err()).contains("add");
    assertThat(List.of(state(old), state(fresh))).containsExactly("faulty", "absent");
  }

  @Test
  void anotherMemberDoesNotCountAsTheReplacement() throws IOException {
    Object[] mistyped = {"replace", "m", old, "--with", other, "--remove"};
    node.succeed("fail", "m", old);
    expect(ExitCode.FAILED, node.run(mistyped));
    assertThat(state(old)).isEqualTo("faulty");

    node.succeed("remove", "m", old);
    expect(ExitCode.FAILED, node.run(mistyped));
  }

  @Test
  void mdadmSyntaxSuggestsTheCommand() {
    assertThat(expect(ExitCode.USAGE, Cli.run("m", "--replace", "a", "--with", "b")).err())
        .contains("mirrorctl replace NAME OLD --with NEW");
  }
}
