package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.attach.XfsUuidCheck;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.NewArray;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.block.MountPoint;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.pool.MountedImage;
import io.mirrorctl.node.MirrorNode;
import io.mirrorctl.tiers.Repetition;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Random;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests file systems on attached arrays while the nodes that serve the arrays are killed. */
@Tag("slow")
class AttachIT {
  @TempDir Path directory;
  private Path mountPoint;

  @BeforeAll
  static void checkTheHost() {
    HostPrerequisites.requireRoot();
    HostPrerequisites.requirePrograms("losetup", "mkfs.ext4");
  }

  @BeforeEach
  void prepare() throws IOException {
    mountPoint = Files.createDirectory(directory.resolve("mnt"));
  }

  @AfterEach
  void detach() {
    mirrorctl("detach", "m", "--force").runUnchecked();
    mirrorctl("detach", "v", "--force").runUnchecked();
  }

  private Tool mirrorctl(Object... arguments) {
    List<Object> command = new ArrayList<>(Jvm.mirrorctl());
    command.addAll(List.of(arguments));
    return Tool.of(command).environment("MIRRORCTL_RUNTIME_DIRECTORY", directory.resolve("run"));
  }

  private Path device(String array) {
    return directory.resolve("run/attach").resolve(array).resolve("device");
  }

  @Test
  void writesFailOverToAnotherNodeWhenTheirNodeIsKilled() throws Exception {
    List<Path> disks =
        TestArrayCreator.create(directory, 96 << 20, 2, BitmapKind.CLUSTERED, 256 << 10);
    try (SharedArrayNodes nodes =
        SharedArrayNodes.start(directory, disks, Duration.ofSeconds(9), 2)) {
      mirrorctl("attach", "m", "--nbd", nbd(nodes.node(0)), "--nbd", nbd(nodes.node(1))).run();
      Tool.of("mkfs.ext4", "-q", device("m")).run();
      Tool.Output again =
          mirrorctl("attach", "m", "--nbd", nbd(nodes.node(0)), "--at", mountPoint).runUnchecked();
      assertThat(again.err()).contains("to mount it: mount /dev/", " " + mountPoint);
      Tool.of("mount", device("m"), mountPoint).run();
      grow("m", disks, 128 << 20, nodes.node(1));

      writeWhile(() -> nodes.node(0).kill());

      assertThat(mirrorctl("attach", "--list").run().out()).contains(nbd(nodes.node(1)));
      Tool.Output stop =
          mirrorctl("stop", "m", "--socket", nodes.node(1).ready().socket()).runUnchecked();
      assertThat(stop.status()).as(stop.err()).isEqualTo(4);
      assertThat(stop.err()).contains("mirrorctl detach m");
      mirrorctl("detach", "m").run();
      assertThat(Mounts.isMountPoint(mountPoint)).isFalse();
      mirrorctl("attach", "m", "--nbd", nbd(nodes.node(1)), "--at", mountPoint).run();
      assertFilesIntact();
      mirrorctl("detach", "m").run();
    }
  }

  @Test
  void xfsSurvivesARestartOfTheOnlyNode() throws Exception {
    HostPrerequisites.require(
        Files.readString(Path.of("/proc/filesystems")).contains("\txfs\n"), "a kernel with XFS");
    HostPrerequisites.requirePrograms("mkfs.xfs");
    List<Path> disks =
        TestArrayCreator.create(directory, 320 << 20, 2, BitmapKind.INTERNAL, 1 << 20);
    try (ServedArray array = ServedArray.start(directory, disks)) {
      mirrorctl("attach", "v", "--socket", array.node().ready().socket()).run();
      Tool.of("mkfs.xfs", "-q", "-K", device("v")).run();
      Tool.of("mount", device("v"), mountPoint).run();

      long before = mountPoint.toFile().getTotalSpace();
      writeWhile(() -> {
        array.node().kill();
        array.node().restart();
        grow("v", disks, 352 << 20, array.node());
        mirrorctl("grow", "v", "--resize-fs", "--socket", array.node().ready().socket()).run();
      });
      assertThat(mountPoint.toFile().getTotalSpace()).isGreaterThan(before);
      assertMeasured("v");

      Path other = Files.createDirectory(directory.resolve("other"));
      try (var namesake =
          ServedArray.start(
              other, TestArrayCreator.create(other, 8 << 20, 2, BitmapKind.INTERNAL, 1 << 20))) {
        var socket = namesake.node().ready().socket();
        assertThat(
                mirrorctl("grow", "v", "--resize-fs", "--dry-run", "--socket", socket)
                    .runUnchecked())
            .satisfies(refusal -> {
              assertThat(refusal.status()).isEqualTo(1);
              assertThat(refusal.err()).doesNotContain(mountPoint.toString());
            });
      }
      Tool.of("mount", "-o", "remount,ro", mountPoint).run();
      Tool.Output readOnly =
          mirrorctl(
                  "grow",
                  "v",
                  "--resize-fs",
                  "--dry-run",
                  "--socket",
                  array.node().ready().socket())
              .runUnchecked();
      assertThat(readOnly.status()).isEqualTo(1);
      assertThat(readOnly.err()).contains("remount,rw");

      mirrorctl("detach", "v").run();
      mirrorctl("attach", "v", "--nbd", nbd(array.node()), "--at", mountPoint).run();
      assertFilesIntact();
      Tool.Output second = mirrorctl("attach", "v", "--nbd", nbd(array.node())).runUnchecked();
      assertThat(second.status()).isEqualTo(1);
      assertThat(second.err()).contains("v: this host has already attached the array");
      mirrorctl("detach", "v").run();
    }
  }

  @Test
  void anXfsCloneMountsBesideAnAttachmentButNotBesideAnotherKindOfDevice() throws Exception {
    HostPrerequisites.requirePrograms("nbdcopy");
    Path beside = Files.createDirectory(directory.resolve("beside"));
    Path socket = directory.resolve("nbd");
    try (MountedImage image = MountedImage.create(directory, "xfs", 512);
        MirrorNode node = MirrorNode.local("n")) {
      Files.writeString(image.directory().resolve("report"), "kept");
      image.unmount();
      String nbd = "unix:" + socket;
      var _ = node.serveNbd(nbd);
      for (String array : List.of("v", "m")) {
        List<Path> disks =
            TestArrayCreator.files(Files.createDirectory(directory.resolve(array)), 320 << 20, 2);
        var _ =
            node.create(
                NewArray.of(array, disks.getFirst().toString(), disks.getLast().toString())
                    .withAssumeClean());
        Tool.of(
                "nbdcopy",
                "--destination-is-zero",
                image.device(),
                "nbd+unix:///%s?socket=%s".formatted(array, socket))
            .run();
      }

      image.mount();
      Tool.Output refused =
          mirrorctl("attach", "v", "--nbd", nbd, "--at", mountPoint).runUnchecked();
      assertThat(refused.status()).isEqualTo(1);
      assertThat(refused.err()).contains(image.device().toString(), "-o nouuid");
      image.unmount();

      mirrorctl("attach", "v", "--nbd", nbd, "--at", mountPoint).run();
      assertThatThrownBy(image::mount).isInstanceOf(IOException.class);
      mirrorctl("attach", "m", "--nbd", nbd, "--at", beside, "--mkfs", "xfs").run();
      assertThat(beside.resolve("report")).hasContent("kept");
      assertThat(MountPoint.all())
          .filteredOn(mount ->
              mount.path().startsWith(directory) && XfsUuidCheck.isDisabledIn(mount.options()))
          .extracting(MountPoint::path)
          .containsExactly(beside);
      mirrorctl("detach", "m").run();
      mirrorctl("detach", "v").run();
    }
  }

  @Repetition(of = "xfsSurvivesARestartOfTheOnlyNode")
  @Test
  void theNewSpaceIsReadableAfterTheArrayGrowsUnderContinuousWrites() throws Exception {
    HostPrerequisites.requirePrograms("fio");
    List<Path> disks =
        TestArrayCreator.create(directory, 32 << 20, 2, BitmapKind.INTERNAL, 1 << 20);
    try (ServedArray array = ServedArray.start(directory, disks)) {
      mirrorctl("attach", "v", "--socket", array.node().ready().socket()).run();
      Process writer =
          new ProcessBuilder(
                  "fio",
                  "--name=load",
                  "--filename=" + device("v"),
                  "--size=8M",
                  "--rw=randwrite",
                  "--direct=1",
                  "--ioengine=libaio",
                  "--iodepth=32",
                  "--thread",
                  "--time_based",
                  "--runtime=" + TestTimeout.SECONDS)
              .redirectOutput(ProcessBuilder.Redirect.DISCARD)
              .redirectError(ProcessBuilder.Redirect.INHERIT)
              .start();
      try {
        for (int mebibytes = 40; mebibytes <= 56; mebibytes += 8) {
          grow("v", disks, (long) mebibytes << 20, array.node());
        }
        assertThat(writer.isAlive()).as("the writer is still running").isTrue();
      } finally {
        writer.destroy();
        writer.waitFor();
      }
      mirrorctl("detach", "v").run();
    }
  }

  /** Grows the array, and waits until the attached device has also grown. */
  private void grow(String array, List<Path> disks, long bytes, NodeProcess by) {
    long before = size(array);
    disks.forEach(disk -> Tool.of("truncate", "--size=" + bytes, disk).run());
    mirrorctl("grow", array, "--size", "max", "--socket", by.ready().socket()).run();
    Awaitility.await("the size").atMost(TestTimeout.AFTER).until(() -> size(array) > before);
    long last = size(array) - 4096;
    Tool.of("dd", "if=" + device(array), "of=/dev/null", "bs=4096", "skip=" + last / 4096).run();
  }

  /** Checks that the supervisor stores the size of the file system for the node. */
  private void assertMeasured(String array) throws IOException {
    Path usage = device(array).resolveSibling("usage");
    Files.deleteIfExists(usage);
    String expected = "0.bytes.total=" + mountPoint.toFile().getTotalSpace();
    Awaitility.await("a measurement")
        .atMost(TestTimeout.AFTER)
        .until(() -> Files.exists(usage) && Files.readAllLines(usage).contains(expected));
  }

  private long size(String array) {
    return Long.parseLong(Tool.of("blockdev", "--getsize64", device(array)).run().out().strip());
  }

  private static String nbd(NodeProcess node) {
    return node.ready().nbd().getFirst();
  }

  /** Writes files before, during and after a fault. Every second file is not synced. */
  private void writeWhile(Runnable fault) {
    var stopped = new AtomicBoolean();
    var written = new AtomicInteger();
    var writer =
        CompletableFuture.runAsync(() -> {
          while (!stopped.get()) {
            write(written.get());
            written.incrementAndGet();
          }
        });
    await("files before", writer, written, 10);
    fault.run();
    await("files after", writer, written, written.get() + 20);
    stopped.set(true);
    writer.join();
  }

  private static void await(
      String what, CompletableFuture<?> writer, AtomicInteger written, int number) {
    Awaitility.await(what)
        .atMost(TestTimeout.AFTER)
        .until(() -> writer.isDone() || written.get() >= number);
    assertThat(writer).isNotDone();
  }

  private void write(int number) {
    try {
      Path file = mountPoint.resolve("file" + number % 100);
      if (number % 2 == 0) {
        Files.write(file, content(number), StandardOpenOption.CREATE, StandardOpenOption.SYNC);
      } else {
        Files.write(file, content(number));
      }
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  private static byte[] content(int number) {
    byte[] content = new byte[100_000];
    new Random(number).nextBytes(content);
    return ByteBuffer.wrap(content).putInt(number).array();
  }

  private void assertFilesIntact() throws IOException {
    for (int index = 0; Files.exists(mountPoint.resolve("file" + index)); index++) {
      byte[] found = Files.readAllBytes(mountPoint.resolve("file" + index));
      int number = ByteBuffer.wrap(found).getInt();
      assertThat(number % 100).isEqualTo(index);
      assertThat(found).isEqualTo(content(number));
    }
    assertThat(mountPoint.resolve("file20")).exists();
  }
}
