package io.mirrorctl.core.array.internal.membership;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.base.Ticker;
import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ArrayInternals;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.ForwardingDevice;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.VolatileCacheDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.ScheduledFuture;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Tests an idle array that loses the connections to its disk servers. */
@Timeout(TestTimeout.SECONDS)
class DisconnectedMembersTest {
  private static final Duration LIMIT = ArrayOptions.DISK_TIMEOUT;

  private final AtomicLong clockOffsetNanos = new AtomicLong();
  private final ManualScheduler scheduler = new ManualScheduler();
  private final Thread testThread = Thread.currentThread();
  private List<SimDisk> disks;
  private DisconnectableDisk first;
  private DisconnectableDisk second;
  private LocalMirror mirror;
  private volatile boolean ticking;

  /** An executor that captures the array's periodic task, so that the test can run it. */
  private static final class ManualScheduler extends ScheduledThreadPoolExecutor {
    private Runnable tick = () -> {};

    ManualScheduler() {
      super(1);
    }

    @Override
    public ScheduledFuture<?> scheduleWithFixedDelay(
        Runnable task, long first, long every, TimeUnit unit) {
      tick = task;
      return schedule(() -> {}, 1, TimeUnit.DAYS);
    }
  }

  private static final class DisconnectableDisk extends ForwardingDevice
      implements VolatileCacheDevice {
    private volatile boolean disconnected;

    DisconnectableDisk(SimDisk disk) {
      super(disk);
    }

    @Override
    public boolean isConnected() {
      return !disconnected;
    }

    @Override
    public Optional<String> trouble() {
      return disconnected ? Optional.of("connection refused") : Optional.empty();
    }

    @Override
    public void read(long offset, ByteBuffer into) throws IOException {
      if (disconnected) {
        throw new DeviceException(IoFailure.GONE, "no working connection");
      }
      super.read(offset, into);
    }

    @Override
    public void acknowledgeLoss() {}
  }

  @BeforeEach
  void assemble() throws IOException {
    disks = ArrayRig.newDisks(2);
    first = new DisconnectableDisk(disks.get(0));
    second = new DisconnectableDisk(disks.get(1));
    Env system = Env.system();
    var ticker =
        new Ticker() {
          @Override
          public long read() {
            return system.ticker().read() + clockOffsetNanos.get();
          }
        };
    var env = new Env(ticker, system.wallClock(), system.random(), this::execute, scheduler);
    mirror = LocalMirror.assemble("test", List.of(first, second), ArrayOptions.DEFAULT, env);
  }

  /** The tick itself runs on the test's thread. */
  private void execute(Runnable task) {
    if (ticking && Thread.currentThread().equals(testThread)) {
      ticking = false;
      task.run();
    } else {
      Env.system().io().execute(task);
    }
  }

  @AfterEach
  void close() throws IOException {
    first.disconnected = false;
    second.disconnected = false;
    mirror.close();
    scheduler.shutdownNow();
  }

  private void tickAfter(Duration time) {
    clockOffsetNanos.addAndGet(time.toNanos());
    ticking = true;
    scheduler.tick.run();
    assertThat(ticking).as("the tick has not run").isFalse();
  }

  private void assertBothInSync() throws IOException {
    first.disconnected = false;
    second.disconnected = false;
    ArrayRig.write(mirror, 0, 1, 4096); // This waits until any member failure is recorded.
    for (SimDisk disk : disks) {
      assertThat(ArrayRig.state(mirror, disk)).isInstanceOf(MemberState.InSync.class);
    }
  }

  @Test
  void aDiskWithoutAConnectionFailsAfterTheDiskTimeout() {
    first.disconnected = true;
    tickAfter(Duration.ZERO);
    tickAfter(LIMIT);
    Awaitility.await()
        .atMost(TestTimeout.AFTER)
        .untilAsserted(() ->
            assertThat(ArrayRig.state(mirror, disks.get(0)))
                .isEqualTo(new MemberState.Faulty("no answer for 30 s; connection refused")));
  }

  @Test
  void noDiskFailsWhileAllAreUnreachable() throws IOException {
    first.disconnected = true;
    second.disconnected = true;
    tickAfter(Duration.ZERO);
    tickAfter(LIMIT);
    assertBothInSync();
  }

  /** A clustered array writes its ownership records even while it is idle. */
  @Test
  void aRequestThatWaitsWhileAllAreUnreachableFailsNoDisk() throws IOException {
    first.disconnected = true;
    second.disconnected = true;
    for (MirrorLeg leg : ArrayInternals.of(mirror.array()).members().current().inSync()) {
      ArrayInternals.of(mirror.array())
          .unresponsivePolicy()
          .onTimeout(leg.member().device(), "test");
    }
    assertBothInSync();
  }

  @Test
  void noDiskFailsIfTheServersStopAndReturnOneAfterTheOther() throws IOException {
    first.disconnected = true;
    tickAfter(Duration.ZERO);
    second.disconnected = true;
    tickAfter(LIMIT);
    second.disconnected = false;
    tickAfter(LIMIT);
    assertBothInSync();
  }
}
