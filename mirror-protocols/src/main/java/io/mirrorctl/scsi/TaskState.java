package io.mirrorctl.scsi;

import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicReference;

/**
 * Whether a command waits, runs or has ended. While it runs, it is counted in its {@link TaskSet},
 * so that aborts can wait for it.
 *
 * <p>Threading: safe from any thread.
 */
final class TaskState {
  private enum State {
    WAITING,
    RUNNING,
    /** Running, and to end as soon as it can. */
    ABORTING,
    ENDED
  }

  private final TaskSet tasks;
  private final AtomicReference<State> state = new AtomicReference<>(State.WAITING);

  TaskState(TaskSet tasks) {
    this.tasks = tasks;
  }

  /** Whether the command may do something from now on, until {@link #pause} or {@link #end}. */
  boolean begin() {
    if (!tasks.enter()) {
      return false;
    }
    if (!state.compareAndSet(State.WAITING, State.RUNNING)) {
      tasks.leave();
      return false;
    }
    return true;
  }

  /** It does nothing any more, and can begin again; false if it was aborted meanwhile. */
  boolean pause() {
    boolean goesOn = state.compareAndSet(State.RUNNING, State.WAITING);
    if (!goesOn) {
      state.set(State.ENDED);
    }
    tasks.leave();
    return goesOn && !tasks.isAborted();
  }

  /** It does nothing any more, for good; false if it was aborted meanwhile. */
  boolean end() {
    boolean aborted = state.getAndSet(State.ENDED) == State.ABORTING || tasks.isAborted();
    tasks.leave();
    return !aborted;
  }

  /** See {@link ScsiCommand#abort}. */
  boolean abort() throws InterruptedException, TimeoutException {
    State before =
        state.getAndUpdate(
            now -> now == State.WAITING || now == State.ENDED ? State.ENDED : State.ABORTING);
    if (before == State.WAITING || before == State.ENDED) {
      return before == State.WAITING;
    }
    tasks.await(() -> state.get() == State.ENDED);
    return true;
  }

  /** Whether it was aborted before it began, or has ended. */
  boolean isOver() {
    return state.get() == State.ENDED || tasks.isAborted();
  }

  /** Whether a command that has begun is to end as soon as it can. */
  boolean isAborted() {
    return state.get() != State.RUNNING || tasks.isAborted();
  }
}
