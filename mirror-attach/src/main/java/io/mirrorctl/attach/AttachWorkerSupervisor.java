package io.mirrorctl.attach;

import static java.util.Objects.requireNonNull;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.attach.worker.NativeFileDescriptor;
import io.mirrorctl.attach.worker.SupervisorWorkerChannel;
import io.mirrorctl.attach.worker.WorkerConfig;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Backoff;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import java.io.Closeable;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;

/**
 * A supervisor that keeps one worker process running for an attached device.
 *
 * <p>The kernel sends the device's requests through a file descriptor. The supervisor process keeps
 * that descriptor open, so requests wait while no worker is running. The descriptor is the
 * supervisor's standard input, because Java passes only the standard streams to a child process.
 *
 * <p>A new worker must not serve requests until the previous worker has exited. That also applies
 * to a worker that was killed because it hung (see {@link WorkerWatchdog}). A reload replaces the
 * worker with one that runs the currently installed version of mirrorctl. The new worker is started
 * before the old one is stopped. If the new worker fails to start, the old worker keeps serving the
 * device.
 *
 * <p>Threading: any thread.
 */
final class AttachWorkerSupervisor implements Closeable {
  private static final System.Logger LOG = System.getLogger(AttachWorkerSupervisor.class.getName());

  private static final Backoff RESTART_BACKOFF =
      new Backoff(Duration.ofMillis(50), Duration.ofSeconds(2));

  /** If a worker exits after running for at least this long, it is restarted without a delay. */
  private static final long STABLE_MILLIS = 2_000;

  /** Callbacks to the code that manages the block device. */
  interface Device {
    /** Reports the size that the device should have. */
    void resize(long bytes);

    /** Reports that the kernel has closed the device. */
    void onClosed();

    /** Returns the directories whose content is stored on the device. */
    List<Path> directories() throws IOException;
  }

  private final WorkerConfig config;
  private final Path socket;
  private final AttachmentStateTracker state;
  private final Device device;
  private final Env env;
  private final CompletableFuture<Boolean> firstReport = new CompletableFuture<>();
  private final CompletableFuture<Boolean> detachRequested = new CompletableFuture<>();

  /**
   * Completes when no more workers are needed. The future's value is the result of the final flush.
   */
  private final CompletableFuture<Boolean> finished = new CompletableFuture<>();

  private volatile @Nullable WorkerProcess current;

  /**
   * The replacement worker, which has been started and takes over when the current worker exits.
   */
  @GuardedBy("this")
  private @Nullable WorkerProcess standby;

  AttachWorkerSupervisor(
      WorkerConfig config, Path directory, AttachmentStateTracker state, Device device, Env env) {
    this.config = config;
    this.socket = directory.resolve(WorkerProcess.SOCKET);
    this.state = state;
    this.device = device;
    this.env = env;
  }

  /**
   * Takes ownership of the descriptor on which the kernel sends requests, and starts the first
   * worker.
   *
   * @param beforeServing runs when the worker is ready to connect to a node
   */
  void start(NativeFileDescriptor kernel, Runnable beforeServing) throws IOException {
    kernel.moveTo(NativeFileDescriptor.STANDARD_INPUT);
    try {
      current = startWorker(WorkerProcess.installedCommand(socket));
      beforeServing.run();
      env.io().execute(this::supervise);
      boolean _ = Await.join(firstReport);
    } catch (IOException e) {
      close();
      throw new IOException("the worker process failed to start: " + e.getMessage(), e);
    }
  }

  private synchronized WorkerProcess startWorker(List<String> command) throws IOException {
    List<Path> directories = device.directories();
    WorkerProcess worker = WorkerProcess.start(command, socket, config, env);
    for (Path file : worker.files()) {
      if (directories.stream().anyMatch(file::startsWith)) {
        worker.close();
        throw new IOException(
            "the worker process needs %s, which is stored on the array that the worker would serve; move that file to another file system"
                .formatted(file));
      }
    }
    return worker;
  }

  private WorkerProcess currentWorker() {
    return requireNonNull(current, "no worker has been started");
  }

  private void supervise() {
    Duration delay = Duration.ZERO;
    try {
      while (!finished.isDone()) {
        long start = env.millis();
        int status =
            currentWorker()
                .serve(state.node(), detachRequested, this::handle, state::onRestarting, env);
        if (!firstReport.isDone()) {
          firstReport.completeExceptionally(
              new IOException("the process exited with status " + status));
          return;
        }
        if (env.millis() - start >= STABLE_MILLIS) {
          delay = Duration.ZERO;
        }
        if (status != 0 && !finished.isDone()) {
          state.onRestarting(
              "the worker process exited with status %d and is being restarted".formatted(status));
        }
        delay = replaceWorker(delay);
      }
    } catch (InterruptedException | RuntimeException | Error e) {
      finished.complete(false);
      firstReport.completeExceptionally(e);
      state.onRestarting(
          "the worker process cannot be restarted (%s); %s"
              .formatted(e, ExclusiveClientAttachLock.PERMANENT_REFUSAL));
    }
  }

  /**
   * Starts a replacement worker, and retries until a worker starts. Successive attempts alternate
   * between the installed version of mirrorctl and the version that the previous worker ran.
   *
   * @return the delay before the next restart
   */
  private Duration replaceWorker(Duration firstDelay) throws InterruptedException {
    Duration delay = firstDelay;
    for (boolean installed = false;
        !promoteStandby() && !Await.completesWithin(finished, delay);
        installed = !installed) {
      delay = RESTART_BACKOFF.after(delay);
      try {
        prepareStandby(
            installed ? WorkerProcess.installedCommand(socket) : currentWorker().command());
      } catch (IOException | OutOfMemoryError e) {
        state.onRestarting("the worker process failed to start: " + e.getMessage());
      }
    }
    return delay;
  }

  private synchronized void prepareStandby(List<String> command) throws IOException {
    if (standby == null) {
      standby = startWorker(command);
    }
  }

  private synchronized boolean promoteStandby() {
    if (standby == null) {
      return false;
    }
    current = standby;
    standby = null;
    return true;
  }

  private void handle(SupervisorWorkerChannel.Message report) {
    switch (report.type()) {
      case SIZE -> env.ioWhenPossible(() -> device.resize(Long.parseLong(report.text())));
      case CLOSED -> device.onClosed();
      case DETACHED -> finished.complete(Boolean.parseBoolean(report.text()));
      default -> state.update(report);
    }
    firstReport.complete(true);
  }

  /**
   * Replaces the current worker with one that runs the installed version of mirrorctl, provided
   * that the new worker starts successfully.
   */
  synchronized void reload() {
    if (!firstReport.isDone() || finished.isDone()) {
      return;
    }
    try {
      WorkerProcess next = startWorker(WorkerProcess.installedCommand(socket));
      if (standby != null) {
        standby.close();
      }
      standby = next;
      state.onReloaded("");
      currentWorker().stop();
      LOG.log(System.Logger.Level.INFO, "switched to a worker of the installed version");
    } catch (IOException e) {
      state.onReloaded(
          "the reload failed, so the previous version is still running: " + e.getMessage());
    }
  }

  /**
   * Flushes and releases the array, waiting for a node if necessary. Returns false on data loss.
   */
  boolean detach() {
    detachRequested.complete(true);
    return current == null || finished.join();
  }

  /**
   * Stops the worker and closes the descriptor on which the kernel sends requests. All remaining
   * requests then fail.
   */
  @Override
  public synchronized void close() throws IOException {
    finished.complete(false);
    do {
      if (current != null) {
        current.close();
      }
    } while (promoteStandby());
    NativeFileDescriptor.open(Path.of("/dev/null")).moveTo(NativeFileDescriptor.STANDARD_INPUT);
  }
}
