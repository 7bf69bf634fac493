package io.mirrorctl.node.daemon.disks;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.nbd.server.NbdExports;
import io.mirrorctl.nbd.server.NbdServer;
import io.mirrorctl.nbd.server.NbdServerConfig;
import io.mirrorctl.net.Endpoint;
import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.file.Path;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class DiskOpenerTest {

  @Test
  void aPathIsTheSameFromEveryDirectory() {
    String here = Path.of("").toAbsolutePath().toString();

    assertThat(DiskOpener.canonicalName("a.img")).isEqualTo(here + "/a.img");
    assertThat(DiskOpener.canonicalName("/dev/../dev/sda")).isEqualTo("/dev/sda");
    assertThat(DiskOpener.canonicalName("nbd://host/export")).isEqualTo("nbd://host/export");
    assertThat(DiskOpener.canonicalName("nbd+unix:///e?socket=/s"))
        .isEqualTo("nbd+unix:///e?socket=/s");
  }

  @Test
  void aBlankOrInvalidNameIsRejected() {
    assertThatThrownBy(() -> DiskOpener.canonicalName(" "))
        .isInstanceOf(IllegalArgumentException.class);
    assertThatThrownBy(() -> DiskOpener.canonicalName("a\0b"))
        .isInstanceOf(IllegalArgumentException.class);
  }

  @Test
  void aNameThatTheLocaleCannotEncodeFailsToOpen() {
    // In a UTF-8 locale, NUL is the only such character.
    assertThatThrownBy(() -> DiskOpener.DEFAULT.open("/a\0b", new DeviceAccess.ReadOnly()))
        .isInstanceOf(IOException.class)
        .hasMessageContaining("LC_ALL");
  }

  @Test
  void aFileIsOpenedUnderItsName(@TempDir Path directory) throws IOException {
    Path file = directory.resolve("a.img");
    try (var grown = new RandomAccessFile(file.toFile(), "rw")) {
      grown.setLength(1 << 20);
    }
    try (var disk =
        DiskOpener.DEFAULT.open(
            DiskOpener.canonicalName(file.toString()), new DeviceAccess.Exclusive())) {
      assertThat(disk.name()).isEqualTo(file.toString());
      assertThat(disk.sizeBytes()).isEqualTo(1 << 20);
    }
  }

  @Test
  void aServerThatRequiresLargeBlocksIsRejected(@TempDir Path directory) throws IOException {
    Path socket = directory.resolve("socket");
    var exports = new NbdExports();
    exports.add("coarse", new SimDisk("coarse", 1 << 20, 1 << 16), "");
    exports.add("fine", new SimDisk("fine", 1 << 20, 4096), "");
    try (var _ = NbdServer.start(NbdServerConfig.on(new Endpoint.Unix(socket)), exports)) {
      assertThatThrownBy(() -> open("coarse", socket))
          .isInstanceOf(IOException.class)
          .hasMessageContaining("rejects requests smaller than 65536 bytes");
      open("fine", socket).close();
    }
  }

  private static BlockDevice open(String export, Path socket) throws IOException {
    return DiskOpener.DEFAULT.open(
        "nbd+unix:///%s?socket=%s".formatted(export, socket), new DeviceAccess.Exclusive());
  }
}
