package io.mirrorctl.iscsi;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.net.ByteBudget;
import java.util.ArrayDeque;

/**
 * The memory that the data of one session has. Commands get it in their order, and the thread that
 * reads never waits for it: a command without memory may be followed by the data of others that
 * have some. What comes unasked must have a place at once, and so has a budget of its own. Commands
 * with little data never wait: reservations are among them, and others may hold all the memory
 * until these have taken effect.
 *
 * <p>Threading: safe from any thread.
 */
final class DataMemory {
  /** Bytes that always have room; all commands of a session together need 2.5 MiB for them. */
  static final int LITTLE = 16 << 10;

  private final Env env;
  private final ByteBudget.Share little;
  private final ByteBudget.Share asked;
  private final ByteBudget.Share unasked;

  @GuardedBy("this")
  private final ArrayDeque<Waiting> waiting = new ArrayDeque<>();

  /** Whether the first of them has its turn in the budget. */
  @GuardedBy("this")
  private boolean inTurn;

  @GuardedBy("this")
  private boolean closed;

  private record Waiting(IscsiTask task, int bytes, Runnable then) {}

  /**
   * @param little without a limit
   * @param asked for what is read, or sent when we ask for it
   * @param unasked for what initiators send with their commands
   */
  DataMemory(Env env, ByteBudget.Share little, ByteBudget.Share asked, ByteBudget.Share unasked) {
    this.env = env;
    this.little = little;
    this.asked = asked;
    this.unasked = unasked;
  }

  /** Counts a buffer of so many bytes for a task; false if there is no room now. */
  boolean tryTake(IscsiTask task, int bytes) {
    int size = AlignedBuffers.sizeFor(bytes);
    if (size <= LITTLE) {
      return take(task, little, size);
    }
    synchronized (this) {
      if (!waiting.isEmpty() || !asked.tryTake(size)) {
        return false;
      }
    }
    task.holds(asked, size);
    return true;
  }

  /** The same for data that is here already, or on its way. */
  boolean tryTakeUnasked(IscsiTask task, int bytes) {
    int size = AlignedBuffers.sizeFor(bytes);
    return take(task, size <= LITTLE ? little : unasked, size);
  }

  private static boolean take(IscsiTask task, ByteBudget.Share from, int size) {
    boolean taken = from.tryTake(size);
    if (taken) {
      task.holds(from, size);
    }
    return taken;
  }

  /**
   * Counts a buffer for a task as soon as there is room.
   *
   * @param then runs after that, unless {@link #forget} came first, which waits for it; also runs
   *     once no task gets memory any more
   */
  synchronized void takeLater(IscsiTask task, int bytes, Runnable then) {
    if (closed) {
      then.run();
      return;
    }
    waiting.addLast(new Waiting(task, AlignedBuffers.sizeFor(bytes), then));
    takeTurn();
  }

  @GuardedBy("this")
  private void takeTurn() {
    if (!inTurn && !closed && !waiting.isEmpty()) {
      inTurn = true;
      int bytes = waiting.getFirst().bytes();
      asked.takeLater(bytes, () -> env.ioWhenPossible(() -> taken(bytes)));
    }
  }

  private synchronized void taken(int bytes) {
    inTurn = false;
    Waiting first = waiting.peekFirst();
    if (first == null || first.bytes() != bytes) { // it was for one that is forgotten
      asked.give(bytes);
    } else {
      waiting.removeFirst();
      first.task().holds(asked, bytes);
      first.then().run();
    }
    takeTurn();
  }

  /** The task needs none any more; false if it did not wait. */
  synchronized boolean forget(IscsiTask task) {
    return waiting.removeIf(one -> one.task() == task);
  }

  /** Nobody gets any from now on. */
  synchronized void close() {
    closed = true;
    waiting.forEach(one -> one.then().run());
    waiting.clear();
  }
}
