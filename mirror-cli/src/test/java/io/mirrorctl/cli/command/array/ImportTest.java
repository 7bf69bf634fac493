package io.mirrorctl.cli.command.array;

import static io.mirrorctl.cli.command.array.VolumeHosts.MIB;
import static io.mirrorctl.cli.command.array.VolumeHosts.eventually;
import static io.mirrorctl.cli.command.array.VolumeHosts.filled;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.cli.command.array.VolumeHosts.Host;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.copy.ImageSource;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.SuperblockExtension;
import io.mirrorctl.core.format.SuperblockReadResult;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.daemon.VolumeCopy;
import io.mirrorctl.node.daemon.control.NodeClient;
import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.HexFormat;
import java.util.List;
import java.util.SplittableRandom;
import java.util.UUID;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests {@code create --from FILE} on a single host. */
class ImportTest {
  @TempDir Path directory;
  private VolumeHosts hosts;
  private Host host;
  private Path file;

  @BeforeEach
  void start() throws Exception {
    hosts = VolumeHosts.standalone(directory);
    host = hosts.start("h1", "a", "b");
    file = directory.resolve("db@monday.img");
  }

  @AfterEach
  void stop() throws IOException {
    hosts.close();
  }

  private byte[] read(String volume, long offset, int length) throws IOException {
    try (BlockDevice device = host.node().device(volume)) {
      ByteBuffer data = ByteBuffer.allocate(length);
      device.read(offset, data);
      return data.array();
    }
  }

  @Test
  void anImageIsRoundedUpAndKeepsItsPartitions() throws Exception {
    byte[] image = new byte[3 * MIB + 700];
    new SplittableRandom(1).nextBytes(image);
    ByteBuffer table = ByteBuffer.wrap(image).order(ByteOrder.LITTLE_ENDIAN);
    table.put(446, new byte[64]).put(450, (byte) 0x83).putInt(454, 63).putInt(458, 2001);
    table.putShort(510, (short) 0xaa55);
    Files.write(file, image);

    var created = host.run(0, "create", "db", "a", "b", "--from", file, "--json").json();

    assertThat(created.get("sizeBytes").asLong()).isEqualTo(3 * MIB + 4096);
    assertThat(read("db", 0, 3 * MIB + 4096)).isEqualTo(Arrays.copyOf(image, 3 * MIB + 4096));
    try (var member = FileDevice.open(host.files("a").getFirst(), new DeviceAccess.ReadOnly())) {
      var stored = (SuperblockReadResult.Valid) MemberMetadata.readSuperblock(member);
      long partition =
          63L * SuperblockExtension.of(stored.superblock()).orElseThrow().sectorBytes();
      assertThat(read("db", partition, 512))
          .isEqualTo(Arrays.copyOfRange(image, 63 * 512, 64 * 512));
    }
    host.run(1, "create", "db", "a", "b", "--from", file);
    host.run(1, "create", "small", "--from", file, "--size=3M");
    host.run(0, "create", "large", "a", "b", "--from", file, "--size=8M", "--sector-size=4096");
    assertThat(read("large", 0, 8 * MIB)).isEqualTo(Arrays.copyOf(image, 8 * MIB));
  }

  @Test
  void aSparseImageStaysSparse() throws Exception {
    long size = 16L << 30;
    try (var image = new RandomAccessFile(file.toFile(), "rw")) {
      image.setLength(size);
      image.write(new byte[40 * MIB]);
      image.seek(size / 2);
      image.write(filled(512, 5));
    }
    host.run(0, "create", "db", "a", "b", "--from", file);

    assertThat(read("db", size / 2, 4096)).isEqualTo(Arrays.copyOf(filled(512, 5), 4096));
    Process du = new ProcessBuilder("du", "-m", host.files("a").getFirst().toString()).start();
    assertThat(Integer.parseInt(du.inputReader().readLine().split("\t", -1)[0])).isLessThan(30);
  }

  @Test
  void onlyCompleteImagesInFilesAreAccepted() throws Exception {
    Path pipe = directory.resolve("pipe");
    assertThat(new ProcessBuilder("mkfifo", pipe.toString()).start().waitFor()).isZero();
    for (Path source :
        List.of(pipe, directory, file, Files.createFile(directory.resolve("empty")))) {
      host.run(1, "create", "db", "--from", source);
    }
    for (String name : List.of("db.img.0123abcd.partial", "db@a." + new UUID(1, 2) + ".img.tmp")) {
      host.run(1, "create", "db", "--from", Files.write(directory.resolve(name), filled(MIB, 1)));
    }
    host.run(2, "create", "db", "--from", "-");
    host.run(2, "create", "db", "--from", "db@");
    Files.write(file, Arrays.copyOf(HexFormat.of().parseHex("28b52ffd"), 100));
    assertThat(host.run(1, "create", "db", "--from", file).err()).contains("zstd");
    Files.write(file, Arrays.copyOf(HexFormat.of().parseHex("514649fb00000003"), 196_616));
    host.run(1, "create", "db", "--from", file);
    host.run(2, "create", "db", directory.resolve("disk"), "--from", file);
    host.run(0, "create", "db", "--from", file, "--force", "--dry-run");
    assertThat(host.files("a")).isEmpty();

    // Both pools are on one disk, so only one of them is chosen.
    var created = host.run(0, "create", "db", "--from", file, "--force").err();
    assertThat(created).contains("degraded");
    assertThat(read("db", 0, 4096)).isEqualTo(Arrays.copyOf(Files.readAllBytes(file), 4096));
    host.stopNode();
    host.startNode();
    eventually(() -> assertThat(read("db", 0, 512)[0]).isEqualTo((byte) 'Q'));
    host.run(0, "add", "db", host.files("a").isEmpty() ? "h1:a" : "h1:b");
    host.awaitCopiesIn("db", "h1:a", "h1:b");
  }

  @Test
  void anImportThatIsCutShortOrMalformedLeavesNothing() throws Exception {
    var client = new NodeClient(directory.resolve("h1/node.sock"));
    var request = new VolumeCopy.Import(VolumeCopy.Target.of("db").withPools("a", "b"), 4 * MIB);
    ImageSource failing =
        sink -> {
          for (int i = 0; i < 4; i++) {
            sink.accept((long) i * MIB, ByteBuffer.wrap(filled(MIB, 1)));
          }
          throw new IOException("unreadable");
        };
    ImageSource endless =
        sink -> {
          for (long offset = 0; ; offset += MIB) {
            sink.accept(offset, ByteBuffer.wrap(filled(MIB, 1)));
          }
        };

    assertThatThrownBy(() -> client.upload(request, failing)).hasMessage("unreadable");
    assertThatThrownBy(() -> client.upload(request, endless))
        .isInstanceOf(CommandException.class)
        .hasMessageContaining("offset " + 4 * MIB);

    eventually(() -> assertThat(host.files("a")).isEmpty());
    assertThat(host.arrays()).isEmpty();
    Files.write(file, filled(MIB, 3));
    host.run(0, "create", "db", "a", "b", "--from", file);
    host.assertContents("db", 3);
  }
}
