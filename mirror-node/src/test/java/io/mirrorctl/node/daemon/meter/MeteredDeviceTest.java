package io.mirrorctl.node.daemon.meter;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.common.base.Ticker;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.BlockDeviceContract;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.FenceableDevice;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicLong;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class MeteredDeviceTest {
  @Nested
  class DeviceContract extends BlockDeviceContract {
    @TempDir Path directory;

    @Override
    protected BlockDevice open() throws Exception {
      Path file = Files.createTempFile(directory, "member", ".img");
      try (var f = new RandomAccessFile(file.toFile(), "rw")) {
        f.setLength(BYTES);
      }
      return new MeteredDisk(
          FileDevice.open(file, new DeviceAccess.Exclusive()), Env.system().ticker(), _ -> {});
    }
  }

  @Test
  void successfulRequestsCountTheirBytesAndFailedOnesCountOnlyAsFailures() throws IOException {
    var disk = new SimDisk("disk", 1 << 20);
    var metered = new MeteredDevice(disk, Env.system().ticker());

    metered.write(0, ByteBuffer.allocate(4096), WriteOption.NONE);
    metered.writeZeroes(8192, 8192, WriteOption.NONE);
    metered.read(0, ByteBuffer.allocate(512));
    metered.flush();
    assertThatThrownBy(() -> metered.read(1 << 20, ByteBuffer.allocate(512)))
        .isInstanceOf(IOException.class);

    assertThat(metered.counts()).isEqualTo(new MeteredDevice.Counts(1, 512, 2, 4096 + 8192, 1, 1));
    assertThat(metered.inFlight().oldest()).isEmpty();
  }

  @Test
  void latenciesAreMeasuredPerKindAndExcludeFailedRequests() throws IOException {
    var nanos = new AtomicLong();
    Ticker ticker =
        new Ticker() {
          @Override
          public long read() {
            return nanos.get();
          }
        };
    var disk = new SimDisk("disk", 1 << 20);
    var metered = new MeteredDevice(disk, ticker);
    disk.setHook(_ -> nanos.addAndGet(3_000_000));

    metered.write(0, ByteBuffer.allocate(4096), WriteOption.NONE);
    metered.read(0, ByteBuffer.allocate(512));
    metered.read(0, ByteBuffer.allocate(512));
    assertThatThrownBy(() -> metered.read(1 << 20, ByteBuffer.allocate(512)))
        .isInstanceOf(IOException.class);

    Map<String, LatencyHistogram.Counts> latencies = metered.latencies();
    assertThat(latencies.get("read").requests()).isEqualTo(2);
    assertThat(latencies.get("read").nanos()).isEqualTo(6_000_000);
    assertThat(latencies.get("write").nanos()).isEqualTo(3_000_000);
    assertThat(latencies.get("flush").requests()).isZero();
  }

  @Test
  void requestsInTheDeviceAreCountedAsInFlight() throws IOException {
    var disk = new SimDisk("disk", 1 << 20);
    var metered = new MeteredDevice(disk, Env.system().ticker());
    List<Long> seen = new ArrayList<>();
    disk.setHook(_ ->
        metered.inFlight().oldest().map(InFlightRequests.Summary::requests).ifPresent(seen::add));

    metered.write(0, ByteBuffer.allocate(4096), WriteOption.NONE);

    assertThat(seen).isNotEmpty().containsOnly(1L);
  }

  @Test
  void aLocalDiskFencesNoNodeAndItsCloseIsReported() throws IOException {
    List<MeteredDisk> closed = new ArrayList<>();
    var metered = new MeteredDisk(new SimDisk("disk", 1 << 20), Env.system().ticker(), closed::add);

    assertThat(metered.isConnected()).isTrue();
    assertThat(metered.fence(Map.of(1, 1L))).isEqualTo(FenceableDevice.FenceResult.NOT_POSSIBLE);
    metered.close();

    assertThat(closed).containsExactly(metered);
  }
}
