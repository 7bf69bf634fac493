package io.mirrorctl.attach;

import static org.assertj.core.api.Assertions.assertThat;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.zip.CRC32C;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** The offsets are those of {@code struct btrfs_super_block}. */
class BtrfsIdentityTest {
  private static final int START = 0x10000;
  private static final int FSID = START + 0x20;
  private static final int FLAGS = START + 0xbc;
  private static final int METADATA_UUID = START + 0x23b;

  @TempDir Path directory;

  private static int checksumOf(ByteBuffer disk) {
    var crc = new CRC32C();
    crc.update(disk.slice(FSID, 4096 - 0x20));
    return (int) crc.getValue();
  }

  private static ByteBuffer original() {
    ByteBuffer disk = ByteBuffer.allocate(START + 4096).order(ByteOrder.LITTLE_ENDIAN);
    disk.putLong(FSID, 1).putLong(FSID + 8, 2).putLong(FLAGS, 0x341);
    return disk.putInt(START, checksumOf(disk));
  }

  private ByteBuffer separated(ByteBuffer disk, String name) throws IOException {
    byte[] bytes = new byte[disk.capacity()];
    disk.get(0, bytes);
    Path device = Files.write(directory.resolve(name), bytes);
    BtrfsIdentity.separate(device);
    return ByteBuffer.wrap(Files.readAllBytes(device)).order(ByteOrder.LITTLE_ENDIAN);
  }

  @Test
  void eachDeviceGetsItsOwnUuidAndKeepsThatOfTheMetadata() throws IOException {
    ByteBuffer first = separated(original(), "a");
    ByteBuffer second = separated(original(), "b");
    ByteBuffer changedTwice = separated(first, "c");

    assertThat(new ByteBuffer[] {original(), first, second, changedTwice})
        .extracting(disk -> disk.getLong(FSID))
        .doesNotHaveDuplicates();
    assertThat(new ByteBuffer[] {first, second, changedTwice})
        .allSatisfy(disk -> {
          assertThat(disk.slice(METADATA_UUID, 16)).isEqualTo(original().slice(FSID, 16));
          assertThat(disk.getLong(FLAGS)).isEqualTo(0x741);
          assertThat(disk.getInt(START)).isEqualTo(checksumOf(disk));
        });
  }

  @Test
  void aDamagedSuperblockGetsNoValidChecksum() throws IOException {
    ByteBuffer damaged = original().put(START + 1000, (byte) 1);

    assertThat(separated(damaged, "a")).isEqualTo(damaged);
  }
}
