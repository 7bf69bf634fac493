package io.mirrorctl.cli.command.array;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cli.command.Cli;
import io.mirrorctl.cli.command.NodeRig;
import io.mirrorctl.core.TestTimeout;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.stream.Stream;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class DryRunTest {
  @TempDir Path directory;
  private NodeRig rig;
  private List<Path> disks;

  @BeforeEach
  void start() throws IOException, InterruptedException {
    rig = NodeRig.start(directory);
    disks = rig.mirror();
  }

  @AfterEach
  void stop() throws IOException {
    rig.close();
  }

  /** Returns the node's report of the array, and the contents of all disks. */
  private Map<String, Object> snapshot() throws IOException {
    Map<String, Object> all =
        new TreeMap<>(Map.of("detail", rig.run("detail", "m", "--json").out()));
    try (Stream<Path> files = Files.list(directory)) {
      for (Path file : files.filter(Files::isRegularFile).toList()) {
        all.put(file.toString(), ByteBuffer.wrap(Files.readAllBytes(file)));
      }
    }
    return all;
  }

  private Cli.Run dryRun(Object... arguments) throws IOException {
    Object[] all = Stream.concat(Stream.of(arguments), Stream.of("--dry-run")).toArray();
    Map<String, Object> before = snapshot();
    Cli.Run run = rig.run(all);
    assertThat(snapshot()).isEqualTo(before);
    return run;
  }

  private String dryRunOutput(Object... arguments) throws IOException {
    Cli.Run run = dryRun(arguments);
    assertThat(run.code()).as(run.err()).isZero();
    assertThat(run.out()).startsWith("dry run: ").endsWith("; nothing was changed\n");
    return run.out();
  }

  /** A background task updates the notices, which must not happen in the middle of a dry run. */
  private void awaitNotices(int count) {
    Awaitility.await()
        .atMost(TestTimeout.AFTER)
        .until(() -> rig.run("detail", "m", "--json").json().get("notices").size() == count);
  }

  private void succeed(Object... arguments) {
    Cli.Run run = rig.run(arguments);
    assertThat(run.code()).as(run.err()).isZero();
  }

  @Test
  void aDryRunReportsWhetherANewDiskBecomesASpareOrAMember() throws IOException {
    Path next = rig.file("next", NodeRig.DISK_BYTES);

    assertThat(dryRunOutput("add", "m", next))
        .contains(next + " would be overwritten and become a spare");
    succeed("fail", "m", disks.get(1));
    awaitNotices(1);
    assertThat(dryRunOutput("add", "m", next))
        .contains("become a member in place of a missing one");
    assertThat(dryRunOutput("re-add", "m", disks.get(1)))
        .contains("be re-added in its former role; only what changed");
    succeed("remove", "m", disks.get(1));
    awaitNotices(0);
    assertThat(dryRunOutput("add", "m", disks.get(1)))
        .contains("only what changed since would be copied");

    succeed("add", "m", next); // The disk is still unused.
  }

  @Tag("slow")
  @Test
  void aDryRunIsRefusedLikeTheRealCommand() throws IOException {
    Path small = rig.file("small", 1 << 20);
    Path used = rig.file("used", NodeRig.DISK_BYTES);
    assertThat(Cli.run("create", "other", used).code()).isZero();

    Cli.Run foreign = dryRun("add", "m", used);
    assertThat(foreign.code()).isEqualTo(4);
    assertThat(foreign.err()).contains(used + " holds ", "--force");
    assertThat(dryRun("add", "m", used, "--force").code()).isZero();
    assertThat(dryRun("add", "m", small).err()).contains("is too small");
    assertThat(dryRun("add", "m", disks.get(0)).err()).contains("is in m already");
    assertThat(dryRun("add", "m", directory.resolve("gone")).code()).isEqualTo(1);
    assertThat(dryRun("remove", "m", disks.get(0)).err()).contains("is in use (in-sync)");
    assertThat(dryRun("re-add", "m", disks.get(0)).err()).contains("not faulty");
    assertThat(dryRun("re-add", "m", small).err()).contains("no usable superblock");
    assertThat(dryRun("replace", "m", disks.get(0), "--with", used).code()).isEqualTo(4);
    assertThat(dryRun("replace", "m", disks.get(0), "--with", disks.get(1)).err())
        .contains("is in-sync, and is not a spare; name a spare or a new disk");
    assertThat(dryRun("grow", "m", "--members", "1").err()).contains("2 members are in use");
    assertThat(dryRun("grow", "m", "--size", "1T").err()).contains("cannot be resized to");
    assertThat(dryRun("grow", "m", "--size", "1M").code()).isEqualTo(4);
    assertThat(dryRun("eject", "n2").err()).contains("belongs to no cluster");
  }

  @Test
  void aGrowthThatIsRefusedInPartIsRefusedAsAWhole() throws IOException {
    Map<String, Object> before = snapshot();
    assertThat(rig.run("grow", "m", "--members", "3", "--size", "1T").err())
        .contains("cannot be resized to");
    assertThat(rig.run("grow", "m", "--members", "3", "--size", "1M").code()).isEqualTo(4);
    assertThat(snapshot()).isEqualTo(before);
  }

  @Test
  void removingReplacingAndGrowingAreDescribed() throws IOException {
    Path next = rig.file("next", NodeRig.DISK_BYTES);

    assertThat(dryRunOutput("replace", "m", disks.get(0), "--with", next))
        .contains(next + " would be overwritten and rebuilt while " + disks.get(0));
    assertThat(dryRunOutput("grow", "m", "--members", "3"))
        .contains("m would have 3 members instead of 2");
    assertThat(dryRunOutput("grow", "m", "--size", "1M", "--force"))
        .contains("m would have 1 MiB instead");
    succeed("add", "m", next);
    assertThat(dryRunOutput("remove", "m", next))
        .contains(next + " would be removed from the array");
    assertThat(rig.run("remove", "m", next, "--dry-run", "--json").json().get("would").asString())
        .startsWith(next.toString());
  }

  @Test
  void waitReturnsWhenEverythingIsCopied() throws IOException {
    Path next = rig.file("next", NodeRig.DISK_BYTES);

    succeed("replace", "m", disks.get(0), "--with", next, "--wait");
    assertThat(rig.run("detail", "m").out()).contains("faulty").doesNotContain("replacing");
  }

  @Test
  void aReturnedOrNewMemberIsAwaited() throws IOException {
    succeed("fail", "m", disks.get(1));
    succeed("re-add", "m", disks.get(1), "--wait");
    assertThat(rig.run("status").out()).contains("[2/2] [UU]");

    succeed("add", "m", rig.file("next", NodeRig.DISK_BYTES));
    succeed("grow", "m", "--members", "3", "--wait");
    assertThat(rig.run("status").out()).contains("[3/3] [UUU]");
  }

  @Test
  void aDryRunDoesNotEraseASuperblock() throws IOException {
    Path other = rig.file("other", NodeRig.DISK_BYTES);
    assertThat(Cli.run("create", "x", other).code()).isZero();
    Map<String, Object> before = snapshot();

    Cli.Run run = Cli.run("zero-superblock", other, "--dry-run");

    assertThat(run.out())
        .isEqualTo("dry run: " + other + ": superblock would be overwritten (sector 8)\n");
    assertThat(snapshot()).isEqualTo(before);
    assertThat(Cli.run("zero-superblock", disks.get(0), "--dry-run").code()).isEqualTo(4);
  }
}
