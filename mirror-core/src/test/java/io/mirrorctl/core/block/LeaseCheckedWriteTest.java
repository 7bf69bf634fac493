package io.mirrorctl.core.block;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.TestTimeout;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.List;
import java.util.Set;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** Tests a node that stalls in the middle of a change that requires many system calls. */
@Timeout(value = TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class LeaseCheckedWriteTest {
  private static final int MIB = 1 << 20;
  private static final int BYTES = 4 * MIB;
  private static final Set<WriteOption> KEEP = Set.of(WriteOption.KEEP_ALLOCATED);

  @TempDir Path directory;

  /** A lease that becomes invalid as soon as the first byte of a file is zero. */
  private static final class Lease implements IoLease {
    private final Path file;
    private final boolean renewable;
    private boolean renewed;
    private int lateWrites;

    private Lease(Path file, boolean renewable) {
      this.file = file;
      this.renewable = renewable;
    }

    @Override
    public boolean isValid() {
      try (var in = Files.newInputStream(file)) {
        return renewed || in.read() != 0;
      } catch (IOException e) {
        throw new UncheckedIOException(e);
      }
    }

    @Override
    public void await() throws DeviceException {
      if (!isValid()) {
        renewed = renewable;
        if (!renewed) {
          throw new DeviceException(IoFailure.CLOSED, "the lease is over");
        }
      }
    }

    @Override
    public void reportLateWrite(String device, SectorRange range) {
      lateWrites++;
    }
  }

  /** An operation that zeroes a whole file. */
  private interface Change {
    void apply(Path file, IoLease lease) throws IOException;
  }

  private static void withLeasedDevice(Path file, IoLease lease, LeasedDeviceUse use)
      throws IOException {
    var access = new DeviceAccess.SharedBy("lab/vol");
    try (var device = new LeasedDevice(FileDevice.open(file, access), lease)) {
      use.run(device);
    }
  }

  private interface LeasedDeviceUse {
    void run(LeasedDevice device) throws IOException;
  }

  /**
   * The operations under test. The in-memory file system cannot zero in place, so zeros are written
   * explicitly there.
   */
  private static final List<Change> CHANGES =
      List.of(
          (file, lease) ->
              withLeasedDevice(file, lease, device -> device.writeZeroes(0, BYTES, KEEP)),
          (file, lease) ->
              withLeasedDevice(
                  file,
                  lease,
                  device -> device.write(0, ByteBuffer.allocate(BYTES), WriteOption.NONE)));

  private static byte[] filled() {
    byte[] data = new byte[BYTES];
    Arrays.fill(data, (byte) 0x5a);
    return data;
  }

  private static void assertZeroedPrefix(Path file, int bytes) throws IOException {
    byte[] expected = filled();
    Arrays.fill(expected, 0, bytes, (byte) 0);
    assertThat(Arrays.mismatch(Files.readAllBytes(file), expected)).isEqualTo(-1);
  }

  /** Covers bug R7. */
  @Test
  void nothingIsWrittenAfterTheLeaseHasEnded() throws Exception {
    for (Change change : CHANGES) {
      Path file = Files.createTempFile(Path.of("/dev/shm"), "disk", "");
      try {
        Files.write(file, filled());
        var lease = new Lease(file, false);
        assertThatThrownBy(() -> change.apply(file, lease))
            .isInstanceOfSatisfying(
                DeviceException.class, e -> assertThat(e.failure()).isEqualTo(IoFailure.CLOSED));
        assertZeroedPrefix(file, MIB);
        assertThat(lease.lateWrites).as("the first part may have been late").isEqualTo(1);
      } finally {
        Files.delete(file);
      }
    }
  }

  @Test
  void allDataIsWrittenOnceTheLeaseIsRenewed() throws Exception {
    for (Change change : CHANGES) {
      Path file = Files.createTempFile(Path.of("/dev/shm"), "disk", "");
      try {
        Files.write(file, filled());
        var lease = new Lease(file, true);
        change.apply(file, lease);
        assertZeroedPrefix(file, BYTES);
        assertThat(lease.lateWrites).isZero();
      } finally {
        Files.delete(file);
      }
    }
  }

  /**
   * If a disk has no command for zeroing, a single call would take as long as writing the zeros.
   */
  @Test
  void zeroesThatTheKernelMayHaveToWriteAreAlsoSplit() throws Exception {
    Path file = Files.write(directory.resolve("disk"), filled());
    var disk =
        new BlockDeviceThinProvisioning(new DiskDiscardCapabilities(false, false, false, false));
    int fd = Libc.open(file, Libc.O_RDWR);
    try {
      var change = new LeaseCheckedWrite(new Lease(file, false));
      assertThat(change.run(() -> disk.zero(fd, 0, BYTES, KEEP))).isFalse();
      assertZeroedPrefix(file, MIB);
      assertThat(disk.zero(fd, 0, BYTES, KEEP)).as("alone").isZero();
      assertZeroedPrefix(file, BYTES);
    } finally {
      Libc.close(fd);
    }
  }

  /** A disk waits in this way when it must fence a dead node first. */
  @Test
  void theLeaseIsCheckedAgainWhenTheDiskHasWaited() throws Exception {
    Path file = Files.write(directory.resolve("disk"), filled());
    var lease = new Lease(file, false);
    var stallingDisk =
        new ForwardingDevice(FileDevice.open(file, new DeviceAccess.SharedBy("lab/vol"))) {
          @Override
          public void write(long offset, ByteBuffer from, Set<WriteOption> options)
              throws IOException {
            // Another node writes after this one has been removed from the cluster.
            Files.write(file, new byte[BYTES]);
            super.write(offset, from, options);
          }
        };
    try (var device = new LeasedDevice(stallingDisk, lease)) {
      assertThatThrownBy(() -> device.write(0, ByteBuffer.wrap(filled()), WriteOption.NONE))
          .isInstanceOf(DeviceException.class);
    }
    assertZeroedPrefix(file, BYTES);
    assertThat(lease.lateWrites).as("nothing was written").isZero();
  }
}
