package io.mirrorctl.cli.command.watch;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.common.hash.Hasher;
import com.google.common.hash.Hashing;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.HostName;
import io.mirrorctl.node.daemon.AlertRecordChange;
import io.mirrorctl.node.daemon.AlertView;
import io.mirrorctl.node.daemon.NodeEvent;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.Severity;
import io.mirrorctl.node.daemon.control.NodeClient;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.function.Consumer;

/**
 * Connects an {@link IncidentTracker} to a node and to a hook, and runs it once a second on a
 * thread of its own.
 *
 * <p>Threading: any thread.
 */
final class AlertSender implements AutoCloseable {
  private static final Duration INTERVAL = Duration.ofSeconds(1);
  private static final Duration REQUEST_TIMEOUT = Duration.ofSeconds(5);
  private static final int MAX_QUEUED = 100_000;

  /**
   * The settings of a sender.
   *
   * @param group the name of the record that this monitor shares with others; see {@link #group}
   */
  record Settings(String group, Duration delay, Duration hookTimeout, Severity minSeverity) {}

  private final Settings settings;
  private final NodeClient node;
  private final EventHookRunner hook;
  private final Consumer<NodeEvent> onSent;
  private final Console console;
  private final Env env;
  private final BlockingQueue<NodeEvent> events = new LinkedBlockingQueue<>(MAX_QUEUED);
  private final FutureTask<Void> loop = new FutureTask<>(this::run, null);

  AlertSender(
      Settings settings,
      NodeClient node,
      EventHookRunner hook,
      Consumer<NodeEvent> onSent,
      Console console,
      Env env) {
    this.settings = settings;
    this.node = node;
    this.hook = hook;
    this.onSent = onSent;
    this.console = console;
    this.env = env;
  }

  /**
   * Returns a name that monitors have in common if everything that determines their recipients is
   * equal.
   */
  static String group(List<String> determinants) {
    Hasher hasher = Hashing.sha256().newHasher();
    determinants.forEach(text -> hasher.putInt(text.length()).putString(text, UTF_8));
    return hasher.hash().toString().substring(0, 32);
  }

  void start() {
    env.io().execute(loop);
  }

  /** Queues an event, and returns immediately. */
  void submit(NodeEvent event) {
    if (event.severity() != Severity.DEBUG) {
      var _ = events.offer(event); // A full queue holds enough for an alert.
    }
  }

  private void run() {
    var tracker =
        new IncidentTracker(
            env.randomUuid().toString(),
            settings.delay(),
            settings.hookTimeout(),
            new NodePort(),
            env::millis);
    var input = new AlertInput(tracker, settings.minSeverity(), HostName.local());
    try {
      while (true) {
        List<NodeEvent> batch = new ArrayList<>();
        events.drainTo(batch);
        try {
          input.step(batch, query(Optional.empty()));
        } catch (RuntimeException | Error e) {
          // The monitor would outlive this thread, for example after a lack of memory.
          console.note("alerts may be late because of an internal error: %s", e);
        }
        env.sleep(INTERVAL);
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  /** Returns the node's view, or empty if the node does not supply it in time. */
  private Optional<AlertView> query(Optional<AlertRecordChange> replacement)
      throws InterruptedException {
    var call =
        new FutureTask<>(() -> node.call(new NodeRequest.Alerts(settings.group(), replacement)));
    env.ioWhenPossible(call);
    return await(call);
  }

  private static Optional<AlertView> await(Future<AlertView> call) throws InterruptedException {
    try {
      return Optional.of(call.get(REQUEST_TIMEOUT.toMillis(), TimeUnit.MILLISECONDS));
    } catch (ExecutionException | TimeoutException _) {
      return Optional.empty();
    } finally {
      call.cancel(true); // The interrupt closes the connection to a node that hangs.
    }
  }

  private final class NodePort implements IncidentTracker.Port {
    @Override
    public boolean replace(String expected, String text) throws InterruptedException {
      return query(Optional.of(AlertRecordChange.of(expected, text)))
          .flatMap(AlertView::record)
          .equals(Optional.of(text));
    }

    @Override
    public boolean deliver(IncidentTracker.Message message) throws InterruptedException {
      NodeEvent event = AlertEvents.of(env.wallClock().instant(), message);
      boolean delivered = hook.execute(event, AlertEvents.variables(message));
      if (delivered) {
        onSent.accept(event);
      }
      return delivered;
    }
  }

  @Override
  public void close() {
    loop.cancel(true);
  }
}
