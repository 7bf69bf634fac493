package io.mirrorctl.core.format;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.collect.ImmutableMap;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.DamageRecordArea.Stored;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.charset.StandardCharsets;
import java.util.UUID;
import java.util.stream.LongStream;
import java.util.zip.CRC32C;
import org.junit.jupiter.api.Test;

class DamageRecordAreaTest {
  private static final UUID ARRAY = new UUID(1, 2);
  private static final DamageRecordArea AREA = new DamageRecordArea(16);

  private static BadBlockLog sectors(long start, long end) {
    return BadBlockLog.of(new SectorRange(start, end));
  }

  @Test
  void theBytesMatchTheDocumentedLayout() {
    var stored =
        new Stored(
            7,
            new DamageRecord(
                sectors(8, 16),
                sectors(24, 25),
                sectors(32, 40),
                ImmutableMap.of(new UUID(3, 4), 5L),
                2048));
    ByteBuffer b = ByteBuffer.allocate(4096).order(ByteOrder.LITTLE_ENDIAN);
    b.put("MirrorDamageLog\n".getBytes(StandardCharsets.US_ASCII))
        .putInt(1)
        .put(31, (byte) 1)
        .put(39, (byte) 2);
    b.putLong(40, 7).putLong(48, 2048).putLong(56, 0x0001_0001_0001_0001L);
    b.position(64).putLong(8).putLong(16).putLong(24).putLong(25).putLong(32).putLong(40);
    b.put(119, (byte) 3).put(127, (byte) 4).putLong(128, 5);
    var crc = new CRC32C();
    crc.update(b.array(), 0, 136);
    b.putInt(20, (int) crc.getValue()).clear();

    assertThat(DamageRecordArea.encode(ARRAY, stored)).isEqualTo(b);
    assertThat(DamageRecordArea.decode(b, ARRAY)).contains(stored);
    assertThat(DamageRecordArea.decode(b, new UUID(1, 3))).isEmpty();
  }

  @Test
  void anOverflowingRecordOmitsNothingAndSurvivesATornCopy() throws IOException {
    BadBlockLog many =
        BadBlockLog.of(
            LongStream.range(1, 3000).mapToObj(i -> SectorRange.ofLength(i * i, 1)).toList());
    DamageRecord record = DamageRecord.EMPTY.withSectors(many, many, many.shifted(2));
    for (int member = 0; member < 200; member++) {
      record = record.plusWrongBlocks(new UUID(0, member), 1);
    }
    assertThat(record.damaged().ranges()).hasSize(DamageRecord.MAX_RANGES);
    assertThat(record.damaged().without(many).ranges())
        .as("intact sectors that fail reads")
        .isEmpty();
    assertThat(many.without(record.damaged()).without(record.uncertain()).ranges()).isEmpty();
    assertThat(many.without(record.differing()).ranges()).isEmpty();

    var disk = new SimDisk("disk", 1 << 20);
    assertThat(AREA.read(disk, ARRAY)).as("a disk of an earlier release").isEqualTo(Stored.NONE);
    AREA.write(disk, ARRAY, new Stored(1, record));
    disk.corrupt(AREA.range().startBytes() + 8192, new byte[512]);
    assertThat(AREA.read(disk, ARRAY)).isEqualTo(new Stored(1, record));
  }
}
