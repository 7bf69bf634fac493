package io.mirrorctl.nbd.client;

import static org.assertj.core.api.Assertions.assertThatIOException;

import com.google.common.base.Ticker;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.server.TestServer;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLong;
import java.util.stream.Stream;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.Test;

class NonBlockingNbdConnectionTest {
  private static final Duration TIMEOUT = Duration.ofSeconds(30);
  private static final int BLOCK = 4096;

  private final AtomicLong nanos = new AtomicLong();
  private final AtomicInteger replies = new AtomicInteger();
  private final List<Semaphore> gates = Stream.generate(() -> new Semaphore(0)).limit(4).toList();

  private Env env() {
    Env system = Env.system();
    var ticker =
        new Ticker() {
          @Override
          public long read() {
            return nanos.get();
          }
        };
    return new Env(ticker, system.wallClock(), system.random(), system.io(), system.timer());
  }

  /** Completes the read of a block, and lets two thirds of the timeout pass. */
  private void complete(NonBlockingNbdConnection connection, int block) {
    int before = replies.get();
    gates.get(block).release();
    Awaitility.await()
        .pollInSameThread()
        .atMost(TestTimeout.AFTER)
        .until(() -> {
          boolean _ = connection.send();
          connection.receive();
          return replies.get() > before;
        });
    nanos.addAndGet(TIMEOUT.toNanos() * 2 / 3);
  }

  @Test
  void aQueueThatAdvancesDoesNotTimeOutButAnOvertakenRequestDoes() throws IOException {
    var disk = new SimDisk("disk", 1 << 20);
    try (TestServer server = TestServer.start().with("vol", disk);
        var connection =
            NonBlockingNbdConnection.reattach(
                new NbdUri(false, server.address(), "vol", Optional.empty()),
                NbdClientConfig.DEFAULT,
                new ExclusiveClientAttachLock.Client(new UUID(1, 1), "h1"),
                env())) {
      disk.setHook(request -> gates.get((int) (request.offset() / BLOCK)).acquireUninterruptibly());
      try {
        for (long block = 0; block < gates.size(); block++) {
          connection.read(
              block * BLOCK, ByteBuffer.allocate(BLOCK), _ -> replies.incrementAndGet());
        }
        complete(connection, 0);
        complete(connection, 1);
        connection.checkTimeout(TIMEOUT);

        complete(connection, 3);
        assertThatIOException()
            .isThrownBy(() -> connection.checkTimeout(TIMEOUT))
            .withMessageContaining("has not answered");
      } finally {
        gates.forEach(gate -> gate.release(100));
      }
    }
  }
}
