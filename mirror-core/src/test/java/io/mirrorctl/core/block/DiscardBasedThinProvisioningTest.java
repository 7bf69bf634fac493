package io.mirrorctl.core.block;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.RandomValues;
import io.mirrorctl.core.block.DiscardBasedThinProvisioning.Trim;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.List;
import java.util.Set;
import java.util.function.BooleanSupplier;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Uses a file whose holes represent deallocated storage. */
class DiscardBasedThinProvisioningTest {
  private static final int BYTES = 5 << 18;
  private static final int SECTOR = 512;
  private static final BlockDeviceThinProvisioning WRITES =
      new BlockDeviceThinProvisioning(new DiskDiscardCapabilities(false, false, true, false));

  @TempDir Path directory;

  private Path file;
  private int fd;

  @BeforeEach
  void open() throws IOException {
    file = Files.createFile(directory.resolve("disk"));
    fd = Libc.open(file, Libc.O_RDWR);
    assertThat(fd).isNotNegative();
  }

  @AfterEach
  void close() {
    Libc.close(fd);
  }

  private byte[] fill() throws IOException {
    byte[] data = new byte[BYTES];
    Arrays.fill(data, (byte) 0x5a);
    Files.write(file, data);
    return data;
  }

  private static DiscardBasedThinProvisioning disk(Trim trim) {
    return new DiscardBasedThinProvisioning(WRITES, () -> true, trim);
  }

  @Test
  void rangesThatTheDiskSkipsAreZeroed() {
    RandomValues.times(
        20,
        draw -> {
          int start = SECTOR * draw.between(0, BYTES / SECTOR - 1);
          int end = start + SECTOR * draw.between(1, (BYTES - start) / SECTOR);
          DiscardBasedThinProvisioning disk =
              disk((fd, offset, length) -> {
                long done = SECTOR * draw.between(0, length / SECTOR);
                long at = offset + SECTOR * draw.between(0, (length - done) / SECTOR);
                return done == 0
                    ? 0
                    : Libc.fallocate(fd, Libc.FALLOC_PUNCH_HOLE | Libc.FALLOC_KEEP_SIZE, at, done);
              });
          try {
            byte[] expected = fill();
            assertThat(disk.discard(fd, start, end - start)).isZero();
            Arrays.fill(expected, start, end, (byte) 0);
            assertThat(Arrays.mismatch(Files.readAllBytes(file), expected)).isEqualTo(-1);
          } catch (IOException e) {
            throw new UncheckedIOException(e);
          }
        });
  }

  @Test
  void nothingIsWrittenWhereTheDiskHasDeallocatedEverything() throws IOException {
    Libc.truncate(fd, BYTES);
    assertThat(disk((_, _, _) -> 0).discard(fd, 0, BYTES)).isZero();
    assertThat(Libc.lseek(fd, 0, Libc.SEEK_DATA)).matches(Errno.ENXIO::is, "all is a hole");
  }

  @Test
  void aDiskWithUndefinedContentAfterATrimIsNotTrimmed() throws IOException {
    byte[] data = fill();
    var disk =
        new DiscardBasedThinProvisioning(
            WRITES,
            () -> false,
            (_, _, _) -> {
              throw new AssertionError("trimmed");
            });
    assertThat(disk.discard(fd, 0, BYTES)).isEqualTo(Errno.EOPNOTSUPP.result());
    assertThat(Files.readAllBytes(file)).isEqualTo(data);
  }

  @Test
  void aRangeThatMustStayAllocatedIsNotTrimmed() throws IOException {
    fill();
    var disk =
        disk((_, _, _) -> {
          throw new AssertionError("trimmed");
        });
    assertThat(disk.zero(fd, 0, BYTES, Set.of(WriteOption.KEEP_ALLOCATED))).isZero();
    assertThat(Files.readAllBytes(file)).isEqualTo(new byte[BYTES]);
  }

  @Test
  void onlyAnExclusiveUserTrimsTheDisk() {
    var queue = new DiskDiscardCapabilities(false, false, true, false);
    assertThat(BlockDeviceThinProvisioning.of(queue, new DeviceAccess.Exclusive(), () -> true))
        .isInstanceOf(DiscardBasedThinProvisioning.class);
    for (DeviceAccess access :
        List.of(new DeviceAccess.SharedBy("lab/vol"), new DeviceAccess.ReadOnly())) {
      BooleanSupplier failIfQueried =
          () -> {
            throw new AssertionError("the disk was asked");
          };
      assertThat(BlockDeviceThinProvisioning.of(queue, access, failIfQueried))
          .isInstanceOf(BlockDeviceThinProvisioning.class);
    }
  }
}
