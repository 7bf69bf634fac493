package io.mirrorctl.attach.failover;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;

/**
 * Runs blocking actions one at a time, where each new action supersedes the one before it. A
 * superseded action ends at its next call of a method of {@link Action}. An action that fails is
 * repeated until it is superseded.
 *
 * <p>Threading: any thread.
 */
final class ActionSequence {
  private static final System.Logger LOG = System.getLogger(ActionSequence.class.getName());
  private static final Duration RETRY_DELAY = Duration.ofSeconds(1);

  /** The steps of an action. */
  interface Body {
    void run(Action action) throws IOException;
  }

  private static final class SupersededException extends RuntimeException {
    private static final long serialVersionUID = 1;
  }

  private final String array;
  private final Env env;
  private Action current = new Action();
  private CompletableFuture<Void> lastEnded = CompletableFuture.completedFuture(null);

  ActionSequence(String array, Env env) {
    this.array = array;
    this.env = env;
  }

  /** Supersedes the current action, and runs the given one when that has ended. */
  synchronized void begin(Body body) {
    current.supersede();
    var action = new Action();
    current = action;
    lastEnded = lastEnded.whenCompleteAsync((_, _) -> action.repeat(body), env::ioWhenPossible);
  }

  /** Supersedes the current action without starting another. */
  synchronized void cancel() {
    current.supersede();
  }

  /** The points at which a running action can be superseded. */
  final class Action {
    private boolean superseded;
    private CompletableFuture<Void> wakeUp = new CompletableFuture<>();

    private void supersede() {
      superseded = true;
      wakeUp.complete(null);
    }

    private void repeat(Body body) {
      String logged = "";
      try {
        while (true) {
          check();
          try {
            body.run(this);
            return;
          } catch (IOException | RuntimeException | Error e) {
            check();
            if (!e.toString().equals(logged)) {
              logged = e.toString();
              LOG.log(
                  Level.WARNING, "{0}: a step of failover will be repeated: {1}", array, logged);
            }
            pause(RETRY_DELAY);
          }
        }
      } catch (SupersededException e) {
        // The next action continues from whatever state this one has left.
      }
    }

    /** Ends this action if it has been superseded. */
    void check() {
      report(() -> {});
    }

    /** Delivers a result, unless this action has been superseded. The callback must not block. */
    void report(Runnable callback) {
      synchronized (ActionSequence.this) {
        if (superseded) {
          throw new SupersededException();
        }
        callback.run();
      }
    }

    /** Sleeps for the given time. */
    void pause(Duration time) {
      var elapsed = new CompletableFuture<Void>();
      Future<?> timer = env.after(time, () -> elapsed.complete(null));
      try {
        awaitCompletion(elapsed);
      } finally {
        timer.cancel(false);
      }
    }

    /** Waits for a task, which keeps running if this action is superseded. */
    <T> T await(CompletableFuture<T> task) throws IOException {
      awaitCompletion(task);
      return Await.join(task);
    }

    private void awaitCompletion(CompletableFuture<?> task) {
      var done = new CompletableFuture<Void>();
      report(() -> wakeUp = done);
      BackgroundTasks.onCompletion(task, (_, _) -> done.complete(null));
      done.join();
      check();
    }
  }
}
