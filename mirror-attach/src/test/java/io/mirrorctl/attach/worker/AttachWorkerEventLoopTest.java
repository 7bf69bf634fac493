package io.mirrorctl.attach.worker;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import com.google.common.base.Throwables;
import com.google.common.base.Ticker;
import com.google.common.util.concurrent.Uninterruptibles;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.server.NbdServerConfig;
import io.mirrorctl.nbd.server.TestServer;
import io.mirrorctl.net.Endpoint;
import java.io.IOException;
import java.lang.foreign.MemorySegment;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.ScheduledFuture;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLong;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** Runs the loop against real servers, with a clock that only the test advances. */
@Tag("slow")
@Timeout(value = TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class AttachWorkerEventLoopTest {
  @Test
  void aDetachDuringTheReturnToTheLocalNodeReleasesTheArray(@TempDir Path directory)
      throws Exception {
    var command = new ArrayList<>(AttachWorkerMain.JAVA_OPTIONS);
    command.addFirst(Path.of(System.getProperty("java.home"), "bin", "java").toString());
    command.addAll(
        List.of(
            "--enable-native-access=ALL-UNNAMED",
            "-XX:TieredStopAtLevel=1",
            "-XX:+UseSerialGC",
            "-cp",
            System.getProperty("java.class.path"),
            Scenario.class.getName()));
    Path output = directory.resolve("output");
    Process process =
        new ProcessBuilder(command)
            .redirectErrorStream(true)
            .redirectOutput(output.toFile())
            .start();
    try {
      assertThat(process.waitFor()).as("%s", Files.readString(output)).isZero();
    } finally {
      process.destroyForcibly();
    }
  }

  /** Runs in a process of its own, because the loop needs the JVM options of a worker. */
  static final class Scenario {
    private static final int BYTES = 1 << 16;

    private final AtomicLong nanos = new AtomicLong();

    /** The actions that wake the threads of the {@link NodeMonitor}. */
    private final BlockingQueue<Runnable> polls = new LinkedBlockingQueue<>();

    private final ScheduledThreadPoolExecutor timer =
        new ScheduledThreadPoolExecutor(1) {
          @Override
          public ScheduledFuture<?> schedule(Runnable task, long delay, TimeUnit unit) {
            if (unit.toSeconds(delay) != 2) {
              return super.schedule(task, delay, unit);
            }
            polls.add(task);
            return super.schedule(() -> {}, 0, unit);
          }
        };

    private final SimDisk disk = new SimDisk("vol", BYTES);
    private final TestServer remote = TestServer.start(_ -> tcpConfig()).with("vol", disk);
    private final TestServer local = TestServer.start();

    private static NbdServerConfig tcpConfig() {
      return NbdServerConfig.on(new Endpoint.Tcp("127.0.0.1", 0))
          .withInsecure(true)
          .withTimeouts(TestTimeout.AFTER, TestTimeout.AFTER, TestTimeout.AFTER);
    }

    private Env env() {
      var ticker =
          new Ticker() {
            @Override
            public long read() {
              return nanos.get();
            }
          };
      Env system = Env.system();
      return new Env(ticker, system.wallClock(), system.random(), system.io(), timer);
    }

    private WorkerConfig config() {
      return new WorkerConfig(
          List.of(
              new NbdUri(false, remote.address(), "vol", Optional.empty()),
              NbdUri.parse(local.uri("vol"))),
          NbdClientTls.DEFAULT,
          new ExclusiveClientAttachLock.Client(new UUID(1, 1), "h1"),
          Optional.empty(),
          "",
          new AttachedDeviceGeometry(BYTES, 512, true),
          false,
          Path.of("unused"));
    }

    public static void main(String[] args) throws Exception {
      Thread.currentThread().setUncaughtExceptionHandler((_, failure) -> exitIfFailed(failure));
      var scenario = new Scenario();
      try (var _ = scenario.local;
          var _ = scenario.remote) {
        scenario.run();
      }
      Runtime.getRuntime().halt(0);
    }

    private static void exitIfFailed(Throwable failure) {
      if (failure != null) {
        System.err.println(Throwables.getStackTraceAsString(failure));
        Runtime.getRuntime().halt(1);
      }
    }

    private static void flush(NativeFileDescriptor device) throws IOException {
      ByteBuffer request = ByteBuffer.allocateDirect(NbdProtocolConstants.REQUEST_BYTES);
      request.putInt(NbdProtocolConstants.REQUEST_MAGIC).putInt(NbdProtocolConstants.CMD_FLUSH);
      MemorySegment message = MemorySegment.ofBuffer(request.clear());
      device.send(message, request.capacity());
      assertThat(device.receive(message)).isEqualTo(NbdProtocolConstants.SIMPLE_REPLY_BYTES);
    }

    private void run() throws Exception {
      var admitted = new CountDownLatch(1);
      var detachRequested = new CountDownLatch(1);
      var reads = new AtomicInteger();
      List<NativeFileDescriptor> kernel = NativeFileDescriptor.socketPair();
      List<NativeFileDescriptor> reports = NativeFileDescriptor.socketPair();
      try (var device = kernel.getFirst();
          var requests = kernel.getLast();
          var supervisor = new SupervisorWorkerChannel(new UnixSocket(reports.getFirst()));
          var worker = new SupervisorWorkerChannel(new UnixSocket(reports.getLast()));
          NativeFileDescriptor logFile = RequestLog.create(BYTES);
          RequestLog log = RequestLog.open(logFile.path())) {
        var loop = new AttachWorkerEventLoop(config(), requests, null, log, worker, env());
        var ended =
            Await.start(
                Env.system().io(),
                () -> {
                  try (loop) {
                    loop.run(0);
                  }
                  return true;
                });
        BackgroundTasks.onCompletion(ended, (_, failure) -> exitIfFailed(failure));
        try {
          // The local node starts late, so that the first connection is certain to be remote.
          List<Runnable> asleep = List.of(polls.take(), polls.take());
          local.with("vol", disk);
          asleep.forEach(Runnable::run);
          asleep = List.of(polls.take(), polls.take());
          disk.setHook(_ -> {
            if (reads.incrementAndGet() == 2) { // The first read is that of the monitor.
              admitted.countDown();
              Uninterruptibles.awaitUninterruptibly(detachRequested);
            }
          });
          nanos.addAndGet(TimeUnit.SECONDS.toNanos(30));
          asleep.forEach(Runnable::run);
          admitted.await();
          // If the local node is slow, the search ends at the remote node again.
          TestServer node = local.exports.attachedBy("vol").isPresent() ? local : remote;
          assertThat(node.exports.attachedBy("vol")).isPresent();

          loop.detach();
          flush(device); // Its reply proves that the loop has seen the request to detach.
          detachRequested.countDown();

          SupervisorWorkerChannel.Message report;
          do {
            report = supervisor.receive();
          } while (report.type() != SupervisorWorkerChannel.Type.DETACHED);
          assertThat(report.text()).isEqualTo("true");
          await().atMost(TestTimeout.AFTER).until(() -> node.exports.attachedBy("vol").isEmpty());
        } finally {
          detachRequested.countDown();
          loop.stop();
          assertThat(Await.join(ended)).isTrue();
        }
      }
    }
  }
}
