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

  private final AtomicLong later = new AtomicLong();
  private final Ticks ticks = new Ticks();
  private final Thread test = Thread.currentThread();
  private List<SimDisk> disks;
  private Served first;
  private Served second;
  private LocalMirror mirror;
  private volatile boolean ticking;

  /** An executor that captures the array's periodic task, so that the test can run it. */
  private static final class Ticks extends ScheduledThreadPoolExecutor {
    private Runnable tick = () -> {};

    Ticks() {
      super(1);
    }

    @Override
    public ScheduledFuture<?> scheduleWithFixedDelay(
        Runnable task, long first, long every, TimeUnit unit) {
      tick = task;
      return schedule(() -> {}, 1, TimeUnit.DAYS);
    }
  }

  private static final class Served extends ForwardingDevice implements VolatileCacheDevice {
    private volatile boolean away;

    Served(SimDisk disk) {
      super(disk);
    }

    @Override
    public boolean isConnected() {
      return !away;
    }

    @Override
    public Optional<String> trouble() {
      return away ? Optional.of("connection refused") : Optional.empty();
    }

    @Override
    public void read(long offset, ByteBuffer into) throws IOException {
      if (away) {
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
    first = new Served(disks.get(0));
    second = new Served(disks.get(1));
    Env system = Env.system();
    var ticker =
        new Ticker() {
          @Override
          public long read() {
            return system.ticker().read() + later.get();
          }
        };
    var env = new Env(ticker, system.wallClock(), system.random(), this::execute, ticks);
    mirror = LocalMirror.assemble("test", List.of(first, second), ArrayOptions.DEFAULT, env);
  }

  /** The tick itself runs on the test's thread. */
  private void execute(Runnable task) {
    if (ticking && Thread.currentThread().equals(test)) {
      ticking = false;
      task.run();
    } else {
      Env.system().io().execute(task);
    }
  }

  @AfterEach
  void close() throws IOException {
    first.away = false;
    second.away = false;
    mirror.close();
    ticks.shutdownNow();
  }

  private void tickAfter(Duration time) {
    later.addAndGet(time.toNanos());
    ticking = true;
    ticks.tick.run();
    assertThat(ticking).as("the tick has not run").isFalse();
  }

  private void assertBothStay() throws IOException {
    first.away = false;
    second.away = false;
    ArrayRig.write(mirror, 0, 1, 4096); // This waits until any member failure is recorded.
    for (SimDisk disk : disks) {
      assertThat(ArrayRig.state(mirror, disk)).isInstanceOf(MemberState.InSync.class);
    }
  }

  @Test
  void aDiskWithoutAConnectionFailsAfterTheDiskTimeout() {
    first.away = true;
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
    first.away = true;
    second.away = true;
    tickAfter(Duration.ZERO);
    tickAfter(LIMIT);
    assertBothStay();
  }

  /** A clustered array writes its ownership records even while it is idle. */
  @Test
  void aRequestThatWaitsWhileAllAreUnreachableFailsNoDisk() throws IOException {
    first.away = true;
    second.away = true;
    for (MirrorLeg leg : ArrayInternals.of(mirror.array()).members().current().inSync()) {
      ArrayInternals.of(mirror.array()).silent().onTimeout(leg.member().device(), "test");
    }
    assertBothStay();
  }

  @Test
  void noDiskFailsIfTheServersStopAndReturnOneAfterTheOther() throws IOException {
    first.away = true;
    tickAfter(Duration.ZERO);
    second.away = true;
    tickAfter(LIMIT);
    second.away = false;
    tickAfter(LIMIT);
    assertBothStay();
  }
}
