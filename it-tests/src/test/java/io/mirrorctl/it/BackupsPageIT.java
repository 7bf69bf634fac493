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
import io.mirrorctl.node.daemon.ControlSocketJsonSettings;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.SnapshotDetail;
import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Random;
import java.util.stream.Stream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/**
 * Types the commands of docs/backups.md that need no systemd, and interrupts the rollback of a
 * mounted volume. The scenario {@code backups} of try-cluster types the whole page.
 */
@Tag("slow")
@Timeout(value = 4 * TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class BackupsPageIT {
  private static final int SIZE = 4 << 20;
  private static final ByteBuffer MONDAY = randomData(1);
  private static final ByteBuffer PRESENT = randomData(2);

  @TempDir Path directory;

  private final String rollback = Manual.block("backups.md", "mirrorctl rollback");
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
      // The node reports a killed rollback only if it shares the runtime directory of the commands.
      List<String> program =
          new ArrayList<>(
              List.of("env", "MIRRORCTL_RUNTIME_DIRECTORY=" + directory.resolve("h1/run")));
      program.addAll(Jvm.mirrorctl());
      host = cluster.add("h1", program);
      Host other = cluster.add("h2");
      host.mirrorctl("create", "vol", "--size", SIZE).run();
      write(MONDAY);
      host.mirrorctl("snapshot", "vol@monday").run();
      shell(Manual.block("backups.md", "create test")).run();
      write(PRESENT);
      assertVolume("test", MONDAY);
      assertVolume("vol2", MONDAY);

      aDamagedSnapshotReplacesNothing();
      shell(rollback).run();
      assertVolume("vol", MONDAY);
      aMountedVolumeIsRolledBack();

      write(PRESENT);
      other.kill();
      host.kill();
      Files.delete(directory.resolve("monday.img"));
      String lastDisk =
          Manual.block("backups.md", "mount -o ro").replaceFirst("mount .*", "")
              + Manual.block("backups.md", "latest.img");
      shell(lastDisk.replace("/mnt", other.pool().toString())).run();
      assertImage("monday.img", MONDAY);
      assertImage("latest.img", PRESENT);
    }
  }

  @Test
  void everySuccessfulNightlyBackupCanBeRestored() throws Exception {
    HostPrerequisites.requireRoot();
    HostPrerequisites.requirePrograms("jq", "qemu-img", "qemu-nbd");
    try (var cluster = new PoolHosts(directory)) {
      host = cluster.add("h1", Jvm.mirrorctl());
      var _ = cluster.add("h2");
      host.mirrorctl("create", "vol", "--size", SIZE).run();
      backUp(MONDAY, "20270301");
      shell("truncate -s -1 server/vol/*/*.qcow2").run();
      backUp(MONDAY, "20270201"); // The clock has been corrected backwards.
      assertThat(backUp(PRESENT, "20270101").err()).doesNotContain("a restore also needs");

      withServer(
              Manual.block("backups.md", "create restored")
                      .replaceFirst("scp 'vault:(.*)'", "cp $1")
                      .replaceFirst("mirrorctl attach.*", "true")
                  + Manual.block("backups.md", "qemu-img convert"))
          .run();

      assertThat(directory.resolve("chain/index")).content().hasLineCount(2);
      assertVolume("restored", PRESENT);
      assertImage("vol.img", PRESENT);
      assertThat(snapshots("vol@"))
          .filteredOn(SnapshotDetail::finished)
          .extracting(SnapshotDetail::name)
          .containsExactly("vol@offsite-20270101");
    }
  }

  private Tool.Output backUp(ByteBuffer data, String date) throws IOException {
    write(data);
    return withServer(
            "set -- vol; date() { echo %s; }\n".formatted(date)
                + Manual.block("backups.md", "set -euo pipefail"))
        .run();
  }

  /** Returns a script whose backup server is a local directory. */
  private Tool withServer(String script) {
    return shell(
        "ssh() { shift; sh -c \"$*\"; }\n"
            + script
                .replace("/backup/", directory + "/server/")
                .replace("/var/cache", directory + "/cache")
                .replace("xargs -r mirrorctl", "xargs -r " + program()));
  }

  @Test
  void theTimerIsIndependentOfSummerTime() throws IOException {
    assertThat(Manual.block("backups.md", "backup@.timer")).containsPattern("OnCalendar=.* UTC\n");
  }

  private void aDamagedSnapshotReplacesNothing() throws Exception {
    invertFirstByteOfMonday();
    host.mirrorctl("attach", "vol", "--via=fuse").run();
    try {
      assertThat(shell(rollback).runUnchecked().status()).isEqualTo(1);
      assertImage("h1/run/attach/vol/device", PRESENT);
    } finally {
      host.mirrorctl("detach", "vol").run();
    }
    invertFirstByteOfMonday();
  }

  private void aMountedVolumeIsRolledBack() throws Exception {
    Path data = directory.resolve("my data");
    Path file = data.resolve("sub/file");
    host.mirrorctl("create", "fs", "--size=8M").run();
    host.mirrorctl(
            "attach",
            "fs",
            "--via=fuse",
            "--mkfs=ext4",
            "--at",
            data,
            "-o",
            "noatime,nosuid,commit=77")
        .run();
    try {
      Path bound = Files.createDirectory(directory.resolve("bound"));
      Tool.of("mount", "-o", "bind,ro", Files.createDirectory(data.resolve("sub")), bound).run();
      List<String> mounts = mounts(data, bound);
      Files.writeString(file, "old");
      host.mirrorctl("snapshot", "fs@old").run();
      Files.writeString(file, "new");

      try (var _ = Files.newInputStream(file)) {
        assertThat(host.mirrorctl("rollback", "fs@old", "--force").runUnchecked().status())
            .isEqualTo(1);
      }
      assertThat(rollBackWithSignal("TERM").status()).isEqualTo(1);
      assertThat(file).hasContent("new");
      assertThat(snapshots("fs@before-")).isEmpty();

      Files.writeString(file, "unsynced");
      assertThat(rollBackWithSignal("KILL").status()).isEqualTo(137);
      ClusterNodes.eventually(
          "the advice",
          () ->
              host.mirrorctl("status", "--json")
                  .runUnchecked()
                  .out()
                  .contains("mirrorctl rollback fs --reattach"));
      assertThat(bound).isEmptyDirectory();
      String result = host.mirrorctl("rollback", "fs@old", "--force", "--json").run().out();
      assertThat(bound.resolve("file")).hasContent("old");

      shell(ControlSocketJsonSettings.MAPPER.readTree(result).get("undoCommand").asString()).run();
      assertThat(file).hasContent("unsynced");

      // A failed ext4 shows an option that mount rejects, and a detach must keep the saved mounts.
      Tool.of("xfs_io", "-x", "-c", "shutdown", data).run();
      assertThat(rollBackWithSignal("KILL").status()).isEqualTo(137);
      host.mirrorctl("detach", "fs").run();
      host.mirrorctl("rollback", "fs", "--reattach").run();
      assertThat(mounts(data, bound)).isEqualTo(mounts);
      assertThat(directory.resolve("h1/run/attach/fs/suspended")).doesNotExist();

      aMountThatTheSnapshotLacksIsGivenUp(data, bound);
    } finally {
      host.mirrorctl("detach", "fs", "--force").runUnchecked();
    }
  }

  private void aMountThatTheSnapshotLacksIsGivenUp(Path data, Path bound) throws IOException {
    Path record = directory.resolve("h1/run/attach/fs/suspended");
    Path later = Files.createDirectory(directory.resolve("later"));
    Tool.of("mount", "--bind", Files.createDirectory(data.resolve("later")), later).run();

    assertThat(host.mirrorctl("rollback", "fs@old", "--force").runUnchecked().status())
        .isEqualTo(1);
    assertThat(bound.resolve("file")).hasContent("old");
    assertThat(record).content().contains("\"noatime,nosuid,commit=77\"");

    host.mirrorctl("rollback", "fs", "--reattach", "--skip-failed").run();
    assertThat(record).doesNotExist();
  }

  /** Runs a rollback that receives a signal when it has removed its first mount. */
  private Tool.Output rollBackWithSignal(String signal) throws IOException {
    Path programs = Files.createDirectories(directory.resolve(signal));
    Path umount =
        Files.writeString(
            programs.resolve("umount"),
            "#!/bin/sh\n/bin/umount \"$@\" && rm \"$0\" && kill -s " + signal + " $PPID\n");
    assertThat(umount.toFile().setExecutable(true)).isTrue();
    return host.mirrorctl("rollback", "fs@old", "--force")
        .environment("PATH", programs + ":" + System.getenv("PATH"))
        .runUnchecked();
  }

  private static List<String> mounts(Path... directories) {
    return Stream.of(directories)
        .map(one -> Tool.of("findmnt", "-o", "FSROOT,FSTYPE,OPTIONS", one).run().out())
        .toList();
  }

  private static String program() {
    return Jvm.mirrorctl().stream().map(ShellQuoter::quote).collect(joining(" "));
  }

  private Tool shell(String script) {
    String prelude = "set -e; mirrorctl() { %s \"$@\"; }\n".formatted(program());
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
