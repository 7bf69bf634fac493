package io.mirrorctl.attach;

import com.google.errorprone.annotations.CanIgnoreReturnValue;
import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.env.Backoff;
import io.mirrorctl.core.env.Env;
import java.io.Closeable;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Future;
import java.util.function.Supplier;
import org.jspecify.annotations.Nullable;

/**
 * Keeps one worker process running for all devices of a supervisor. The process runs for as long as
 * there is a device. Each device's {@link AttachWorkerSupervisor} passes its device to the current
 * worker on its own thread, so devices never wait for each other.
 *
 * <p>A new worker becomes current only after the previous worker has exited. That also applies to a
 * worker that was killed because it hung (see {@link WorkerWatchdog}). A reload replaces the worker
 * with one that runs the currently installed version of mirrorctl. The new worker is started before
 * the old one is stopped. If the new worker fails to start, or cannot take over a device that is
 * being served, the old worker keeps serving all devices.
 *
 * <p>Threading: any thread. This object's lock is never held while waiting.
 */
final class SharedWorker implements Closeable {
  private static final System.Logger LOG = System.getLogger(SharedWorker.class.getName());

  static final Backoff RESTART_BACKOFF = new Backoff(Duration.ofMillis(50), Duration.ofSeconds(2));

  /** If a worker exits after running for at least this long, it is restarted without a delay. */
  static final long STABLE_MILLIS = 2_000;

  /** How long a worker of {@link #prestart} waits for a device. */
  private static final Duration PRESTART_LIFETIME = Duration.ofSeconds(30);

  private final Path socket;
  private final Supplier<List<String>> installedCommand;
  private final WorkerProcessRecord record;
  private final Env env;
  private final List<AttachWorkerSupervisor> devices = new CopyOnWriteArrayList<>();
  private final Object reloadLock = new Object();

  /** The worker to which devices are passed. The future is incomplete while there is none. */
  @GuardedBy("this")
  private CompletableFuture<WorkerProcess> current = new CompletableFuture<>();

  /** The worker that has been started and takes over when the previous worker has exited. */
  @GuardedBy("this")
  private @Nullable WorkerProcess standby;

  /** Whether a thread is running {@link #supervise}. */
  @GuardedBy("this")
  private boolean supervising;

  @GuardedBy("this")
  private boolean closed;

  /**
   * Creates the object without starting a process.
   *
   * @param socket the path at which new workers connect, in a directory that only root can access;
   *     this object also uses paths that start with it
   */
  SharedWorker(Path socket, Env env) {
    this(socket, WorkerProcess::installedCommand, env);
  }

  SharedWorker(Path socket, Supplier<List<String>> installedCommand, Env env) {
    this.socket = socket;
    this.installedCommand = installedCommand;
    this.record = new WorkerProcessRecord(socket.resolveSibling(socket.getFileName() + ".worker"));
    this.env = env;
  }

  synchronized void add(AttachWorkerSupervisor device) {
    devices.add(device);
    if (!supervising) {
      supervising = true;
      env.ioWhenPossible(this::supervise);
    }
  }

  /** Starts the worker for a device that is expected soon, unless there is one. This blocks. */
  void prestart() {
    synchronized (reloadLock) {
      if (hasWorker()) {
        return;
      }
      try {
        WorkerProcess worker = startChecked();
        offerStandby(worker);
        Future<?> _ = env.after(PRESTART_LIFETIME, () -> discardStandby(worker));
      } catch (IOException e) {
        LOG.log(System.Logger.Level.DEBUG, "the attachment will start its own worker", e);
      }
    }
  }

  private synchronized boolean hasWorker() {
    return closed || supervising || standby != null;
  }

  private synchronized void discardStandby(WorkerProcess worker) {
    if (worker.equals(standby)) {
      replaceStandby(null);
    }
  }

  /** Removes a device, and stops the worker if that was the last one. */
  void remove(AttachWorkerSupervisor device) {
    Optional<WorkerProcess> unneeded;
    synchronized (this) {
      devices.remove(device);
      unneeded = devices.isEmpty() ? retire() : Optional.empty();
    }
    unneeded.ifPresent(WorkerProcess::stop);
  }

  /** Returns a future that completes with the current worker, or else with the next one. */
  synchronized CompletableFuture<WorkerProcess> current() {
    return current;
  }

  /** Stops passing devices to the current worker, and returns that worker. */
  @CanIgnoreReturnValue
  private synchronized Optional<WorkerProcess> retire() {
    if (!current.isDone()) {
      return Optional.empty();
    }
    WorkerProcess worker = current.join();
    current = new CompletableFuture<>();
    return Optional.of(worker);
  }

  /**
   * Runs one worker after another. If a worker does not start, successive attempts alternate
   * between the installed version of mirrorctl and the version that the previous worker ran.
   */
  private void supervise() {
    Duration delay = Duration.ZERO;
    List<String> previous = List.of();
    boolean installed = true;
    while (isNeeded()) {
      try {
        WorkerProcess worker = promoteStandby();
        if (worker != null) {
          long start = env.millis();
          run(worker);
          delay = env.millis() - start >= STABLE_MILLIS ? Duration.ZERO : delay;
          previous = worker.command();
          installed = false;
        } else {
          env.sleep(delay);
          delay = RESTART_BACKOFF.after(delay);
          List<String> command = installed ? installedCommand.get() : previous;
          installed = !installed || previous.isEmpty();
          offerStandby(WorkerProcess.start(command, socket, this::reportRestart, env));
        }
      } catch (IOException | InterruptedException | RuntimeException | OutOfMemoryError e) {
        String reason = e instanceof IOException ? String.valueOf(e.getMessage()) : e.toString();
        devices.forEach(device -> device.onStartFailed(reason));
      }
    }
  }

  /** Returns whether a worker is needed. If not, the calling thread must stop supervising. */
  private synchronized boolean isNeeded() {
    supervising = !closed && !devices.isEmpty();
    if (!supervising) {
      replaceStandby(null);
    }
    return supervising;
  }

  private void run(WorkerProcess worker) {
    try {
      record.replaceWith(worker.pid());
      worker.watch();
    } finally {
      retire();
      worker.close();
      record.delete();
    }
    if (worker.exitStatus() != 0) {
      reportRestart(
          "the worker process exited with status %d and is being restarted"
              .formatted(worker.exitStatus()));
    }
  }

  private void reportRestart(String reason) {
    devices.forEach(device -> device.onRestarting(reason));
  }

  private synchronized @Nullable WorkerProcess promoteStandby() {
    WorkerProcess worker = standby;
    if (worker != null && !closed && !devices.isEmpty()) {
      standby = null;
      current.complete(worker);
      return worker;
    }
    return null;
  }

  /** Makes a worker the standby, unless a reload has provided one in the meantime. */
  private synchronized void offerStandby(WorkerProcess worker) {
    if (standby == null) {
      standby = worker;
    } else {
      env.ioWhenPossible(worker::close);
    }
  }

  private synchronized void replaceStandby(@Nullable WorkerProcess worker) {
    WorkerProcess replaced = standby;
    if (replaced != null) {
      env.ioWhenPossible(replaced::close);
    }
    standby = worker;
  }

  /**
   * Replaces the current worker with one that runs the installed version of mirrorctl, provided
   * that the new worker can take over. Returns the reason if it cannot.
   */
  @CanIgnoreReturnValue
  Optional<String> reload() {
    synchronized (reloadLock) {
      if (devices.isEmpty()) {
        return Optional.empty();
      }
      try {
        WorkerProcess next = startChecked();
        devices.forEach(device -> device.onReloaded(""));
        switchTo(next).ifPresent(WorkerProcess::stop);
        LOG.log(System.Logger.Level.INFO, "switched to a worker of the installed version");
        return Optional.empty();
      } catch (IOException e) {
        String failure =
            "the reload failed, so the previous version is still running: " + e.getMessage();
        devices.forEach(device -> device.onReloaded(failure));
        return Optional.of(failure);
      }
    }
  }

  private WorkerProcess startChecked() throws IOException {
    // With a socket of its own, a slow reload does not delay the restart of a worker that dies.
    Path reloadSocket = socket.resolveSibling(socket.getFileName() + "2");
    WorkerProcess next =
        WorkerProcess.start(installedCommand.get(), reloadSocket, this::reportRestart, env);
    Future<?> timeout = env.after(WorkerProcess.START_TIMEOUT, next::kill);
    try {
      for (AttachWorkerSupervisor device : devices) {
        device.checkTakeover(next);
      }
      return next;
    } catch (IOException | RuntimeException e) {
      next.close();
      throw e;
    } finally {
      timeout.cancel(false);
    }
  }

  /** Makes a worker the successor of the current one, and returns the worker that must stop. */
  private synchronized Optional<WorkerProcess> switchTo(WorkerProcess next) {
    replaceStandby(next);
    if (!supervising) {
      replaceStandby(null);
    }
    return retire();
  }

  /** Stops the worker. The requests of the remaining devices wait for another supervisor. */
  @Override
  public void close() {
    synchronized (this) {
      closed = true;
    }
    retire().ifPresent(WorkerProcess::stop);
  }
}
