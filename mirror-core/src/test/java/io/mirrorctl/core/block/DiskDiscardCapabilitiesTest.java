package io.mirrorctl.core.block;

import static org.assertj.core.api.Assertions.assertThat;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Uses directories that are laid out like those under /sys/devices in Linux. */
class DiskDiscardCapabilitiesTest {
  private static final DiskDiscardCapabilities NOTHING =
      new DiskDiscardCapabilities(false, false, false, false);
  private static final DiskDiscardCapabilities WRITES =
      new DiskDiscardCapabilities(true, false, true, false);
  private static final DiskDiscardCapabilities DEALLOCATES =
      new DiskDiscardCapabilities(true, true, true, false);

  @TempDir Path devices;

  private Path disk(String name, long discard, long zeroes) throws IOException {
    Path disk = devices.resolve(name);
    writeAttribute(disk, "queue/discard_max_bytes", discard);
    writeAttribute(disk, "queue/write_zeroes_max_bytes", zeroes);
    return disk;
  }

  private static void writeAttribute(Path disk, String file, Object value) throws IOException {
    Files.createDirectories(disk.resolve(file).getParent());
    Files.writeString(disk.resolve(file), value + "\n");
  }

  @Test
  void bothCommandsAreNeededToDeallocateStorage() throws IOException {
    assertThat(DiskDiscardCapabilities.of(disk("vda", 1 << 30, 1 << 30))).isEqualTo(DEALLOCATES);
    assertThat(DiskDiscardCapabilities.of(disk("vdb", 0, 1 << 30)))
        .isEqualTo(new DiskDiscardCapabilities(true, false, false, false));
    assertThat(DiskDiscardCapabilities.of(disk("vdc", 1 << 30, 0)))
        .isEqualTo(new DiskDiscardCapabilities(false, false, true, false));
    assertThat(DiskDiscardCapabilities.of(devices.resolve("vdd"))).isEqualTo(NOTHING);
  }

  @Test
  void aPartitionBehavesLikeItsDisk() throws IOException {
    Path partition = Files.createDirectories(disk("vda", 4096, 4096).resolve("vda1"));
    Path entry = Files.createSymbolicLink(devices.resolve("254:1"), partition);
    assertThat(DiskDiscardCapabilities.of(entry)).isEqualTo(DEALLOCATES);
  }

  @Test
  void aScsiDiskThatZeroesByWritingDeallocatesNothing() throws IOException {
    Path disk = disk("sda", 4096, 4096);
    writeAttribute(disk, "device/scsi_disk/0:0:0:0/zeroing_mode", "writesame");
    assertThat(DiskDiscardCapabilities.of(disk))
        .isEqualTo(new DiskDiscardCapabilities(true, false, true, true));
    writeAttribute(disk, "device/scsi_disk/0:0:0:0/zeroing_mode", "writesame_16_unmap");
    assertThat(DiskDiscardCapabilities.of(disk))
        .isEqualTo(new DiskDiscardCapabilities(true, true, true, true));
  }

  @Test
  void anNvmeDiskMustAdvertiseDeallocation() throws IOException {
    Path disk = disk("nvme0n1", 4096, 4096);
    assertThat(DiskDiscardCapabilities.of(disk)).isEqualTo(WRITES);
    writeAttribute(disk, "queue/write_zeroes_unmap_max_hw_bytes", 0);
    assertThat(DiskDiscardCapabilities.of(disk)).isEqualTo(WRITES);
    writeAttribute(disk, "queue/write_zeroes_unmap_max_hw_bytes", 4096);
    assertThat(DiskDiscardCapabilities.of(disk)).isEqualTo(DEALLOCATES);
  }

  @Test
  void aVolumeBehavesLikeItsUnderlyingDisks() throws IOException {
    Path nvme = disk("nvme0n1", 4096, 4096);
    Path volume = disk("dm-0", 4096, 4096);
    Path slaves = Files.createDirectories(volume.resolve("slaves"));
    Files.createSymbolicLink(slaves.resolve("vda"), disk("vda", 4096, 4096));
    assertThat(DiskDiscardCapabilities.of(volume)).isEqualTo(DEALLOCATES);
    Files.createSymbolicLink(slaves.resolve("nvme0n1"), nvme);
    assertThat(DiskDiscardCapabilities.of(volume)).isEqualTo(WRITES);
  }
}
