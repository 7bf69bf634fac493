package io.mirrorctl.node.daemon.disks;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.common.util.concurrent.Uninterruptibles;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.NewFiles;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.nbd.server.NbdServerConfig;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.daemon.process.DiskServer;
import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicInteger;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

class MemberDiskScannerTest {
  private static final int BYTES = 8 << 20;

  @TempDir Path directory;

  private Path file(String name) throws IOException {
    Path file = directory.resolve(name);
    Files.createDirectories(file.getParent());
    try (var made = new RandomAccessFile(file.toFile(), "rw")) {
      made.setLength(BYTES);
    }
    return file;
  }

  /**
   * Makes the files the members of a new array, which belongs to a cluster if the bitmap is
   * clustered.
   */
  private void createArray(BitmapKind kind, Path... files) throws IOException {
    new NewFiles(List.of(files), BYTES, 64 << 10).make("host:m", kind, "lab", 4, Env.system());
  }

  private MemberDiskScanner scanner(Object... patterns) {
    return new MemberDiskScanner(
        Arrays.stream(patterns).map(Object::toString).toList(), DiskOpener.DEFAULT, Env.system());
  }

  private static List<String> disks(MemberDiskScanner.Result scanResult) {
    return scanResult.members().stream().map(MemberDiskScanner.FoundMember::disk).toList();
  }

  @Test
  void aDiskWithWildcardsInItsNameCanBeNamedAlone() throws IOException {
    for (String name : List.of("d[2].img", "d*", "a\\b", "a\\?{c}", "plain")) {
      Path disk = file("here/" + name);
      assertThat(DiskSearchPatterns.expand(List.of(DiskSearchPatterns.literal(disk.toString()))))
          .containsExactly(disk.toString());
    }
    assertThat(DiskSearchPatterns.literal("nbd://[::1]:10809/d*"))
        .isEqualTo("nbd://[::1]:10809/d*");
  }

  @Test
  void membersAreFoundAmongTheDisksThatMatchAPattern() throws IOException {
    Path b = file("b.img");
    Path a = file("a.img");
    createArray(BitmapKind.CLUSTERED, a, b);
    file("c.img");
    createArray(BitmapKind.INTERNAL, file("d.raw"));

    MemberDiskScanner.Result scanResult = scanner(directory.resolve("*.img")).probe();

    assertThat(scanResult.probedCount()).isEqualTo(3);
    assertThat(scanResult.exclusions()).isEmpty();
    assertThat(disks(scanResult)).containsExactly(a.toString(), b.toString());
    assertThat(scanResult.members().getFirst().kind()).isEqualTo(BitmapKind.CLUSTERED);
    assertThat(scanResult.members().getFirst().cluster()).isEqualTo("lab");
  }

  @Test
  void aDiskIsFoundByItsOwnUuidWhereverItIs() throws IOException {
    Path a = file("x/1/a.img");
    Path b = file("x/2/b.img");
    createArray(BitmapKind.INTERNAL, a, b);
    var scanner = scanner(directory.resolve("x/?/*"));
    UUID second = scanner.probe().members().get(1).superblock().deviceUuid();

    assertThat(scanner.find(second)).contains(b.toString());
    assertThat(scanner.find(new UUID(1, 2))).isEmpty();
  }

  @Test
  void neitherOfTwoCopiesOfADiskIsChosen() throws IOException {
    Path a = file("a.img");
    createArray(BitmapKind.INTERNAL, a);
    UUID uuid = scanner(a).probe().members().getFirst().superblock().deviceUuid();
    Files.copy(a, directory.resolve("copy.img"));

    assertThat(scanner(directory.resolve("*.img")).find(uuid)).isEmpty();
  }

  @Test
  void aDiskWithSeveralPathsIsOneDiskAndHasTheNameOfTheFirst() throws IOException {
    Path a = file("a.img");
    createArray(BitmapKind.INTERNAL, a);
    Path link = Files.createSymbolicLink(directory.resolve("by-id"), a);

    assertThat(disks(scanner(link, a).probe())).containsExactly(link.toString());
    assertThat(disks(scanner(a, link).probe())).containsExactly(a.toString());
  }

  @Test
  @Timeout(TestTimeout.SECONDS)
  void aFileThatIsNotADiskIsNeverOpened() throws IOException, InterruptedException {
    Path pipe = directory.resolve("pipe.img"); // Opening the FIFO would wait for a writer.
    assertThat(new ProcessBuilder("mkfifo", pipe.toString()).start().waitFor()).isZero();
    Files.createDirectory(directory.resolve("directory.img"));

    assertThat(scanner(directory.resolve("*.img"), pipe, "/dev/zero").probe().probedCount())
        .isZero();
  }

  @Test
  void hiddenFilesAndMissingDirectoriesMatchNothing() throws IOException {
    createArray(BitmapKind.INTERNAL, file(".a.img"));

    assertThat(
            scanner(directory.resolve("*"), directory.resolve("no/*/such")).probe().probedCount())
        .isZero();
    assertThat(scanner(directory.resolve(".*")).probe().members()).hasSize(1);
  }

  @Test
  void aDiskInUseIsStillProbed() throws IOException {
    Path a = file("a.img");
    createArray(BitmapKind.INTERNAL, a);

    try (var _ = FileDevice.open(a, new DeviceAccess.Exclusive())) {
      assertThat(scanner(a).probe().members()).hasSize(1);
    }
  }

  @Test
  void aDiskBehindAServerIsFoundAndAnUnreachableServerIsNamed() throws IOException {
    Path a = file("a.img");
    createArray(BitmapKind.INTERNAL, a);
    Path socket = directory.resolve("nbd.sock");
    var config =
        new DiskServer.Config(
            a,
            "a",
            directory.resolve("a.fences"),
            false,
            false,
            NbdServerConfig.on(new Endpoint.Unix(socket)),
            Optional.empty());
    String reachable = "nbd+unix:///a?socket=" + socket;
    String unreachable = "nbd+unix:///a?socket=" + directory.resolve("away.sock");

    try (var _ = DiskServer.start(config, Env.system())) {
      MemberDiskScanner.Result scanResult = scanner(unreachable, reachable).probe();

      assertThat(disks(scanResult)).containsExactly(reachable);
      assertThat(scanResult.exclusions()).singleElement().asString().contains("away.sock");
    }
  }

  @Test
  @Timeout(TestTimeout.SECONDS)
  void aHungDiskIsSkippedUntilItResponds() throws IOException {
    Path a = file("a.img");
    Path hanging = file("b.img");
    createArray(BitmapKind.INTERNAL, a, hanging);
    var release = new CountDownLatch(1);
    var opened = new AtomicInteger();
    OpenDiskSet.Opener opener =
        disk -> {
          if (disk.equals(hanging.toString())) {
            opened.incrementAndGet();
            Uninterruptibles.awaitUninterruptibly(release);
          }
          return DiskOpener.DEFAULT.open(disk, new DeviceAccess.ReadOnly());
        };
    List<String> patterns = List.of(directory.resolve("*.img").toString());
    var scanner = new MemberDiskScanner(patterns, opener, Duration.ofSeconds(2), Env.system());

    for (int i = 0; i < 3; i++) {
      assertThat(scanner.probe().exclusions()).contains(hanging + ": it does not answer");
    }
    assertThat(opened).hasValue(1); // Each further attempt would block another thread.
    release.countDown();
    Awaitility.await().until(() -> scanner.probe().members().size() == 2);
  }

  @Test
  void aRelativePatternIsRejected() {
    assertThatThrownBy(() -> scanner("a.img"))
        .isInstanceOf(IllegalArgumentException.class)
        .hasMessageContaining("absolute path");
    assertThatThrownBy(() -> scanner("/dev/[a"))
        .isInstanceOf(IllegalArgumentException.class)
        .hasMessageContaining("/dev/[a");
  }
}
