package io.mirrorctl.cli.command.watch;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.errorprone.annotations.CanIgnoreReturnValue;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.daemon.NodeEvent;
import java.io.IOException;
import java.io.OutputStream;
import java.lang.ProcessBuilder.Redirect;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;

/**
 * A runner that executes a shell command for each event. The commands run one at a time and in
 * order, and each command receives its event on standard input. Commands run asynchronously,
 * because a node disconnects a listener that blocks the event stream. When the queue is full, the
 * runner drops and counts further events. Once the queue is empty, the command receives one event
 * that reports the number of dropped events. A command's failure is reported and has no other
 * effect.
 *
 * <p>Threading: thread-safe.
 */
final class EventHookRunner implements AutoCloseable {
  /** The command to run, with its timeout and queue limit. */
  record Settings(String command, Duration limit, int maxQueued) {
    private static final int MAX_QUEUED = 1000;

    Settings(String command, Duration timeout) {
      this(command, timeout, MAX_QUEUED);
    }
  }

  private final Settings settings;
  private final Path socket;
  private final Console console;
  private final Env env;
  private final ReentrantLock lock = new ReentrantLock();
  private final Condition idle = lock.newCondition();

  /** The queued events. The runner's lock guards this field and the fields below it. */
  private final Queue<NodeEvent> queue = new ArrayDeque<>();

  private long droppedEvents;
  private boolean running;

  /**
   * Creates the runner.
   *
   * @param socket the node's control socket, for commands that query the node
   */
  EventHookRunner(Settings settings, Path socket, Console console, Env env) {
    this.settings = settings;
    this.socket = socket;
    this.console = console;
    this.env = env;
  }

  /** Queues an event for the command, and returns immediately. */
  void submit(NodeEvent event) {
    lock.lock();
    try {
      if (queue.size() >= settings.maxQueued()) {
        droppedEvents++;
        return;
      }
      queue.add(event);
      if (running) {
        return;
      }
      running = true;
    } finally {
      lock.unlock();
    }
    env.io().execute(this::runAll);
  }

  private void runAll() {
    boolean done = false;
    try {
      for (NodeEvent event = next(); event != null; event = next()) {
        execute(event, Map.of());
      }
      done = true;
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    } finally {
      signalIdle(!done);
    }
  }

  /**
   * Returns the next event, or null if there is none. If this method returns null, the calling
   * thread must stop running commands.
   */
  private @Nullable NodeEvent next() {
    lock.lock();
    try {
      NodeEvent event = queue.poll();
      if (event == null && droppedEvents > 0) {
        event = NodeEvent.lost(env.wallClock().instant(), droppedEvents);
        droppedEvents = 0;
      }
      running = event != null;
      return event;
    } finally {
      lock.unlock();
    }
  }

  /**
   * Signals that this thread has stopped running commands. This method marks the runner as idle
   * only if the thread stopped abnormally. After a normal stop, another thread might already be
   * running commands.
   */
  private void signalIdle(boolean aborted) {
    lock.lock();
    try {
      running &= !aborted;
      idle.signalAll();
    } finally {
      lock.unlock();
    }
  }

  /**
   * Runs the command immediately, bypassing the queue, and returns whether it succeeded.
   *
   * @param variables environment variables in addition to those of the event
   */
  @CanIgnoreReturnValue
  boolean execute(NodeEvent event, Map<String, String> variables) throws InterruptedException {
    Process process;
    try {
      process = start(event, variables);
    } catch (IOException e) {
      console.note("%s was not run for %s: %s", settings.command(), event.event(), e.getMessage());
      return false;
    }
    try {
      env.io().execute(() -> writeInput(process, event));
      if (!process.waitFor(settings.limit().toMillis(), TimeUnit.MILLISECONDS)) {
        console.note(
            "%s was killed for %s of %s: it was still running after %d ms; raise"
                + " --exec-timeout to allow more time",
            settings.command(), event.event(), event.array(), settings.limit().toMillis());
        return false;
      }
      if (process.exitValue() != 0) {
        console.note(
            "%s exited with status %d for %s",
            settings.command(), process.exitValue(), event.event());
      }
      return process.exitValue() == 0;
    } finally {
      kill(process);
    }
  }

  /**
   * Writes the event to the command's standard input. The write can block until the command reads
   * the event.
   */
  private static void writeInput(Process process, NodeEvent event) {
    try (OutputStream input = process.getOutputStream()) {
      input.write((event.toJson() + "\n").getBytes(UTF_8));
    } catch (IOException e) {
      // The command exited without reading all its input, which is allowed.
    }
  }

  /**
   * Kills a command that is still running, together with its descendants. If the command has
   * already exited, its background processes keep running.
   */
  private static void kill(Process process) {
    if (process.isAlive()) {
      Stream.concat(process.descendants(), Stream.of(process.toHandle()))
          .toList()
          .forEach(ProcessHandle::destroyForcibly);
    }
  }

  private Process start(NodeEvent event, Map<String, String> variables) throws IOException {
    // Standard output is reserved for the events.
    List<String> commandLine =
        List.of(
            "/bin/sh",
            "-c",
            "exec >&2\n" + settings.command() + " \"$@\"",
            "mirrorctl",
            event.event(),
            event.array(),
            event.disk().orElse(""));
    var builder = new ProcessBuilder(commandLine).redirectError(Redirect.INHERIT);
    builder
        .environment()
        .putAll(
            Map.of(
                "MIRRORCTL_TIME", event.time(),
                "MIRRORCTL_SEVERITY", event.severity().toString(),
                "MIRRORCTL_EVENT", event.event(),
                "MIRRORCTL_ARRAY", event.array(),
                "MIRRORCTL_DISK", event.disk().orElse(""),
                "MIRRORCTL_NODE", event.node().orElse(""),
                "MIRRORCTL_ACTION", event.action().orElse(""),
                "MIRRORCTL_MESSAGE", event.message(),
                "MIRRORCTL_STATE", event.state() ? "true" : "",
                "MIRRORCTL_SOCKET", socket.toString()));
    builder.environment().putAll(variables);
    return builder.redirectOutput(Redirect.DISCARD).start();
  }

  /** Waits until the command has run for all events. */
  @Override
  public void close() {
    lock.lock();
    try {
      while (running) {
        idle.awaitUninterruptibly();
      }
    } finally {
      lock.unlock();
    }
  }
}
