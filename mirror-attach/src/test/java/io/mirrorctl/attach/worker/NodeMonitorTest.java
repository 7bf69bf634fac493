package io.mirrorctl.attach.worker;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.base.Ticker;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.server.NbdExports;
import io.mirrorctl.nbd.server.NbdServer;
import io.mirrorctl.nbd.server.NbdServerConfig;
import io.mirrorctl.net.Endpoint;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.ScheduledFuture;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** Monitors real servers, with a clock that advances only between two polls. */
@Timeout(TestTimeout.SECONDS)
class NodeMonitorTest implements NodeMonitor.Listener {
  private static final int BYTES = 1 << 20;

  private final AtomicLong nanos = new AtomicLong();
  private final BlockingQueue<Runnable> sleepers = new LinkedBlockingQueue<>();
  private final List<Runnable> asleep = new ArrayList<>();
  private final ScheduledThreadPoolExecutor timer =
      new ScheduledThreadPoolExecutor(1) {
        @Override
        public ScheduledFuture<?> schedule(Runnable wakeUp, long delay, TimeUnit unit) {
          sleepers.add(wakeUp);
          return super.schedule(() -> {}, 0, unit);
        }
      };

  private final List<Long> sizes = new CopyOnWriteArrayList<>();
  private final List<Long> readySeconds = new CopyOnWriteArrayList<>();
  private final BlockingQueue<Long> unansweredQueries = new LinkedBlockingQueue<>();
  private final SimDisk localDisk = new SimDisk("local", BYTES);
  private final NbdExports remoteExports = new NbdExports();
  private Path socket;
  private NbdServer local;
  private NbdServer remote;
  private NodeMonitor monitor;

  @BeforeEach
  void startServers(@TempDir Path directory) throws IOException {
    socket = directory.resolve("nbd");
    startLocal();
    remoteExports.add("vol", new SimDisk("remote", BYTES), "");
    remote = listen(new Endpoint.Tcp("127.0.0.1", 0), remoteExports);
  }

  @AfterEach
  void stop() throws IOException {
    monitor.close();
    local.close();
    remote.close();
    timer.shutdownNow();
  }

  private static NbdServer listen(Endpoint address, NbdExports exports) throws IOException {
    Duration limit = TestTimeout.AFTER;
    return NbdServer.start(
        NbdServerConfig.on(address)
            .withInsecure(address instanceof Endpoint.Tcp)
            .withTimeouts(limit, limit, limit),
        exports);
  }

  private void startLocal() throws IOException {
    var exports = new NbdExports();
    exports.add("vol", localDisk, "");
    local = listen(new Endpoint.Unix(socket), exports);
  }

  private static NbdUri uri(Endpoint address) {
    return new NbdUri(false, address, "vol", Optional.empty());
  }

  private void start(List<NbdUri> nodes, Duration timeout, Env env) {
    NbdClientConfig client = NbdClientConfig.DEFAULT.withTimeouts(timeout, timeout);
    monitor = new NodeMonitor(nodes, 0, client, new LocalNodeReturnPolicy(), this, env);
    monitor.start();
  }

  private void startOnRemoteNode() throws InterruptedException {
    Env system = Env.system();
    var ticker =
        new Ticker() {
          @Override
          public long read() {
            return nanos.get();
          }
        };
    start(
        List.of(uri(remote.addresses().getFirst()), uri(new Endpoint.Unix(socket))),
        TestTimeout.AFTER,
        new Env(ticker, system.wallClock(), system.random(), system.io(), timer));
    awaitBothPolls();
  }

  private void awaitBothPolls() throws InterruptedException {
    asleep.clear();
    asleep.add(sleepers.take());
    asleep.add(sleepers.take());
  }

  private long seconds() {
    return TimeUnit.NANOSECONDS.toSeconds(nanos.get());
  }

  private void advanceTo(long second) throws InterruptedException {
    while (seconds() < second) {
      nanos.addAndGet(TimeUnit.SECONDS.toNanos(2));
      asleep.forEach(Runnable::run);
      awaitBothPolls();
    }
  }

  @Override
  public void onSize(long bytes) {
    sizes.add(bytes);
  }

  @Override
  public void onUnresponsive(long queryStartNanos) {
    unansweredQueries.add(queryStartNanos);
  }

  @Override
  public void onLocalNodeReady(int node) {
    readySeconds.add(node == 1 ? seconds() : -1);
  }

  @Test
  void aNewSizeIsReportedAtTheNextPollAndAnUnchangedOneRarely() throws Exception {
    startOnRemoteNode();
    advanceTo(100);
    assertThat(sizes).hasSize(6).containsOnly((long) BYTES);

    remoteExports.remove("vol");
    remoteExports.add("vol", new SimDisk("grown", 2 * BYTES), "");
    advanceTo(102);

    assertThat(sizes).endsWith(2L * BYTES);
  }

  @Test
  void eachNodeIsPolledOverOneConnectionThatIsNoClientOfTheArray() throws Exception {
    startOnRemoteNode();
    advanceTo(10);
    assertThat(remote.connections()).isOne();
    assertThat(local.connections()).isOne();
    assertThat(remoteExports.clients("vol")).isEmpty();

    monitor.close();

    Awaitility.await()
        .atMost(TestTimeout.AFTER)
        .until(() -> remote.connections() + local.connections() == 0);
  }

  @Test
  void theLocalNodeIsReadyAfterThirtySeconds() throws Exception {
    startOnRemoteNode();
    advanceTo(70);

    assertThat(readySeconds).containsExactly(30L, 62L);
  }

  @Test
  void aRestartBetweenTwoPollsRestartsTheWait() throws Exception {
    startOnRemoteNode();
    for (int second = 20; second <= 60; second += 20) {
      advanceTo(second);
      local.close();
      startLocal();
    }
    advanceTo(100);

    assertThat(readySeconds).containsExactly(94L);
  }

  @Test
  void aNodeThatAnswersButCannotReadTheArrayIsNotReady() throws Exception {
    localDisk.setHook(_ -> {
      if (seconds() < 70) {
        throw new DeviceException(IoFailure.GONE, "the disks are offline");
      }
    });
    startOnRemoteNode();
    advanceTo(100);

    assertThat(readySeconds).containsExactly(94L);
  }

  @Test
  void aNodeThatDoesNotAnswerIsReported() throws Exception {
    try (var silent = new ServerSocket(0, 8, InetAddress.getLoopbackAddress())) {
      long before = Env.system().ticker().read();
      start(
          List.of(uri(new Endpoint.Tcp("127.0.0.1", silent.getLocalPort()))),
          Duration.ofMillis(50),
          Env.system());

      assertThat(unansweredQueries.take()).isGreaterThanOrEqualTo(before);
      assertThat(sizes).isEmpty();
    }
  }
}
