package io.mirrorctl.attach.worker;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.NbdClientTls;
import java.io.File;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;

/**
 * The worker's side of one device's channel. A session checks that it can serve the device, waits
 * for the supervisor's permission, and then runs one {@link AttachWorkerEventLoop}. After a
 * failure, the supervisor opens a new session, which continues from the {@link RequestLog}.
 *
 * <p>A session locks the request log while it uses the device. The lock keeps it apart from the
 * worker of a supervisor that was killed, because the new supervisor does not know that worker.
 */
final class DeviceSession {
  private static final System.Logger LOG = System.getLogger(DeviceSession.class.getName());

  private static final Duration LOCK_INTERVAL = Duration.ofMillis(100);

  /** The number of attempts to lock the log after which the wait is reported. */
  private static final int SILENT_LOCK_ATTEMPTS = 10;

  private final SupervisorWorkerChannel supervisor;
  private final DeviceDescriptors descriptors;
  private final Env env;
  private final CompletableFuture<Boolean> stopRequested = new CompletableFuture<>();
  private final CompletableFuture<Boolean> detachRequested = new CompletableFuture<>();
  private volatile @Nullable AttachWorkerEventLoop loop;

  DeviceSession(SupervisorWorkerChannel supervisor, DeviceDescriptors descriptors, Env env) {
    this.supervisor = supervisor;
    this.descriptors = descriptors;
    this.env = env;
  }

  /**
   * Runs the session on the calling thread.
   *
   * @param configuration the first message of the channel
   */
  void run(SupervisorWorkerChannel.Message configuration) {
    String array = "an array";
    try {
      WorkerConfig config = WorkerConfig.decode(configuration.text());
      array = config.nodes().getFirst().export();
      Path logFile = descriptors.log().path();
      RequestLog.checkLayout(logFile);
      supervisor.send(SupervisorWorkerChannel.Type.ALIVE, "");
      supervisor.send(
          SupervisorWorkerChannel.Type.READY, String.join("\n", requiredFiles(config.tls())));
      SupervisorWorkerChannel.Message message = supervisor.receive();
      if (message.type() == SupervisorWorkerChannel.Type.SERVE) {
        env.ioWhenPossible(this::receiveCommands);
        serve(config, logFile, Integer.parseInt(message.text()));
      }
    } catch (IOException e) {
      supervisor.send(SupervisorWorkerChannel.Type.UNABLE, String.valueOf(e.getMessage()));
    } catch (InterruptedException | RuntimeException e) {
      LOG.log(System.Logger.Level.ERROR, "the worker has failed to serve " + array, e);
      supervisor.send(SupervisorWorkerChannel.Type.UNABLE, e.toString());
    }
  }

  private static List<String> requiredFiles(NbdClientTls tls) throws IOException {
    List<String> files =
        new ArrayList<>(List.of(System.getProperty("java.class.path").split(":", -1)));
    files.add(System.getProperty("java.home"));
    Stream.of(tls.authorities(), tls.certificate(), tls.key())
        .flatMap(Optional::stream)
        .forEach(file -> files.add(file.toString()));
    for (int i = 0; i < files.size(); i++) {
      files.set(i, new File(files.get(i)).getCanonicalPath());
    }
    return files;
  }

  private void serve(WorkerConfig config, Path logFile, int preferredNode)
      throws IOException, InterruptedException {
    // The file is opened again, because copies of one descriptor would share the lock.
    try (NativeFileDescriptor lock = NativeFileDescriptor.open(logFile)) {
      for (long attempts = 1; !lock.tryLock(); attempts++) {
        if (attempts == SILENT_LOCK_ATTEMPTS) {
          supervisor.send(SupervisorWorkerChannel.Type.LOCKED, "");
        }
        if (Await.completesWithin(stopRequested, LOCK_INTERVAL)) {
          return;
        }
      }
      try (FusePipes pipes = descriptors.openPipes();
          RequestLog log = RequestLog.open(logFile);
          var started =
              new AttachWorkerEventLoop(
                  config, descriptors.kernel(), pipes, log, supervisor, env)) {
        loop = started;
        BackgroundTasks.onSuccess(stopRequested, _ -> started.stop());
        BackgroundTasks.onSuccess(detachRequested, _ -> started.detach());
        started.run(preferredNode);
      }
    }
  }

  private void receiveCommands() {
    try {
      while (true) {
        SupervisorWorkerChannel.Message command = supervisor.receive();
        switch (command.type()) {
          case STOP -> stopRequested.complete(true);
          case DETACH -> detachRequested.complete(true);
          case PING ->
              BackgroundTasks.onSuccess(
                  ping(), _ -> supervisor.send(SupervisorWorkerChannel.Type.ALIVE, ""));
          default -> {}
        }
      }
    } catch (IOException e) {
      stopRequested.complete(true);
    }
  }

  private Optional<AttachWorkerEventLoop> currentLoop() {
    return Optional.ofNullable(loop);
  }

  /**
   * Returns a future that completes unless the loop hangs; see {@link AttachWorkerEventLoop#ping}.
   */
  CompletableFuture<Boolean> ping() {
    return currentLoop().map(AttachWorkerEventLoop::ping).orElseGet(DeviceSession::done);
  }

  /**
   * Asks the session to end, and returns a future that completes once it no longer exchanges
   * messages with the kernel. Any thread may call this method.
   */
  CompletableFuture<Boolean> stop() {
    stopRequested.complete(true);
    return currentLoop().map(AttachWorkerEventLoop::ended).orElseGet(DeviceSession::done);
  }

  private static CompletableFuture<Boolean> done() {
    return CompletableFuture.completedFuture(true);
  }
}
