package io.mirrorctl.attach;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.common.base.Splitter;
import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.attach.worker.AttachWorkerMain;
import io.mirrorctl.attach.worker.DeviceDescriptors;
import io.mirrorctl.attach.worker.NativeFileDescriptor;
import io.mirrorctl.attach.worker.SupervisorWorkerChannel;
import io.mirrorctl.attach.worker.UnixSocket;
import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.daemon.process.JavaCommandLine;
import io.mirrorctl.node.host.ExternalProgramRunner;
import java.io.EOFException;
import java.io.File;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;
import java.util.stream.Stream;

/**
 * The supervisor's handle for a worker process.
 *
 * <p>Threading: any thread.
 */
final class WorkerProcess {
  /** The name of the socket to which a new worker connects. */
  static final String SOCKET = "ctl";

  /**
   * The timeout for starting a worker. The timeout is long because, in a source checkout, the
   * launcher script might have to build the program first.
   */
  static final Duration START_TIMEOUT = Duration.ofMinutes(2);

  private static final Duration STOP_TIMEOUT = Duration.ofSeconds(5);

  private static final String EARLIER_RELEASE_ADVICE =
      "; to switch to an earlier release, detach the arrays and attach them again";

  private final Process process;
  private final SupervisorWorkerChannel control;
  private final List<String> command;
  private final WorkerWatchdog watchdog;
  private final Env env;

  /** The number of reasons for which the watchdog is suspended. */
  @GuardedBy("this")
  private int suspensions;

  private WorkerProcess(
      Process process, SupervisorWorkerChannel control, Consumer<String> onHang, Env env)
      throws IOException {
    this.process = process;
    this.control = control;
    this.watchdog = new WorkerWatchdog(new Watched(), onHang);
    this.env = env;
    String line =
        new String(Files.readAllBytes(Path.of("/proc/" + process.pid(), "cmdline")), UTF_8);
    List<String> words = Splitter.on('\0').omitEmptyStrings().splitToList(line);
    if (words.isEmpty()) {
      throw new EOFException();
    }
    this.command = words.subList(0, words.size() - 1);
  }

  /**
   * Returns a command that starts a worker. The worker runs whichever version of mirrorctl is
   * installed at the time the command is executed.
   */
  static List<String> installedCommand() {
    String launcher = System.getenv("MIRRORCTL_LAUNCHER");
    return launcher != null
        ? List.of(launcher, AttachWorkerMain.COMMAND)
        : JavaCommandLine.command(
            AttachmentProcessLauncher.javaOptions(AttachWorkerMain.JAVA_OPTIONS),
            List.of(AttachWorkerMain.COMMAND));
  }

  /**
   * Starts a worker and waits until it is ready to receive devices.
   *
   * @param command the command, to which the path of the socket is appended
   * @param onHang receives the reason why requests wait for a worker that hangs
   */
  static WorkerProcess start(List<String> command, Path socket, Consumer<String> onHang, Env env)
      throws IOException {
    Files.deleteIfExists(socket);
    try (UnixSocket listener = UnixSocket.listen(socket)) {
      Process process =
          ExternalProgramRunner.builder(
                  Stream.concat(command.stream(), Stream.of(socket.toString())).toList())
              .redirectErrorStream(false)
              .inheritIO()
              .redirectInput(new File("/dev/null"))
              .redirectOutput(ProcessBuilder.Redirect.DISCARD)
              .start();
      Runnable stopAccepting = listener::close;
      BackgroundTasks.onSuccess(process.onExit(), _ -> stopAccepting.run());
      Future<?> timeout = env.after(START_TIMEOUT, () -> kill(process.toHandle()));
      SupervisorWorkerChannel control = null;
      try {
        control = new SupervisorWorkerChannel(listener.accept());
        handshake(control);
        return new WorkerProcess(process, control, onHang, env);
      } catch (IOException e) {
        if (control != null) {
          control.close();
        }
        kill(process.toHandle());
        int status = process.onExit().join().exitValue();
        if (!(e instanceof EOFException)) {
          throw e;
        }
        throw new IOException(
            "%s exited with status %d%s"
                .formatted(
                    command.getFirst(),
                    status,
                    control != null && status == 1 ? EARLIER_RELEASE_ADVICE : ""),
            e);
      } finally {
        timeout.cancel(false);
      }
    } finally {
      Files.deleteIfExists(socket);
    }
  }

  private static void handshake(SupervisorWorkerChannel control) throws IOException {
    control.send(SupervisorWorkerChannel.Type.SHARE, "");
    // A worker of an earlier release skips the first message, and exits when it gets this one.
    control.send(SupervisorWorkerChannel.Type.PING, "");
    SupervisorWorkerChannel.Message reply = control.receive();
    if (reply.type() != SupervisorWorkerChannel.Type.ALIVE) {
      throw new IOException(reply.text());
    }
  }

  /**
   * Kills a process and its descendants, because any of these processes may have the device's file
   * descriptor open.
   */
  static void kill(ProcessHandle process) {
    List<ProcessHandle> descendants = process.descendants().toList();
    process.destroyForcibly();
    descendants.forEach(ProcessHandle::destroyForcibly);
  }

  long pid() {
    return process.pid();
  }

  /** Kills this worker. */
  void kill() {
    kill(process.toHandle());
  }

  /**
   * Returns the command that starts another worker with the same program version as this worker.
   * The command bypasses the launcher script.
   */
  List<String> command() {
    return command;
  }

  /**
   * Passes a device to the worker, and returns the device's channel. The worker closes its copies
   * of the descriptors when the channel ends.
   *
   * @throws EOFException if the worker has exited
   */
  SupervisorWorkerChannel add(DeviceDescriptors descriptors) throws IOException {
    Map<String, NativeFileDescriptor> named = descriptors.byName();
    List<NativeFileDescriptor> ends = NativeFileDescriptor.socketPair();
    try (NativeFileDescriptor workerEnd = ends.getLast()) {
      control.send(
          new SupervisorWorkerChannel.Message(
              SupervisorWorkerChannel.Type.ADD,
              String.join("\n", named.keySet()),
              Stream.concat(Stream.of(workerEnd), named.values().stream()).toList()));
      return new SupervisorWorkerChannel(new UnixSocket(ends.getFirst()));
    } catch (IOException e) {
      ends.getFirst().close();
      throw e;
    }
  }

  /**
   * Watches the worker until it is about to exit. A worker that hangs is killed. The caller must
   * then call {@link #close}.
   */
  void watch() {
    env.ioWhenPossible(this::runWatchdog);
    try {
      while (true) {
        if (control.receive().type() == SupervisorWorkerChannel.Type.ALIVE) {
          watchdog.onAnswer();
        }
      }
    } catch (IOException e) {
      // The worker has exited or is about to.
    }
  }

  /**
   * Handles a report while the watchdog is suspended. Handling a report can block, for example on
   * the log, and the worker's next report may then block as well.
   */
  void handleReport(Runnable handler) {
    addSuspensions(1);
    try {
      handler.run();
    } finally {
      addSuspensions(-1);
    }
  }

  private synchronized void addSuspensions(int count) {
    suspensions += count;
    watchdog.setSuspended(suspensions > 0);
  }

  private void runWatchdog() {
    try {
      while (process.isAlive()) {
        watchdog.check();
        env.sleep(WorkerWatchdog.INTERVAL);
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  private final class Watched implements WorkerWatchdog.Worker {
    @Override
    public long pid() {
      return process.pid();
    }

    @Override
    public void ping() {
      // Messages that a hung worker has not read may have filled the socket.
      env.ioWhenPossible(() -> control.send(SupervisorWorkerChannel.Type.PING, ""));
    }

    @Override
    public boolean isBusy() {
      return WorkerWatchdog.hasBusyThread(process.pid());
    }

    @Override
    public void kill() {
      WorkerProcess.this.kill();
    }
  }

  /**
   * Stops the worker and waits until it has exited. The worker is first asked to exit, and is
   * killed if it does not comply.
   */
  void stop() {
    control.endOutput();
    process
        .onExit()
        .completeOnTimeout(process, STOP_TIMEOUT.toMillis(), TimeUnit.MILLISECONDS)
        .join();
    if (process.isAlive()) {
      kill();
      process.onExit().join();
    }
  }

  /** Stops the worker and its watchdog. */
  void close() {
    stop();
    addSuspensions(1);
    control.close();
  }

  /** Returns the exit status of a worker that has been stopped. */
  int exitStatus() {
    return process.exitValue();
  }
}
