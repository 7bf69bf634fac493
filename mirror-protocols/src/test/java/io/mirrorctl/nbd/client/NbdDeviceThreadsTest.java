package io.mirrorctl.nbd.client;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.server.TestServer;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Tests a device in a process that temporarily cannot start threads. */
@Timeout(TestTimeout.SECONDS)
class NbdDeviceThreadsTest extends FakeServerSetup {
  /** The number of tasks that still get a thread before the refusals begin. */
  private final AtomicInteger before = new AtomicInteger(Integer.MAX_VALUE);

  /** The number of tasks that are then refused a thread. */
  private final AtomicInteger refusals = new AtomicInteger();

  private Env threadLimitedEnv() {
    Env system = Env.system();
    return new Env(
        system.ticker(),
        system.wallClock(),
        system.random(),
        task -> {
          if (before.getAndDecrement() <= 0 && refusals.getAndDecrement() > 0) {
            throw new OutOfMemoryError("unable to create native thread, for the test");
          }
          system.io().execute(task);
        },
        system.timer());
  }

  @Test
  void theDeviceReconnectsOnceThreadsAreAvailable() throws Exception {
    device = NbdDevice.connect(server.uri(), NbdClientConfig.DEFAULT, threadLimitedEnv());
    writeDurably(1, 7);
    refusals.set(3);
    before.set(0);
    server.dropConnections();
    assertThat(read(1)).isEqualTo(7);
    assertThat(refusals.get()).isNotPositive();
  }

  @Test
  void aDeviceThatCannotStartItsThreadsLeavesNoConnection() throws Exception {
    try (var real = TestServer.start().with("vol", disk())) {
      before.set(1);
      refusals.set(1);
      var uri = NbdUri.parse(real.uri("vol"));
      assertFails(
          IoFailure.GONE,
          () -> NbdDevice.connect(uri, NbdClientConfig.DEFAULT, threadLimitedEnv()).close());
      await().until(() -> real.server.connections() == 0);
    }
  }
}
