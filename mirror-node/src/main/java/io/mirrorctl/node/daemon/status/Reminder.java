package io.mirrorctl.node.daemon.status;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.daemon.status.LiveState.Concern;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.function.Supplier;

/**
 * Logs what is wrong with a node, every ten minutes for as long as it lasts. The parts of a node
 * log a fault when it begins, and are silent while they retry.
 *
 * <p>Threading: any thread.
 */
final class Reminder implements AutoCloseable {
  static final Duration EVERY = Duration.ofMinutes(10);

  private static final System.Logger LOG = System.getLogger(Reminder.class.getName());

  private final Supplier<List<Concern>> concerns;
  private final Env env;
  private volatile Future<?> repeated = CompletableFuture.completedFuture(null);

  /**
   * @param concerns as they are now; may block
   */
  Reminder(Supplier<List<Concern>> concerns, Env env) {
    this.concerns = concerns;
    this.env = env;
  }

  void start() {
    repeated = env.repeat("log what is wrong", EVERY, this::remind);
  }

  private void remind() {
    for (Concern concern : concerns.get()) {
      if (concern.level() != LiveState.Level.INFO) {
        String advice = concern.advice().map(text -> ". " + text).orElse("");
        LOG.log(Level.WARNING, "{0}{1}", concern.text(), advice);
      }
    }
  }

  @Override
  public void close() {
    repeated.cancel(false);
  }
}
