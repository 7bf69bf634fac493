package io.mirrorctl.core.format.content;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

class DiskContentSizeTest {
  private final ByteBuffer head = ByteBuffer.allocate(32 << 10).order(ByteOrder.LITTLE_ENDIAN);

  private long endInBytes(int sectorBytes) throws IOException {
    try (var disk = new SimDisk("disk", 8 << 20, sectorBytes)) {
      disk.corrupt(0, head.array());
      return DiskContentSize.of(disk, sectorBytes).map(extent -> extent.sectors() * 512).orElse(0L);
    }
  }

  private void mbr(int type, int start, int length) {
    head.put(450, (byte) type).putInt(454, start).putInt(458, length).putShort(510, (short) 0xAA55);
  }

  private void gpt(int sector, long table, int entries, int entryBytes) {
    mbr(0xEE, 1, (8 << 20) / sector - 1);
    head.putLong(sector, 0x5452415020494645L).putLong(sector + 72, table);
    head.putInt(sector + 80, entries).putInt(sector + 84, entryBytes);
    head.putLong(2 * sector + 40, 1999); // This entry has no type, so it is unused.
    head.putLong(2 * sector + 128, 1).putLong(2 * sector + 128 + 40, 999);
  }

  @ParameterizedTest
  @ValueSource(ints = {512, 4096})
  void anMbrCountsInTheSectorsOfTheDevice(int sector) throws IOException {
    mbr(0x83, 256, 744);
    assertThat(endInBytes(sector)).isEqualTo(1000L * sector);
  }

  @ParameterizedTest
  @ValueSource(ints = {512, 4096})
  void aGptNeedsRoomForItsBackupAfterTheLastPartition(int sector) throws IOException {
    gpt(sector, 2, 128, 128);
    assertThat(endInBytes(sector)).isEqualTo(1001L * sector + 16384);
  }

  @ParameterizedTest
  @CsvSource({
    "-1, 128, 128",
    "9223372036854775807, 128, 128",
    "2, -1, 128",
    "2, 128, 0",
    "2, 128, -1",
    "2, 0, 128"
  })
  void aDamagedGptIsIgnored(long table, int entries, int entryBytes) throws IOException {
    gpt(512, table, entries, entryBytes);
    assertThat(endInBytes(512)).isZero();
  }

  @Test
  void contentsLargerThanTheDeviceAreIgnored() throws IOException {
    mbr(0x83, 256, 1 << 20);
    assertThat(endInBytes(512)).isZero();
  }
}
