package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.common.io.Closer;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.SnapshotChange;
import io.mirrorctl.node.daemon.VolumeChange;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** Mounts snapshots through a node that has no pool. */
@Timeout(value = 4 * TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class AttachSnapshotIT {
  @TempDir Path directory;
  private final Closer resources = Closer.create();
  private PoolHosts.Host storage;
  private NodeProcess node;
  private Path live;
  private Path old;

  @BeforeEach
  void start() throws Exception {
    HostPrerequisites.requireRoot();
    HostPrerequisites.requirePrograms(
        "losetup", "mkfs.ext4", "mkfs.xfs", "sfdisk", "partx", "udevadm");
    live = directory.resolve("live");
    old = directory.resolve("old");
    Path state = Files.createDirectory(directory.resolve("state"));
    Tool.of("mount", "-t", "tmpfs", "-o", "size=32m", "none", state).run();
    resources.register(() -> Tool.of("umount", "--lazy", state).run());
    var cluster = new PoolHosts(directory);
    resources.register(cluster::close);
    storage = cluster.add("h1");
    node = cluster.addWithoutPool("h2", command());
  }

  @AfterEach
  void stop() throws IOException {
    resources.close();
  }

  private List<String> command(Object... arguments) {
    List<String> command =
        new ArrayList<>(
            List.of(
                "env",
                "MIRRORCTL_RUNTIME_DIRECTORY=" + directory.resolve("run"),
                "MIRRORCTL_SOCKET=" + directory.resolve("h2.sock"),
                "XDG_STATE_HOME=" + directory.resolve("state")));
    command.addAll(Jvm.mirrorctl());
    List.of(arguments).forEach(argument -> command.add(argument.toString()));
    return command;
  }

  private Tool mirrorctl(Object... arguments) {
    return Tool.of(command(arguments));
  }

  private Path filesOf(String name) {
    return directory.resolve("run/attach").resolve(name);
  }

  private void detachAtEnd(String name) {
    resources.register(() -> {
      if (Files.exists(filesOf(name).resolve("state"))) {
        mirrorctl("detach", name, "--force").runUnchecked();
      }
    });
  }

  private Path attach(String name, Object... options) throws IOException {
    detachAtEnd(name);
    List<Object> arguments = new ArrayList<>(List.of("attach", name));
    arguments.addAll(List.of(options));
    mirrorctl(arguments.toArray()).run();
    return filesOf(name).resolve("device").toRealPath();
  }

  private void create(String volume, long bytes) throws Exception {
    var _ =
        ClusterNodes.ask(node, new VolumeChange.Create(volume, bytes, 1, 512, List.of(), false));
  }

  /** Unlike the command, the request does not sync, so the file exists only in the journal. */
  private void snapshotSyncedFile(String volume, String name) throws Exception {
    Tool.of("sync", Files.writeString(live.resolve("file"), "before")).run();
    var _ = ClusterNodes.ask(node, new SnapshotChange.Create(volume, name));
    Tool.of("sync", Files.writeString(live.resolve("file"), "after")).run();
  }

  private static int readDirectly(Path file) {
    return Tool.of("dd", "if=" + file, "of=/dev/null", "iflag=direct", "bs=4k", "count=1")
        .runUnchecked()
        .status();
  }

  private static void assertIgnoredByUdev(Path device) {
    assertThat(runUdev(device, "/dev/null")).contains("/dev/disk/by-uuid/");
    assertThat(runUdev(device, "../packaging/udev/11-mirrorctl-snapshot.rules"))
        .contains("DM_UDEV_DISABLE_OTHER_RULES_FLAG=1")
        .doesNotContain("/dev/disk/by-uuid/", "ID_FS_TYPE");
  }

  /** Returns the properties that udev assigns. It creates its links in a private {@code /dev}. */
  private static String runUdev(Path device, String rules) {
    String script =
        """
        mount -t tmpfs none /run
        mkdir -p /run/udev/rules.d /run/dev
        cat "$2" >/run/udev/rules.d/11-test.rules
        cp -a "$1" /dev/null /dev/urandom /run/dev/
        mount --no-mtab --bind /run/dev /dev
        udevadm test --action=change "/sys/class/block/${1#/dev/}"
        """;
    return Tool.of(
            "unshare",
            "--mount",
            "--net",
            "sh",
            "-ec",
            script,
            "sh",
            device,
            Path.of(rules).toAbsolutePath())
        .run()
        .out();
  }

  private void checkBesideVolume(String type) throws Exception {
    String snapshot = type + "@a";
    create(type, 300 << 20);
    var _ = attach(type, "--at", live, "--mkfs", type);
    snapshotSyncedFile(type, "a");
    assertThat(mirrorctl("attach", snapshot, "--via", "nbd").runUnchecked().status()).isEqualTo(2);
    Path device = attach(snapshot, "--at", old, "-o", "suid,dev");
    assertThat(Tool.of("findmnt", "-no", "OPTIONS", old).run().out()).contains("nosuid,nodev");
    assertIgnoredByUdev(device);
    assertThat(old.resolve("file")).hasContent("before");
    assertThat(live.resolve("file")).hasContent("after");
    assertThat(Files.getFileStore(old).isReadOnly()).isTrue();
    mirrorctl("detach", type).run();
  }

  @Tag("slow")
  @Test
  void aSyncedXfsFileIsReadableUntilTheNodeIsKilled() throws Exception {
    checkBesideVolume("xfs");
    assertThat(readDirectly(old.resolve("file"))).isZero();
    assertThatThrownBy(
            () -> ClusterNodes.ask(storage.node(), new SnapshotChange.Delete("xfs", "a")))
        .isInstanceOfSatisfying(
            CommandException.class, e -> assertThat(e.code()).isEqualTo(ExitCode.PROTECTED));
    node.kill();
    assertThat(readDirectly(old.resolve("file"))).isOne();
    mirrorctl("detach", "xfs@a").run();
    assertThat(old).isEmptyDirectory();
    assertThat(filesOf("xfs@a")).doesNotExist();
  }

  @Tag("nightly")
  @Test
  void aSyncedExt4FileIsReadableUntilTheDetach() throws Exception {
    checkBesideVolume("ext4");
    mirrorctl("detach", "ext4@a").run();
    var _ = ClusterNodes.ask(node, new SnapshotChange.Delete("ext4", "a"));
  }

  @Tag("nightly")
  @Test
  void aPartitionOfADeletedVolumeOutlastsFaults() throws Exception {
    String name = "x".repeat(64);
    String snapshot = "vm@" + name;
    create("vm", 64 << 20);
    Path disk = attach("vm");
    Tool.of("sfdisk", "--no-reread", "--no-tell-kernel", disk).input(",16M\n").run();
    Tool.of("partx", "-u", disk).run();
    Tool.of("mkfs.ext4", "-q", disk + "p1").run();
    Tool.of("mount", disk + "p1", Files.createDirectory(live)).run();
    snapshotSyncedFile("vm", name);
    mirrorctl("detach", "vm").run();
    mirrorctl("delete", "vm", "--force").run();

    assertThat(mirrorctl("attach", "vm@absent").runUnchecked().status()).isOne();
    assertThat(mirrorctl("attach", snapshot, "--at", old).runUnchecked().status()).isOne();
    disk = attach(snapshot);
    assertThat(mirrorctl("attach", snapshot).runUnchecked().status()).isOne();
    Tool.of("partx", "-a", disk).run();
    assertIgnoredByUdev(Path.of(disk + "p1"));
    Tool.of("mount", "-o", "ro", disk + "p1", old).run();
    assertThat(old.resolve("file")).hasContent("before");

    Tool fill =
        Tool.of(
            "dd", "if=/dev/urandom", "of=" + disk, "oflag=direct", "bs=1M", "seek=20", "count=20");
    assertThat(fill.runUnchecked().status()).as("a write to a full overlay").isOne();
    assertThat(readDirectly(old.resolve("file"))).isZero();

    Path partitionTable = disk; // The first block is not in the overlay.
    storage.server().kill();
    assertThat(readDirectly(partitionTable)).isOne();
    storage.server().restart();
    ClusterNodes.eventually("a read", () -> readDirectly(partitionTable) == 0);
    assertThat(mirrorctl("delete", snapshot, "--force").runUnchecked().status()).isEqualTo(4);

    mirrorctl("detach", snapshot, "--force").run();
    var _ = ClusterNodes.ask(node, new SnapshotChange.Delete("vm", name));
  }

  @Tag("nightly")
  @Test
  void theServiceKeepsTheOverlayAcrossWorkersButNotAcrossNodes() throws Exception {
    create("db", 1L << 30);
    var _ = ClusterNodes.ask(node, new SnapshotChange.Create("db", "a"));
    mirrorctl("stop", "db").run();
    Files.createDirectory(directory.resolve("run-attachments"));
    Background attach = background("attach", "db@a");
    while (attach.isAlive()) { // The service exits if the command is slow to start.
      Background service = background("attach-service", "run");
      ClusterNodes.eventually("an exit", () -> !attach.isAlive() || !service.isAlive());
    }
    detachAtEnd("db@a");
    Path disk = filesOf("db@a").resolve("device").toRealPath();
    Tool.of("dd", "of=" + disk, "oflag=direct", "conv=sync,fsync").input("overlay").run();
    mirrorctl("attach-service", "reload").run();
    assertThat(Tool.of("dd", "if=" + disk, "iflag=direct", "count=1").run().out())
        .startsWith("overlay");
    assertThat(mirrorctl("attach", "--list").run().out()).contains("db@a", disk.toString());

    assertThat(node.terminate()).isZero();
    node.restart();
    assertThat(readDirectly(disk)).isOne();
    ClusterNodes.eventually(
        "the warning",
        () -> mirrorctl("status").runUnchecked().out().contains("snapshot-attachment-failed"));
    mirrorctl("attach-service", "stop").run();
    assertThat(filesOf("db@a").resolve("state")).doesNotExist();
  }

  private Background background(Object... arguments) {
    Background process = Background.start(command(arguments), directory.resolve("attach.log"));
    resources.register(process::close);
    return process;
  }
}
