package io.mirrorctl.it;

import static java.util.stream.Collectors.joining;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.Manual;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.block.ShellQuoter;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.it.PoolHosts.Host;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.SnapshotDetail;
import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Random;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/**
 * Types the commands of docs/backups.md that need no systemd, and interrupts the rollback before
 * each of its commands. The scenario {@code backups} of try-cluster types the whole page.
 */
@Tag("slow")
@Timeout(value = 4 * TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class BackupsPageIT {
  private static final int SIZE = 4 << 20;
  private static final ByteBuffer MONDAY = randomData(1);
  private static final ByteBuffer PRESENT = randomData(2);

  @TempDir Path directory;

  private final String rollback = Manual.block("backups.md", "before-");
  private Host host;

  private static ByteBuffer randomData(long seed) {
    byte[] data = new byte[SIZE];
    new Random(seed).nextBytes(data);
    return ByteBuffer.wrap(data).asReadOnlyBuffer();
  }

  @Test
  void bothStatesSurviveEveryProcedure() throws Exception {
    HostPrerequisites.requireRoot();
    try (var cluster = new PoolHosts(directory)) {
      host = cluster.add("h1");
      Host other = cluster.add("h2");
      host.mirrorctl("create", "vol", "--size", SIZE).run();
      write(MONDAY);
      shell(Manual.block("backups.md", "create test")).run();
      write(PRESENT);
      assertVolume("test", MONDAY);
      assertVolume("vol2", MONDAY);

      aVolumeInUseIsNotRolledBack();
      aDamagedSnapshotReplacesNothing();
      anInterruptedRollbackCanBeFinished();

      write(PRESENT);
      other.kill();
      host.kill();
      Files.delete(directory.resolve("monday.img"));
      String lastDisk =
          Manual.block("backups.md", "mount -o ro").replaceFirst("mount .*", "")
              + Manual.block("backups.md", "latest.img");
      shell("set -e\n" + lastDisk.replace("/mnt", other.pool().toString())).run();
      assertImage("monday.img", MONDAY);
      assertImage("latest.img", PRESENT);
    }
  }

  private void aVolumeInUseIsNotRolledBack() throws Exception {
    try (var _ = ClusterNodes.connect(host.node(), "vol")) {
      assertThat(shell(rollback).runUnchecked().status()).isEqualTo(4);
    }
    assertThat(snapshots("vol@before-")).isEmpty();
    ClusterNodes.eventually(
        "the node has closed the connection",
        () -> host.mirrorctl("delete", "vol", "--force", "--dry-run").runUnchecked().status() == 0);
  }

  private void aDamagedSnapshotReplacesNothing() throws Exception {
    invertFirstByteOfMonday();
    assertThat(shell(rollback).runUnchecked().status()).isNotZero();
    assertThat(snapshots("vol@before-")).hasSize(1);
    assertVolume("vol", PRESENT);
    invertFirstByteOfMonday();
  }

  private void anInterruptedRollbackCanBeFinished() throws Exception {
    List<String> commands = rollback.lines().filter(line -> line.contains("mirrorctl ")).toList();
    for (int completed = 2; completed < commands.size(); completed++) {
      assertVolume("vol", PRESENT);
      Tool.Output output = shell(rollback).environment("ALLOWED", completed).runUnchecked();
      assertThat(output.status()).as("%s", output).isEqualTo(130);
    }
    assertThat(shell(rollback).runUnchecked().status()).as("the volume is missing").isNotZero();
    shell(commands.getLast()).run();

    assertVolume("vol", MONDAY);
    host.mirrorctl("create", "saved", "--from", snapshots("vol@before-").getLast().name()).run();
    assertVolume("saved", PRESENT);
  }

  /**
   * Returns a shell that exits after $ALLOWED mirrorctl commands. Its clock has a finer resolution,
   * because a test can repeat a rollback within a second.
   */
  private Tool shell(String script) {
    String prelude =
        """
        mirrorctl() { ((++count <= ${ALLOWED:-99})) || exit 130; %s "$@"; }
        date() { command date "$1%%N"; }
        """
            .formatted(Jvm.mirrorctl().stream().map(ShellQuoter::quote).collect(joining(" ")));
    return host.configure(Tool.of("bash", "-s").input(prelude + script).directory(directory));
  }

  private List<SnapshotDetail> snapshots(String prefix) throws IOException, InterruptedException {
    return ClusterNodes.ask(host.node(), new NodeRequest.Snapshots()).stream()
        .filter(snapshot -> snapshot.name().startsWith(prefix))
        .toList();
  }

  private void invertFirstByteOfMonday() throws IOException, InterruptedException {
    for (SnapshotDetail.Copy copy : snapshots("vol@monday").getFirst().copies()) {
      try (var image = new RandomAccessFile(copy.path().orElseThrow(), "rws")) {
        int first = image.read();
        image.seek(0);
        image.write(~first);
      }
    }
  }

  private void write(ByteBuffer data) throws IOException {
    try (BlockDevice device = ClusterNodes.connect(host.node(), "vol")) {
      device.write(0, data.duplicate(), WriteOption.ONLY_DURABLE);
    }
  }

  private void assertVolume(String name, ByteBuffer expected) throws IOException {
    try (BlockDevice device = ClusterNodes.connect(host.node(), name)) {
      ByteBuffer found = ByteBuffer.allocate(Math.toIntExact(device.sizeBytes()));
      device.read(0, found);
      assertThat(found.clear().mismatch(expected)).as("first wrong byte of " + name).isNegative();
    }
  }

  private void assertImage(String name, ByteBuffer expected) throws IOException {
    ByteBuffer found = ByteBuffer.wrap(Files.readAllBytes(directory.resolve(name)));
    assertThat(found.mismatch(expected)).as("first wrong byte of " + name).isNegative();
  }
}
