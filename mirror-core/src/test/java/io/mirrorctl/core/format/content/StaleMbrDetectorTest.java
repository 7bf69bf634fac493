package io.mirrorctl.core.format.content;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.block.HostCommands;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.format.AlignedReader;
import io.mirrorctl.core.format.Samples;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockCodec;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.channels.FileChannel;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.time.Instant;
import java.util.Random;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests disks that have both an MBR and an array. The host's own tools create the file systems. */
class StaleMbrDetectorTest {
  private static final long CREATED = 1_700_000_000;
  private static final long UPDATED = CREATED + 1000;
  private static final Instant NOW = Instant.ofEpochSecond(CREATED + 100_000);

  /** The sector at which the array's data, and most first partitions, begin. */
  private static final long DATA = 2048;

  private static final long END = Samples.DEVICE_SECTORS;
  private static final int LINUX = 0x83;

  @TempDir Path directory;
  private Path disk;

  @BeforeEach
  void makeDisk() throws IOException {
    disk = Files.write(directory.resolve("disk"), new byte[0]);
    put(END * 512 - 1, ByteBuffer.allocate(1));
  }

  private static Superblock.Builder member() {
    return Samples.internal().toBuilder().ctime(CREATED).utime(UPDATED);
  }

  private void put(long offset, ByteBuffer bytes) throws IOException {
    try (FileChannel file = FileChannel.open(disk, StandardOpenOption.WRITE)) {
      file.write(bytes, offset);
    }
  }

  private void put(long offset, String latin1) throws IOException {
    put(offset, ByteBuffer.wrap(latin1.getBytes(StandardCharsets.ISO_8859_1)));
  }

  /** Writes an entry of the partition table in the given sector. */
  private void partition(long table, int entry, int type, long start, long length)
      throws IOException {
    ByteBuffer b = ByteBuffer.allocate(16).order(ByteOrder.LITTLE_ENDIAN);
    put(
        table * 512 + 446 + entry * 16L,
        b.put(4, (byte) type).putInt(8, (int) start).putInt(12, (int) length));
    put(table * 512 + 510, "U\u00aa");
  }

  private void makeExt4(long start, long end, long time) throws IOException {
    HostPrerequisites.requirePrograms("mkfs.ext4");
    HostCommands.run(
        "env",
        "E2FSPROGS_FAKE_TIME=" + time,
        "mkfs.ext4",
        "-q",
        "-F",
        "-E",
        "offset=" + start * 512,
        disk.toString(),
        (end - start) / 2 + "k");
  }

  private void writeExt4(long start, long time) throws IOException {
    HostCommands.run(
        "env",
        "E2FSPROGS_FAKE_TIME=" + time,
        "tune2fs",
        "-L",
        "used",
        disk + "?offset=" + start * 512);
  }

  private boolean isMbrStale(Superblock.Builder member, Instant now) throws IOException {
    Superblock superblock = member.build();
    put(4096, SuperblockCodec.encode(superblock));
    try (FileDevice device = FileDevice.open(disk, new DeviceAccess.ReadOnly())) {
      return new StaleMbrDetector(superblock, now).predatesArray(new AlignedReader(device));
    }
  }

  private boolean isMbrStale() throws IOException {
    return isMbrStale(member(), NOW);
  }

  @ParameterizedTest
  @CsvSource({"-1, true", "0, false", "500, false", "1001, false"})
  void aFileSystemBesideTheArraysDataIsOlderThanTheArrayOrInUse(long time, boolean stale)
      throws IOException {
    partition(0, 0, LINUX, DATA, 16384);
    makeExt4(DATA, DATA + 16384, CREATED + time);
    assertThat(isMbrStale(member().dataOffset(4096).dataSize(END - 4096), NOW)).isEqualTo(stale);
  }

  /**
   * The partition is as long as the array, so only the timestamps show to which of them the file
   * system belongs.
   */
  @ParameterizedTest
  @CsvSource({
    // The file system was created before the array, which was never written to.
    "-1, -1, true, true",
    "-1, 500, true, true", // It was also used in the array.
    "-1, 1001, true, false",
    "-1, 1001, false, false",
    "500, 1000, true, true", // The file system belongs to the array.
    "500, 1001, true, false", // A stopped array cannot have been written to.
    "500, 1001, false, false", // The partition may have been mounted to rescue the data.
    "1000, 1000, true, false", // Within the same second, either is possible.
    "1001, 1001, true, false",
    "1001, 1001, false, false",
    "200000, 200000, true, false"
  })
  void aFileSystemInThePlaceOfTheArraysDataIsItsOwnIfTheArrayWasUpdatedLater(
      long created, long written, boolean clean, boolean stale) throws IOException {
    partition(0, 0, LINUX, DATA, END - DATA);
    makeExt4(DATA, END, CREATED + created);
    writeExt4(DATA, CREATED + written);
    Superblock.Builder member = member().resyncOffset(clean ? Superblock.MAX_SECTOR : 0);
    assertThat(isMbrStale(member, NOW)).isEqualTo(stale);
  }

  @ParameterizedTest
  @CsvSource({"500, false, true", "500, true, false", "-1, false, false", "1001, false, false"})
  void aFileSystemThatWasInUseWhenTheArrayCrashedIsItsOwn(
      long created, boolean clean, boolean stale) throws IOException {
    partition(0, 0, LINUX, DATA, END - DATA);
    makeExt4(DATA, END, CREATED + created);
    HostCommands.run(
        "env",
        "E2FSPROGS_FAKE_TIME=" + (UPDATED + 50),
        "debugfs",
        "-w",
        "-R",
        "feature needs_recovery",
        disk + "?offset=" + DATA * 512);
    Superblock.Builder member = member().resyncOffset(clean ? Superblock.MAX_SECTOR : 0);
    assertThat(isMbrStale(member, NOW)).isEqualTo(stale);
  }

  /** The sizes are encoded as mkfs.xfs, mkfs.btrfs and pvcreate write them. */
  @ParameterizedTest
  @CsvSource({"ext4", "xfs", "btrfs", "lvm"})
  void contentLargerThanThePartitionBelongsToTheArray(String kind) throws IOException {
    long bytes = (END - DATA) * 512;
    ByteBuffer number = ByteBuffer.allocate(8);
    switch (kind) {
      case "xfs" -> {
        put(DATA * 512, "XFSB\0\0\u0010\0");
        put(DATA * 512 + 8, number.putLong(0, bytes / 4096));
      }
      case "btrfs" -> {
        put(DATA * 512 + 0x10040, "_BHRfS_M");
        put(DATA * 512 + 0x100D1, number.order(ByteOrder.LITTLE_ENDIAN).putLong(0, bytes));
      }
      case "lvm" -> {
        put(DATA * 512 + 512, "LABELONE");
        put(DATA * 512 + 576, number.order(ByteOrder.LITTLE_ENDIAN).putLong(0, bytes));
      }
      default -> makeExt4(DATA, END, UPDATED + 5);
    }
    partition(0, 0, LINUX, DATA, 16384);
    assertThat(isMbrStale()).isTrue();
    partition(0, 0, LINUX, DATA, END - DATA);
    assertThat(isMbrStale()).isFalse();
    partition(0, 0, LINUX, DATA + 2048, 16384);
    assertThat(isMbrStale()).isTrue(); // No file system begins there.
  }

  /**
   * This happens on disks that were partitioned before Linux created an array on them. A recognized
   * signature at the partition's end is inside the array, and there is nothing where the
   * partition's own content would begin.
   */
  @Test
  void aPartitionWithNothingBeforeTheArraysDataIsObsolete() throws IOException {
    // This is after the partition even if its table counts in blocks of 4096 bytes.
    long data = 16 * DATA;
    Superblock.Builder member = member().dataOffset(data).dataSize(END - data);
    partition(0, 0, LINUX, DATA, END - DATA);
    put(END * 512 - 512, "conectix");
    assertThat(isMbrStale(member, NOW)).isTrue();
    assertThat(isMbrStale(member().dataOffset(DATA + 1024), NOW))
        .as("too little data to decide")
        .isFalse();
    put((DATA + 2047) * 512, "x");
    assertThat(isMbrStale(member, NOW)).isFalse();
  }

  @Test
  void aSmallerFileSystemAtThatOffsetBelongsToThePartition() throws IOException {
    partition(0, 0, LINUX, DATA, 16384);
    makeExt4(DATA, DATA + 16384, CREATED + 500);
    assertThat(isMbrStale()).isFalse();
  }

  @Test
  void partitionsWithoutRecognizedContentAreObsolete() throws IOException {
    partition(0, 0, LINUX, DATA, 16384);
    partition(0, 1, LINUX, DATA + 16384, 16384);
    assertThat(isMbrStale()).isTrue();
    put(DATA * 512, "XFSB"); // The array's data then overlaps the partition.
    assertThat(isMbrStale()).isFalse();
    byte[] data = new byte[1 << 20];
    new Random(15).nextBytes(data);
    put(DATA * 512, ByteBuffer.wrap(data));
    assertThat(isMbrStale()).isTrue();
  }

  @ParameterizedTest
  @ValueSource(strings = {"XFSB", "LUKS\u00ba\u00be", "LABELONE", "-rom1fs-"})
  void contentWithoutATimestampMayAlwaysBeInUse(String signature) throws IOException {
    partition(0, 0, LINUX, DATA, 16384);
    partition(0, 1, LINUX, DATA + 16384, 16384);
    makeExt4(DATA, DATA + 16384, CREATED - 5000);
    assertThat(isMbrStale()).isTrue();
    put((DATA + 16384) * 512, signature);
    assertThat(isMbrStale()).isFalse();
  }

  @Test
  void nothingIsKnownIfAClockWasWrong() throws IOException {
    partition(0, 0, LINUX, DATA, END - DATA);
    makeExt4(DATA, END, CREATED - 5000);
    assertThat(isMbrStale()).isTrue();
    assertThat(isMbrStale(member(), Instant.ofEpochSecond(CREATED))).isFalse();
    assertThat(isMbrStale(member().utime(CREATED - 1), NOW)).isFalse();
    // This time is a few minutes after the start of the year 2000.
    makeExt4(DATA, END, 946_684_900);
    assertThat(isMbrStale()).isFalse();
  }

  @Test
  void logicalPartitionsCount() throws IOException {
    partition(0, 1, 0x0F, 8192, END - 8192);
    partition(8192, 0, LINUX, 64, 8000);
    partition(8192, 1, 0x05, 16384, 16384);
    partition(8192 + 16384, 0, LINUX, 64, 16000);
    partition(8192 + 16384, 1, 0x05, 0, 16384); // This entry points back to the first one.
    assertThat(isMbrStale()).isTrue();
    makeExt4(8192 + 16384 + 64, 8192 + 16384 + 64 + 16000, UPDATED + 5);
    assertThat(isMbrStale()).isFalse();
  }

  @Test
  void aTableMayReachBeyondTheDisk() throws IOException {
    partition(0, 0, LINUX, END, 16384);
    partition(0, 1, LINUX, 0xFFFF_FFFFL, 0xFFFF_FFFFL);
    partition(0, 2, 0x05, 0xFFFF_0000L, 0xFFFF_FFFFL);
    assertThat(isMbrStale()).isTrue();
    partition(0, 3, LINUX, 40000, 0xFFFF_FFFFL);
    assertThat(isMbrStale()).isTrue();
    makeExt4(40000, END, UPDATED + 5);
    assertThat(isMbrStale()).isFalse();
  }

  @Test
  void aTableMayCountInBlocksOf4096Bytes() throws IOException {
    partition(0, 0, LINUX, 40000 / 8, 2000);
    makeExt4(40000, 40000 + 16000, UPDATED + 5);
    assertThat(isMbrStale()).isFalse();
  }
}
