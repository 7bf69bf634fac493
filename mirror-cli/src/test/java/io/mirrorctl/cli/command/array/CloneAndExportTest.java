package io.mirrorctl.cli.command.array;

import static io.mirrorctl.cli.command.array.VolumeHosts.MIB;
import static io.mirrorctl.cli.command.array.VolumeHosts.eventually;
import static io.mirrorctl.cli.command.array.VolumeHosts.filled;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.cli.command.array.VolumeHosts.Host;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.format.NeverWrittenMark;
import io.mirrorctl.node.daemon.SnapshotName;
import io.mirrorctl.node.daemon.VolumeCopy;
import io.mirrorctl.node.daemon.control.NodeClient;
import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.atomic.AtomicReference;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests {@code export} and {@code create --from} with snapshots in a real cluster on XFS. */
@Tag("slow")
class CloneAndExportTest {
  private static final int BLOCK = 4096;
  private static final byte[] CONTENTS = Arrays.copyOf(filled(MIB, 7), 8 * MIB);

  @TempDir Path directory;
  private VolumeHosts hosts;
  private Host h1;
  private Host h2;
  private Path backups;
  private Path file;

  @BeforeEach
  void start() throws Exception {
    hosts = VolumeHosts.cluster(directory);
    hosts.withReflinks();
    backups = Files.createDirectory(directory.resolve("backups"));
    file = backups.resolve("db.img");
    h1 = hosts.start("h1", "p");
    h2 = hosts.start("h2", "p");
    h1.run(0, "create", "db", "--size=8M", "--sector-size=4096");
    h2.awaitCopiesIn("db", "h1:p", "h2:p");
    h1.write("db", 7);
    h1.run(0, "snapshot", "db@a");
    h1.write("db", 8);
  }

  @AfterEach
  void stop() throws IOException {
    hosts.close();
  }

  @Test
  void aSnapshotIsExportedAndClonedFromAHostWithoutACopy() throws Exception {
    Host h3 = hosts.start("h3", "p");
    h3.awaitCopiesIn("db", "h1:p", "h2:p");
    assertThat(h3.run(0, "export", "db@a", file).err()).contains("--sector-size 4096");
    assertThat(file).hasBinaryContent(CONTENTS);
    assertThat(PosixFilePermissions.toString(Files.getPosixFilePermissions(file)))
        .isEqualTo("rw-------");
    h3.run(4, "export", "db@a", file);
    h3.run(1, "export", "db@b", file, "--force");
    assertThat(list(backups)).containsExactly(file);

    h3.run(1, "create", "db", "--from=db@a");
    h3.run(1, "create", "test", "--from=db@a", "--size=4M");
    h3.run(1, "create", "test", "--from=db@a", "--sector-size=512");
    h3.run(0, "create", "test", "--from=db@a", "--dry-run");
    h3.run(0, "create", "test", "--from=db@a", "--size=12M");
    h1.awaitCopiesIn("test", "h1:p", "h2:p");
    h1.assertContents("test", 7);
    try (var device = h1.node().device("test")) {
      assertThat(device.blockSizes().minimum()).isEqualTo(BLOCK);
    }
    assertThat(h1.detail("test").sizeBytes()).isEqualTo(12 * MIB);
    try (var member = FileDevice.open(h1.files("p").getLast(), new DeviceAccess.ReadOnly())) {
      assertThat(NeverWrittenMark.isOn(member)).as("attach --mkfs would format it").isFalse();
    }

    h1.write("test", 9);
    h3.run(0, "create", "far", "h3:p", "h1:p", "--from=db@a");
    h3.assertContents("far", 7);
    eventually(() -> h3.run(0, "check", "far"));
    h1.assertContents("db", 8);

    // An export that is in progress keeps the snapshot, and a dead one does not.
    NodeClient client = new NodeClient(directory.resolve("h3/node.sock"));
    var export = new VolumeCopy.Export(SnapshotName.parse("db@full"));
    try (var device = h1.node().device("db")) {
      device.write(0, ByteBuffer.wrap(filled(8 * MIB, 1)), WriteOption.ONLY_DURABLE);
    }
    h1.run(0, "snapshot", "db@full");
    assertThatThrownBy(() ->
            client.download(
                export,
                VolumeCopy.Progress.class,
                _ -> {
                  h2.run(4, "delete", "db@full", "--force");
                  throw new IOException("cancelled");
                },
                (_, _) -> {}))
        .hasMessage("cancelled");
    eventually(() -> h2.run(0, "delete", "db@full", "--force"));
  }

  @Test
  void damageIsBypassedAndReportedUntilNoCopyIsCorrect() throws Exception {
    for (Host host : List.of(h1, h2)) {
      host.run(0, "sync", "db", "--pause"); // The first report would otherwise start the repair.
    }
    overwrite(h1, 3);
    punch(h1, 5);
    overwrite(h1, 1500);
    punch(h2, 6);
    overwrite(h2, 1600);

    var exported = h1.run(0, "export", "db@a", file, "--json");
    assertThat(file).hasBinaryContent(CONTENTS);
    assertThat(exported.err()).contains(image(h1).toString(), "24-31, 40-47");
    var cloned = h2.run(0, "create", "test", "--from=db@a", "--json");
    assertThat(cloned.json().get("faults")).hasSize(2);
    for (Host host : List.of(h1, h2)) {
      byte[] member = Files.readAllBytes(host.files("p").getLast());
      assertThat(Arrays.mismatch(member, MIB, 9 * MIB, CONTENTS, 0, 8 * MIB)).isNegative();
    }

    punch(h2, 3);
    Files.writeString(file, "older backup");
    assertThat(h1.run(1, "export", "db@a", file, "--force").err())
        .contains("sectors 24-31:", image(h1).toString(), image(h2).toString());
    assertThat(list(backups)).containsExactly(file);
    assertThat(file).hasContent("older backup");
    h1.run(1, "create", "bad", "--from=db@a");
    eventually(() -> assertThat(h1.files("p")).hasSize(2));
    eventually(() -> assertThat(h1.overview().volume("bad")).isEmpty());
  }

  @Test
  void aTruncatedImageIsBypassed() throws Exception {
    for (int length : List.of(4 * MIB + 512, MIB / 2)) {
      try (var image = new RandomAccessFile(image(h1).toFile(), "rw")) {
        image.setLength(length);
      }
      h1.run(0, "create", "test" + length, "--from=db@a");
      byte[] member = Files.readAllBytes(h1.files("p").getLast());
      assertThat(Arrays.mismatch(member, MIB, 9 * MIB, CONTENTS, 0, 8 * MIB)).isNegative();
    }
  }

  @Test
  void oneCopySufficesWithAndWithoutANode() throws Exception {
    h2.stop();
    h1.run(0, "export", "db@a", file);
    assertThat(file).hasBinaryContent(CONTENTS);
    assertThat(
            h1.run(0, "create", "test", "--from=db@a", "--json")
                .json()
                .get("missingMembers")
                .asInt())
        .isEqualTo(1);
    h1.assertContents("test", 7);
    h1.write("test", 9);
    h2.start();
    h2.awaitCopiesIn("test", "h1:p", "h2:p");
    h2.assertContents("test", 9);
    eventually(() -> assertThat(h1.overview().files()).isEmpty());

    h1.stopNode();
    h2.stop();
    h1.stopServers();
    Files.delete(file);
    h1.run(3, "export", "db@a", file);
    assertThat(h1.run(1, "export", "db@b", file, "--pool", h2.pool("p")).err()).contains("db@a");
    h1.run(0, "export", "db@a", file, "--pool", h2.pool("p"));
    assertThat(file).hasBinaryContent(CONTENTS);
    overwrite(h2, 0);
    h1.run(1, "export", "db@a", file, "--force", "--pool", h2.pool("p"));
    h1.run(0, "export", "db@a", file, "--force", "--pool", h2.pool("p"), "--pool", h1.pool("p"));
    assertThat(file).hasBinaryContent(CONTENTS);
  }

  private static List<Path> list(Path parent) throws IOException {
    try (Stream<Path> files = Files.list(parent)) {
      return files.toList();
    }
  }

  private static Path image(Host host) throws IOException {
    return list(host.pool("p")).stream()
        .filter(path -> path.toString().endsWith(".img"))
        .findFirst()
        .orElseThrow();
  }

  /** Repeats the attempt, because a pool server closes an image only after its reader has left. */
  private static FileDevice openImage(Host host) {
    var opened = new AtomicReference<FileDevice>();
    eventually(() -> opened.set(FileDevice.open(image(host), new DeviceAccess.Exclusive())));
    return opened.get();
  }

  private static void overwrite(Host host, long block) throws IOException {
    try (var image = openImage(host)) {
      image.write(block * BLOCK, ByteBuffer.wrap(filled(BLOCK, 0x55)));
    }
  }

  private static void punch(Host host, long block) throws IOException {
    try (var image = openImage(host)) {
      image.discard(block * BLOCK, BLOCK, WriteOption.NONE);
    }
  }
}
