package io.mirrorctl.cli.command.array;

import static io.mirrorctl.cli.command.array.VolumeHosts.MIB;
import static io.mirrorctl.cli.command.array.VolumeHosts.eventually;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cli.command.array.VolumeHosts.Host;
import io.mirrorctl.core.block.HostCommands;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.node.daemon.SnapshotChange;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.BitSet;
import java.util.List;
import java.util.SplittableRandom;
import java.util.stream.Stream;
import java.util.zip.CRC32;
import java.util.zip.CRC32C;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import tools.jackson.databind.JsonNode;

/** Tests {@code export --qcow2} and its restore with pools on XFS, and with QEMU's programs. */
@Tag("slow")
class IncrementalExportTest {
  private static final int BLOCK = 4096;

  @TempDir Path directory;
  private final SplittableRandom random = new SplittableRandom(1);
  private VolumeHosts hosts;
  private Host host;
  private Path backups;
  private byte[] expected;

  @BeforeEach
  void prepare() throws IOException {
    HostPrerequisites.requirePrograms("qemu-img", "qemu-nbd");
    backups = Files.createDirectory(directory.resolve("backups"));
  }

  @AfterEach
  void stop() throws IOException {
    if (hosts != null) {
      hosts.close();
    }
  }

  private void create(VolumeHosts fixture, int bytes) throws Exception {
    hosts = fixture;
    host = hosts.withReflinks().start("h1", "p");
    host.run(
        0, "create", "db", "--members=1", "--size=" + bytes / 1024 + "K", "--sector-size=4096");
    expected = new byte[bytes];
    write(0, bytes);
    snapshot("s0");
  }

  @Test
  void thirtyIncrementsEqualAFullExport() throws Exception {
    create(VolumeHosts.standalone(directory), 2 * MIB + BLOCK);
    JsonNode newest = export(host, "s0");
    for (int day = 1; day <= 30; day++) {
      change(day);
      snapshot("s" + day);
      String previous = path(newest).getFileName().toString();
      newest = export(host, "s" + day, "--since=s" + (day - 1));
      assertThat(newest.get("backingFile").asString()).isEqualTo(previous);
      assertThat(newest.get("increment").asInt()).isEqualTo(day);
      assertThat(newest.get("fileBytes").asLong()).isLessThan(MIB / 4);
      assertQemuReads(newest);
    }
    shell("sha256sum --strict -c *.sha256");
    assertQemuReads(export(host, "s30"));

    host.run(0, "create", "restored", "--members=1", "--from", path(newest));
    try (var device = host.node().device("restored")) {
      var data = ByteBuffer.allocate((int) device.sizeBytes());
      device.read(0, data);
      assertThat(Arrays.mismatch(data.array(), expected)).isNegative();
      assertThat(device.blockSizes().minimum()).isEqualTo(BLOCK);
    }
    shell("printf altered | dd of=$(ls *.inc1.qcow2) bs=1 seek=20000 conv=notrunc");
    host.run(1, "create", "bad", "--members=1", "--from", path(newest));
    assertThat(host.arrays()).doesNotContain("bad");
  }

  private void change(int day) throws IOException {
    switch (day) {
      case 3 -> changeButKeepChecksum(5 * BLOCK);
      case 5 -> {} // Nothing changes.
      case 7 -> store(0, expected.length); // Rewritten data is not a change.
      case 10, 20 -> {
        expected = Arrays.copyOf(expected, expected.length + MIB + BLOCK);
        host.run(0, "grow", "db", "--size=" + expected.length / 1024 + "K");
      }
      case 11 -> write(expected.length - BLOCK, BLOCK);
      case 15 -> {
        try (var device = host.node().device("db")) {
          device.discard(BLOCK, 3 * MIB / 2, WriteOption.ONLY_DURABLE);
        }
        Arrays.fill(expected, BLOCK, BLOCK + 3 * MIB / 2, (byte) 0);
      }
      default ->
          write(random.nextInt(expected.length / BLOCK - 9) * BLOCK, random.nextInt(1, 9) * BLOCK);
    }
  }

  /** Adds the product of the polynomials of CRC-32 and CRC-32C to a block. */
  private void changeButKeepChecksum(int offset) throws IOException {
    List<Long> before = checksums(offset);
    for (int i : BitSet.valueOf(new long[] {0x1db710641L}).stream().toArray()) {
      for (int j : BitSet.valueOf(new long[] {0x105ec76f1L}).stream().toArray()) {
        expected[offset + (i + j) / 8] ^= (byte) (1 << ((i + j) % 8));
      }
    }
    assertThat(checksums(offset)).isEqualTo(before);
    store(offset, BLOCK);
  }

  private List<Long> checksums(int offset) {
    return Stream.of(new CRC32(), new CRC32C())
        .map(crc -> {
          crc.update(expected, offset, BLOCK);
          return crc.getValue();
        })
        .toList();
  }

  @Test
  void anotherHostContinuesTheChainAtTheCostOfTheChange() throws Exception {
    create(VolumeHosts.cluster(directory), 50 * MIB);
    assertThat(export(host, "s0").get("backingFile").isNull()).isTrue();
    write(32 * MIB - 5 * BLOCK, expected.length / 100);
    snapshot("s1");
    Host standby = hosts.start("h2");
    shell("mv *.qcow2 ..");
    // The node may at first also read its member, to compute checksums.
    eventually(() -> {
      shell("rm -f *.inc1.*");
      long before = bytesReadFromPools();
      assertThat(export(standby, "s1", "--since=db@s0").get("fileBytes").asLong())
          .isLessThan(expected.length * 3L / 100);
      assertThat(bytesReadFromPools() - before).isBetween(1L, expected.length * 3L / 100);
    });
    shell("mv ../*.qcow2 .");
    JsonNode repeated = export(host, "s1", "--since=s0");
    assertThat(repeated.get("existed").asBoolean()).isTrue();
    assertQemuReads(repeated);
  }

  private long bytesReadFromPools() throws IOException {
    Path counters =
        Path.of("/sys/class/block").resolve(hosts.xfs().device().getFileName()).resolve("stat");
    return 512 * Long.parseLong(Files.readString(counters).strip().split("\\s+", -1)[2]);
  }

  @Test
  void aRefusedExportWritesNothing() throws Exception {
    create(VolumeHosts.standalone(directory), MIB);
    snapshot("s1");
    host.run(2, "export", "db@s1", backups, "--since=s0");
    host.run(2, "export", "db@s1", "-", "--qcow2");
    for (String option :
        List.of("--force", "--since=", "--since=../x", "--pool=" + host.pool("p"))) {
      host.run(2, "export", "db@s1", backups, "--qcow2", option);
    }
    host.run(1, "export", "db@s1", backups.resolve("missing"), "--qcow2");
    host.run(4, "export", "db@s1", host.pool("p"), "--qcow2");
    host.run(1, "export", "db@missing", backups, "--qcow2");
    assertNoIncrement("s1", "s0");
    assertThat(backups).isEmptyDirectory();

    assertQemuReads(export(host, "s0"));
    assertNoIncrement("s0", "s0");
    assertNoIncrement("s1", "missing");
    assertNoIncrement("s1", "other@s0");
    // The names of the volume and of the base are used again.
    host.run(0, "delete", "db", "--force");
    host.run(0, "create", "db", "--members=1", "--from=db@s0");
    snapshot("s2");
    assertNoIncrement("s2", "s0");
    host.run(0, "delete", "db@s0", "--force");
    snapshot("s0");
    assertNoIncrement("s2", "s0");
    assertThat(backups.toFile().list()).hasSize(2);
    assertQemuReads(export(host, "s2"));
  }

  private void assertNoIncrement(String name, String base) {
    assertThat(host.run(1, "export", "db@" + name, backups, "--qcow2", "--since", base).err())
        .contains("--since");
  }

  private void write(int offset, int length) throws IOException {
    byte[] data = new byte[length];
    random.nextBytes(data);
    System.arraycopy(data, 0, expected, offset, length);
    store(offset, length);
  }

  private void store(int offset, int length) throws IOException {
    try (var device = host.node().device("db")) {
      for (int done = 0; done < length; done += MIB) {
        device.write(
            offset + done,
            ByteBuffer.wrap(expected).slice(offset + done, Math.min(MIB, length - done)));
      }
      device.flush();
    }
  }

  private void snapshot(String name) throws IOException {
    var _ = host.node().execute(new SnapshotChange.Create("db", name));
  }

  private JsonNode export(Host on, String name, String... options) {
    Stream<Object> command = Stream.of("export", "db@" + name, backups, "--qcow2", "--json");
    return on.run(0, Stream.concat(command, Stream.of(options)).toArray()).json();
  }

  private static Path path(JsonNode backup) {
    return Path.of(backup.get("path").asString());
  }

  private void assertQemuReads(JsonNode backup) throws IOException {
    shell(
        "qemu-img check %1$s; qemu-img convert -O raw %1$s ../raw"
            .formatted(path(backup).getFileName()));
    assertThat(Arrays.mismatch(Files.readAllBytes(directory.resolve("raw")), expected))
        .as("the first wrong byte of %s", path(backup))
        .isNegative();
  }

  private void shell(String script) throws IOException {
    HostCommands.run("sh", "-ec", "cd \"$0\"; " + script, backups.toString());
  }
}
