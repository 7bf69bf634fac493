package io.mirrorctl.attach;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.attach.worker.DeviceDescriptors;
import io.mirrorctl.attach.worker.SupervisorWorkerChannel;
import io.mirrorctl.attach.worker.WorkerConfig;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import java.io.Closeable;
import java.io.EOFException;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicInteger;
import org.jspecify.annotations.Nullable;

/**
 * Keeps one attached device served by the {@link SharedWorker}.
 *
 * <p>The kernel sends the device's requests through a file descriptor. This object keeps that
 * descriptor open, so requests wait while no worker serves them. It passes the device to each new
 * worker, and passes it again if the worker stops serving it because of an error. Each time, it
 * opens a new <i>session</i>, which is a channel that carries only this device's messages.
 *
 * <p>Threading: any thread. The device has a thread of its own, which receives the reports.
 */
final class AttachWorkerSupervisor implements Closeable {
  /** The number of failures after which {@link #start} gives up. A worker may just be killed. */
  private static final int MAX_START_FAILURES = 3;

  /**
   * The same limit for sessions that end without a reason. It is higher, because a worker that has
   * just been killed remains the current one for a moment.
   */
  private static final int MAX_SILENT_SESSIONS = 10;

  /** Callbacks to the code that manages the block device. */
  interface Device {
    /** Reports the size that the device should have. */
    void resize(long bytes);

    /** Reports that the kernel has closed the device. */
    void onClosed();

    /** Returns the directories whose content is stored on the device. */
    List<Path> directories() throws IOException;
  }

  private final SharedWorker shared;
  private final WorkerConfig config;
  private final AttachmentStateTracker state;
  private final Device device;
  private final Env env;
  private final AtomicInteger startFailures = new AtomicInteger();

  /** Completes when a worker is ready to serve the device for the first time. */
  private final CompletableFuture<Boolean> firstReady = new CompletableFuture<>();

  /** Completes when a worker may connect to a node. */
  private final CompletableFuture<Boolean> mayServe = new CompletableFuture<>();

  private final CompletableFuture<Boolean> firstReport = new CompletableFuture<>();

  /** Completes when no more sessions are needed. The value is the result of the final flush. */
  private final CompletableFuture<Boolean> finished = new CompletableFuture<>();

  /** Completes when the last session has ended. */
  private final CompletableFuture<Boolean> ended = new CompletableFuture<>();

  /** Only the device's thread uses this count. */
  private int silentSessions;

  /** The device's descriptors; null before the start and after the close. */
  @GuardedBy("this")
  private @Nullable DeviceDescriptors descriptors;

  /** The current session, once it has been told to serve. */
  @GuardedBy("this")
  private @Nullable SupervisorWorkerChannel serving;

  @GuardedBy("this")
  private boolean detachRequested;

  AttachWorkerSupervisor(
      SharedWorker shared,
      WorkerConfig config,
      AttachmentStateTracker state,
      Device device,
      Env env) {
    this.shared = shared;
    this.config = config;
    this.state = state;
    this.device = device;
    this.env = env;
  }

  /**
   * Takes ownership of the descriptors of a new device, and waits until a worker serves it. If no
   * worker can, this object is closed.
   *
   * @param beforeServing runs when the worker is ready to connect to a node
   */
  void start(DeviceDescriptors descriptors, Runnable beforeServing) throws IOException {
    register(descriptors);
    try {
      boolean _ = Await.join(firstReady);
      beforeServing.run();
      mayServe.complete(true);
      boolean _ = Await.join(firstReport);
    } catch (IOException e) {
      close();
      throw new IOException("the worker process failed to start: " + e.getMessage(), e);
    }
  }

  /**
   * Takes ownership of the descriptors of a device that an earlier supervisor has left. This method
   * does not wait. The device's requests wait for as long as no worker can serve them.
   */
  void adopt(DeviceDescriptors descriptors) {
    firstReady.complete(true);
    mayServe.complete(true);
    firstReport.complete(true);
    state.onRestarting("the supervisor process has been restarted");
    register(descriptors);
  }

  private synchronized void register(DeviceDescriptors descriptors) {
    if (finished.isDone()) {
      descriptors.close();
      return;
    }
    this.descriptors = descriptors;
    shared.add(this);
    env.ioWhenPossible(this::supervise);
  }

  private void supervise() {
    Duration delay = Duration.ZERO;
    try {
      do {
        CompletableFuture<WorkerProcess> worker = shared.current();
        var _ = CompletableFuture.anyOf(worker, finished).join();
        long start = env.millis();
        if (!finished.isDone()) {
          runSession(worker.join());
        }
        // The session of a device that keeps failing is delayed, unless the worker is being
        // replaced.
        boolean stable = env.millis() - start >= SharedWorker.STABLE_MILLIS;
        delay =
            shared.current().isDone()
                ? SharedWorker.RESTART_BACKOFF.after(stable ? Duration.ZERO : delay)
                : Duration.ZERO;
      } while (!Await.completesWithin(finished, delay));
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    } finally {
      ended.complete(true);
    }
  }

  /** Runs one session, and returns when the worker has stopped serving the device. */
  private void runSession(WorkerProcess worker) {
    try (SupervisorWorkerChannel session = prepare(worker)) {
      firstReady.complete(true);
      var _ = mayServe.join();
      serve(session);
      while (true) {
        SupervisorWorkerChannel.Message report = session.receive();
        worker.handleReport(() -> handle(report));
      }
    } catch (EOFException e) {
      // The worker has ended the session, or has exited.
      if (!firstReport.isDone() && ++silentSessions == MAX_SILENT_SESSIONS) {
        failStart("the process keeps exiting, or has too many open files");
      }
    } catch (IOException e) {
      onStartFailed(String.valueOf(e.getMessage()));
    } catch (RuntimeException | OutOfMemoryError e) {
      onStartFailed(e.toString());
    } finally {
      synchronized (this) {
        serving = null;
      }
    }
  }

  private synchronized void serve(SupervisorWorkerChannel session) {
    serving = session;
    if (finished.isDone()) {
      session.endOutput();
      return;
    }
    session.send(SupervisorWorkerChannel.Type.SERVE, Integer.toString(state.node()));
    if (detachRequested) {
      session.send(SupervisorWorkerChannel.Type.DETACH, "");
    }
  }

  /**
   * Opens a session, and waits until the worker is ready to serve the device. The worker does not
   * touch the device yet.
   *
   * @throws EOFException if the worker has exited, or if this object has been closed
   */
  private SupervisorWorkerChannel prepare(WorkerProcess worker) throws IOException {
    SupervisorWorkerChannel session = openSession(worker);
    try {
      session.send(SupervisorWorkerChannel.Type.CONFIGURE, config.encode());
      SupervisorWorkerChannel.Message reply;
      do {
        reply = session.receive();
      } while (reply.type() == SupervisorWorkerChannel.Type.ALIVE);
      if (reply.type() != SupervisorWorkerChannel.Type.READY) {
        throw new IOException(reply.text());
      }
      checkNotOnDevice(reply.text().lines().map(Path::of).toList());
      return session;
    } catch (IOException | RuntimeException e) {
      session.close();
      throw e;
    }
  }

  private synchronized SupervisorWorkerChannel openSession(WorkerProcess worker)
      throws IOException {
    if (descriptors == null) {
      throw new EOFException();
    }
    return worker.add(descriptors);
  }

  private void checkNotOnDevice(List<Path> files) throws IOException {
    List<Path> directories = device.directories();
    for (Path file : files) {
      if (directories.stream().anyMatch(file::startsWith)) {
        throw new IOException(
            "the worker process needs %s, which is stored on the array that the worker would serve; move that file to another file system"
                .formatted(file));
      }
    }
  }

  /**
   * Verifies that a new worker could take over the device. A device that is not being served has
   * nothing to lose, so it does not prevent a reload of the others.
   */
  void checkTakeover(WorkerProcess next) throws IOException {
    try {
      prepare(next).close();
    } catch (IOException e) {
      if (isServed()) {
        throw e instanceof EOFException ? new IOException("the new worker has exited", e) : e;
      }
    }
  }

  private synchronized boolean isServed() {
    return serving != null && !finished.isDone();
  }

  private void handle(SupervisorWorkerChannel.Message report) {
    switch (report.type()) {
      case SIZE -> env.ioWhenPossible(() -> device.resize(Long.parseLong(report.text())));
      case CLOSED -> env.ioWhenPossible(device::onClosed);
      case DETACHED -> finished.complete(Boolean.parseBoolean(report.text()));
      case LOCKED ->
          onRestarting(
              "the worker process of the previous supervisor has not exited; find it with pgrep -af attach-worker, and reboot this host if it cannot be killed");
      case UNABLE -> {
        countStartFailure(report.text());
        onRestarting("the worker has failed and is being restarted: " + report.text());
        return;
      }
      default -> state.update(report);
    }
    firstReport.complete(true);
  }

  /** Reports that no worker could be started, or that the worker cannot take over this device. */
  void onStartFailed(String reason) {
    countStartFailure(reason);
    onRestarting("the worker process failed to start: " + reason);
  }

  private void countStartFailure(String reason) {
    if (!firstReport.isDone() && startFailures.incrementAndGet() >= MAX_START_FAILURES) {
      failStart(reason);
    }
  }

  private void failStart(String reason) {
    var failure = new IOException(reason);
    firstReady.completeExceptionally(failure);
    firstReport.completeExceptionally(failure);
  }

  /** Reports why the device's requests wait for a worker. */
  void onRestarting(String reason) {
    if (firstReport.state() == Future.State.SUCCESS && !finished.isDone()) {
      state.onRestarting(reason);
    }
  }

  /** Reports the result of a reload; see {@link AttachmentStateTracker#onReloaded}. */
  void onReloaded(String failure) {
    state.onReloaded(failure);
  }

  /**
   * Flushes and releases the array, waiting for a node if necessary. Returns false on data loss.
   */
  boolean detach() {
    synchronized (this) {
      if (descriptors == null) {
        // Nothing can have been written unless the start has succeeded.
        return firstReport.state() != Future.State.SUCCESS || finished.getNow(false);
      }
      detachRequested = true;
      if (serving != null) {
        serving.send(SupervisorWorkerChannel.Type.DETACH, "");
      }
    }
    return finished.join();
  }

  /**
   * Waits until the worker has stopped serving the device, and closes the descriptors. The
   * remaining requests of an NBD device fail immediately. Those of a FUSE device fail afterwards,
   * unless another process has the descriptors open.
   */
  @Override
  public void close() {
    DeviceDescriptors owned;
    synchronized (this) {
      finished.complete(false);
      failStart("the device has been closed");
      mayServe.complete(false);
      if (serving != null) {
        serving.endOutput();
      }
      owned = descriptors;
      descriptors = null;
    }
    if (owned != null) {
      owned.shutDownSocket();
      shared.remove(this);
      var _ = ended.join();
      owned.close();
    }
  }
}
