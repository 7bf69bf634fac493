package io.mirrorctl.attach;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.common.base.Splitter;
import io.mirrorctl.attach.worker.AttachWorkerMain;
import io.mirrorctl.attach.worker.SupervisorWorkerChannel;
import io.mirrorctl.attach.worker.WorkerConfig;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.daemon.process.JavaCommandLine;
import java.io.EOFException;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.StandardProtocolFamily;
import java.net.UnixDomainSocketAddress;
import java.nio.channels.ServerSocketChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;

/**
 * The supervisor's handle for a worker process. The worker inherits the supervisor's standard
 * input.
 */
final class WorkerProcess {
  /**
   * The name of the socket to which a new worker connects. The socket is in the attachment's
   * directory.
   */
  static final String SOCKET = "ctl";

  /**
   * The timeout for starting a worker. The timeout is long because, in a source checkout, the
   * launcher script might have to build the program first.
   */
  private static final Duration START_TIMEOUT = Duration.ofMinutes(2);

  private static final Duration STOP_TIMEOUT = Duration.ofSeconds(5);

  private final Process process;
  private final SupervisorWorkerChannel channel;
  private final List<Path> files;
  private final List<String> command;

  /** Whether the worker answers pings. Workers of earlier releases do not, and are not watched. */
  private final boolean answersPings;

  private WorkerProcess(
      Process process, SupervisorWorkerChannel channel, List<Path> files, boolean answersPings)
      throws IOException {
    this.answersPings = answersPings;
    this.process = process;
    this.channel = channel;
    this.files = files;
    String line =
        new String(Files.readAllBytes(Path.of("/proc/" + process.pid(), "cmdline")), UTF_8);
    this.command = Splitter.on('\0').omitEmptyStrings().splitToList(line);
    if (command.isEmpty()) {
      throw new EOFException();
    }
  }

  /**
   * Returns a command that starts a worker. The worker runs whichever version of mirrorctl is
   * installed at the time the command is executed.
   */
  static List<String> installedCommand(Path socket) {
    String launcher = System.getenv("MIRRORCTL_LAUNCHER");
    return launcher != null
        ? List.of(launcher, AttachWorkerMain.COMMAND, socket.toString())
        : JavaCommandLine.command(
            AttachmentProcessLauncher.javaOptions(AttachWorkerMain.JAVA_OPTIONS),
            List.of(AttachWorkerMain.COMMAND, socket.toString()));
  }

  /**
   * Starts a worker and waits until it is ready. The worker handles no request before {@link
   * #serve} is called.
   */
  static WorkerProcess start(List<String> command, Path socket, WorkerConfig config, Env env)
      throws IOException {
    Files.deleteIfExists(socket);
    try (var listener = ServerSocketChannel.open(StandardProtocolFamily.UNIX)) {
      listener.bind(UnixDomainSocketAddress.of(socket));
      Process process =
          ExternalProgramRunner.builder(command)
              .redirectErrorStream(false)
              .inheritIO()
              .redirectOutput(ProcessBuilder.Redirect.DISCARD)
              .start();
      var ready = Await.start(env.io(), () -> handshake(process, listener, config));
      BackgroundTasks.onSuccess(process.onExit(), _ -> stopAccepting(listener));
      Future<?> timeout = env.after(START_TIMEOUT, () -> kill(process.toHandle()));
      try {
        return Await.join(ready);
      } catch (IOException e) {
        kill(process.toHandle());
        int status = process.onExit().join().exitValue();
        throw e.getMessage() != null
            ? e
            : new IOException("%s exited with status %d".formatted(command.getFirst(), status), e);
      } finally {
        timeout.cancel(false);
      }
    } finally {
      Files.deleteIfExists(socket);
    }
  }

  private static void stopAccepting(ServerSocketChannel listener) {
    try {
      listener.close();
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  private static WorkerProcess handshake(
      Process process, ServerSocketChannel listener, WorkerConfig config) throws IOException {
    var channel = new SupervisorWorkerChannel(listener.accept());
    try {
      channel.send(SupervisorWorkerChannel.Type.CONFIGURE, config.encode());
      SupervisorWorkerChannel.Message reply = channel.receive();
      boolean answersPings = reply.type() == SupervisorWorkerChannel.Type.ALIVE;
      if (answersPings) {
        reply = channel.receive();
      }
      if (reply.type() != SupervisorWorkerChannel.Type.READY) {
        throw new IOException(reply.text());
      }
      return new WorkerProcess(
          process, channel, reply.text().lines().map(Path::of).toList(), answersPings);
    } catch (IOException e) {
      channel.close();
      throw e;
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

  /** Returns the files that the worker needs in order to run. */
  List<Path> files() {
    return files;
  }

  /**
   * Returns the command that starts another worker with the same program version as this worker.
   * The command bypasses the launcher script.
   */
  List<String> command() {
    return command;
  }

  /**
   * Tells the worker to serve requests, and forwards the worker's reports to {@code reports} until
   * the worker exits. A worker that hangs is killed. Returns the worker's exit status.
   *
   * @param onHang receives the reason why requests wait for a worker that hangs
   */
  int serve(
      int preferredNode,
      CompletableFuture<?> detachRequested,
      Consumer<SupervisorWorkerChannel.Message> reports,
      Consumer<String> onHang,
      Env env) {
    channel.send(SupervisorWorkerChannel.Type.SERVE, Integer.toString(preferredNode));
    BackgroundTasks.onSuccess(
        detachRequested, _ -> channel.send(SupervisorWorkerChannel.Type.DETACH, ""));
    var watchdog = new WorkerWatchdog(new Watched(), onHang);
    if (answersPings) {
      env.ioWhenPossible(() -> watch(watchdog, env));
    }
    try {
      while (true) {
        SupervisorWorkerChannel.Message message = channel.receive();
        if (message.type() == SupervisorWorkerChannel.Type.ALIVE) {
          watchdog.onAnswer();
        } else {
          watchdog.setSuspended(true); // Handling a report can block, for example on the log.
          reports.accept(message);
          watchdog.setSuspended(false);
        }
      }
    } catch (IOException e) {
      // The worker has exited or is about to.
    } finally {
      close();
      watchdog.setSuspended(true);
    }
    return process.exitValue();
  }

  private void watch(WorkerWatchdog watchdog, Env env) {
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
      channel.send(SupervisorWorkerChannel.Type.PING, "");
    }

    @Override
    public boolean isBusy() {
      return WorkerWatchdog.hasBusyThread(process.pid());
    }

    @Override
    public void kill() {
      WorkerProcess.kill(process.toHandle());
    }
  }

  /**
   * Stops the worker and waits until it has exited. The worker is first asked to exit, and is
   * killed if it does not comply.
   */
  void stop() {
    channel.send(SupervisorWorkerChannel.Type.STOP, "");
    process
        .onExit()
        .completeOnTimeout(process, STOP_TIMEOUT.toMillis(), TimeUnit.MILLISECONDS)
        .join();
    if (process.isAlive()) {
      kill(process.toHandle());
      process.onExit().join();
    }
  }

  /** Stops the worker and discards its unread reports. */
  void close() {
    stop();
    channel.close();
  }
}
