package io.mirrorctl.node.daemon.health;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.base.Ticker;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.node.daemon.meter.MeteredDisk;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.concurrent.TimeUnit;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

class MemberDiskHealthCheckTest {
  private long seconds;
  private int waited;
  private final Ticker ticker =
      new Ticker() {
        @Override
        public long read() {
          return TimeUnit.SECONDS.toNanos(seconds);
        }
      };
  private final SimDisk storage = new SimDisk("disk", 1 << 20);
  private final MeteredDisk disk = new MeteredDisk(storage, ticker, _ -> {});
  private final MeteredDisk neighbor =
      new MeteredDisk(new SimDisk("neighbor", 1 << 20), ticker, _ -> {});

  /**
   * Returns the seconds after which a stuck request makes the disk unresponsive.
   *
   * @param working the disks that complete another request every second
   */
  private int secondsUntilUnresponsive(List<MeteredDisk> working) throws IOException {
    storage.setHook(_ -> {
      storage.setHook(_ -> {});
      disk.inFlight().advanceGeneration();
      while (waited < 100
          && !MemberDiskHealthCheck.isUnresponsive(
              disk, () -> Stream.of(neighbor), ArrayHealthChecker.STALL_THRESHOLD_MILLIS)) {
        seconds++;
        waited++;
        for (MeteredDisk other : working) {
          other.read(0, ByteBuffer.allocate(512));
        }
        disk.inFlight().advanceGeneration();
      }
    });
    disk.read(4096, ByteBuffer.allocate(512));
    return waited;
  }

  @Test
  void aDiskThatCompletesNothingIsUnresponsiveSoon() throws IOException {
    assertThat(secondsUntilUnresponsive(List.of())).isEqualTo(5);
  }

  @Test
  void aDiskThatCompletesOtherRequestsHasMoreTime() throws IOException {
    assertThat(secondsUntilUnresponsive(List.of(disk))).isEqualTo(20);
  }

  @Test
  void aMemberOfAWorkingPoolHasMoreTime() throws IOException {
    assertThat(secondsUntilUnresponsive(List.of(neighbor))).isEqualTo(20);
  }
}
