package io.mirrorctl.scsi;

import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicReference;

/**
 * The execution state of a command: waiting, running or ended. A running command is counted in its
 * {@link TaskSet}, so that aborts can wait for it.
 *
 * <p>Threading: safe to call from any thread.
 */
final class TaskState {
  private enum State {
    WAITING,
    RUNNING,
    /** The command is running and must end as soon as possible. */
    ABORTING,
    ENDED
  }

  private final TaskSet tasks;
  private final AtomicReference<State> state = new AtomicReference<>(State.WAITING);

  TaskState(TaskSet tasks) {
    this.tasks = tasks;
  }

  /**
   * Marks the command as running until {@link #pause} or {@link #end} is called. Returns false if
   * the command is not allowed to run.
   */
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

  /**
   * Marks the command as waiting, so that it can be started again later. Returns false if the
   * command was aborted in the meantime.
   */
  boolean pause() {
    boolean paused = state.compareAndSet(State.RUNNING, State.WAITING);
    if (!paused) {
      state.set(State.ENDED);
    }
    tasks.leave();
    return paused && !tasks.isAborted();
  }

  /** Marks the command as ended. Returns false if the command was aborted in the meantime. */
  boolean end() {
    boolean aborted = state.getAndSet(State.ENDED) == State.ABORTING || tasks.isAborted();
    tasks.leave();
    return !aborted;
  }

  /** Aborts the command; see {@link ScsiCommand#abort}. */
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

  /** Returns true if the command has ended, or if it was aborted before it began. */
  boolean isFinished() {
    return state.get() == State.ENDED || tasks.isAborted();
  }

  /** Returns whether a command that has begun must end as soon as possible. */
  boolean isAborted() {
    return state.get() != State.RUNNING || tasks.isAborted();
  }
}
