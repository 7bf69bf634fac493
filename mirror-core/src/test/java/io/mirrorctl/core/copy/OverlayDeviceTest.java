package io.mirrorctl.core.copy;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.pool.SnapshotDescription;
import io.mirrorctl.core.pool.SnapshotId;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.time.Instant;
import java.util.Arrays;
import java.util.Random;
import java.util.UUID;
import org.assertj.core.api.ThrowableAssert.ThrowingCallable;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class OverlayDeviceTest {
  private static final int BYTES = 1 << 20;
  @TempDir Path directory;

  private OverlayDevice open(long size, OverlayDevice.Image image, long limit) throws IOException {
    var id = new SnapshotId("db", "a", new UUID(1, 2));
    return new OverlayDevice(
        new SnapshotDescription(id, new UUID(3, 4), Instant.EPOCH, size, 512),
        image,
        directory,
        limit);
  }

  private static void assertFails(IoFailure kind, ThrowingCallable request) {
    assertThatThrownBy(request)
        .isInstanceOfSatisfying(
            DeviceException.class, e -> assertThat(e.failure()).isEqualTo(kind));
  }

  @Test
  void readsCombineTheImageWithWritesOfAnySectors() throws IOException {
    var random = new Random(1);
    byte[] image = new byte[BYTES];
    random.nextBytes(image);
    byte[] expected = image.clone();
    try (var device =
        open(BYTES, (offset, into) -> into.put(image, (int) offset, into.remaining()), BYTES)) {
      assertThat(directory).isEmptyDirectory();
      for (int i = 0; i < 300; i++) {
        byte[] data = new byte[512 * random.nextInt(1, 30)];
        int offset = 512 * random.nextInt((BYTES - data.length) / 512 + 1);
        device.read(offset, ByteBuffer.wrap(data));
        assertThat(data).isEqualTo(Arrays.copyOfRange(expected, offset, offset + data.length));
        if (random.nextBoolean()) {
          random.nextBytes(data);
          device.write(offset, ByteBuffer.wrap(data));
        } else {
          Arrays.fill(data, (byte) 0);
          device.writeZeroes(offset, data.length, WriteOption.NONE);
        }
        System.arraycopy(data, 0, expected, offset, data.length);
      }
    }
  }

  @Test
  void aFullOverlayAndDamageFailOnlyTheAffectedRequests() throws IOException {
    long size = 1L << 40;
    OverlayDevice.Image damaged =
        (_, _) -> {
          throw new IOException("no copy matches");
        };
    try (var device = open(size, damaged, 4096)) {
      assertFails(IoFailure.MEDIUM, () -> device.write(0, ByteBuffer.allocate(512)));
      device.write(size - 4096, ByteBuffer.allocate(4096));
      assertFails(IoFailure.MEDIUM, () -> device.write(0, ByteBuffer.allocate(4096)));
      assertFails(IoFailure.MEDIUM, () -> device.read(0, ByteBuffer.allocate(512)));
      assertFails(IoFailure.INVALID, () -> device.read(size, ByteBuffer.allocate(512)));
      device.write(size - 512, ByteBuffer.allocate(512).putInt(0, 7));
      ByteBuffer last = ByteBuffer.allocate(512);
      device.read(size - 512, last);
      assertThat(last.getInt(0)).isEqualTo(7);
    }
  }
}
