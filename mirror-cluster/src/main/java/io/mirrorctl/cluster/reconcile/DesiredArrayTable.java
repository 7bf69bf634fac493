package io.mirrorctl.cluster.reconcile;

import io.mirrorctl.core.env.Env;
import java.time.Duration;
import java.util.Collection;
import java.util.Optional;
import java.util.concurrent.ConcurrentSkipListMap;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.BooleanSupplier;
import java.util.function.Predicate;
import java.util.function.Supplier;

/**
 * The table of a node's arrays, with one row per name.
 *
 * <p>One lock guards all rows, and no thread holds it during I/O. A thread that starts or stops an
 * array instead {@linkplain #acquire acquires} that array's row, so it delays no other array.
 *
 * <p>Threading: the volatile fields can be read without the lock. Every other access to a field
 * takes place in {@link #update}, {@link #compute} or the condition of a wait.
 */
final class DesiredArrayTable<A> {
  /** What the thread that has acquired a row is doing. */
  enum Activity {
    /** No thread has acquired the row. */
    IDLE,
    /** The array is being assembled. This can block for long, so a stop cancels it. */
    ASSEMBLING,
    /** The array is being offered to clients, withdrawn from them, or closed. */
    SWITCHING
  }

  /** One array. */
  static final class Row<A> {
    final String name;
    volatile ArrayState<A> state = new ArrayState.Stopped<>();

    /** The declaration with the highest precedence. A waiting array always has one. */
    volatile Optional<DesiredArray> declaration = Optional.empty();

    /** The position of the declaration among all declarations. */
    long order;

    Activity activity = Activity.IDLE;

    /** Whether the array that was assembled last is shared with other nodes. */
    boolean shared;

    /** Whether an operator has stopped the array since the row was acquired. */
    boolean cancelled;

    /** The number of the only automatic attempt that may still start the array. */
    long attempt;

    /** Whether that attempt was started without a delay and has not ended. */
    boolean awaited;

    /** The delay before the last attempt to restart the array, and when that attempt was made. */
    Duration restartDelay = Duration.ZERO;

    long restartMillis;

    private Row(String name) {
      this.name = name;
    }

    /** Changes the state, which makes the scheduled attempt obsolete. */
    void enter(ArrayState<A> next) {
      state = next;
      attempt++;
      awaited = false;
    }

    private boolean isUnused() {
      return state instanceof ArrayState.Stopped
          && declaration.isEmpty()
          && activity == Activity.IDLE;
    }
  }

  private final ConcurrentSkipListMap<String, Row<A>> rows = new ConcurrentSkipListMap<>();
  private final ReentrantLock lock = new ReentrantLock();
  private final Condition changed = lock.newCondition();
  private final Env env;

  /** Whether the node is stopping, and therefore starts no more arrays. */
  boolean closed;

  /** The number of times that the node has halted. */
  long halts;

  DesiredArrayTable(Env env) {
    this.env = env;
  }

  /** Returns the rows, sorted by name. */
  Collection<Row<A>> rows() {
    return rows.values();
  }

  Optional<Row<A>> find(String name) {
    return Optional.ofNullable(rows.get(name));
  }

  /** Returns a row, which is created if necessary. The caller must be in an update. */
  Row<A> row(String name) {
    return rows.computeIfAbsent(name, Row::new);
  }

  /** Runs a change, which must not block, and wakes the waiting threads. */
  void update(Runnable change) {
    boolean _ =
        compute(() -> {
          change.run();
          return true;
        });
  }

  /** Runs a change like {@link #update}, and returns its result. */
  <T> T compute(Supplier<T> change) {
    lock.lock();
    try {
      return change.get();
    } finally {
      rows.values().removeIf(Row::isUnused);
      changed.signalAll();
      lock.unlock();
    }
  }

  /** Waits until no other thread is starting or stopping an array, and acquires its row. */
  Row<A> acquire(String name, Activity activity) throws InterruptedException {
    return acquireUnless(name, activity, _ -> false).orElseThrow();
  }

  /**
   * Acquires a row like {@link #acquire}, unless a condition holds first.
   *
   * @param needless evaluated under the lock whenever the table has changed
   */
  Optional<Row<A>> acquireUnless(String name, Activity activity, Predicate<Row<A>> needless)
      throws InterruptedException {
    lock.lockInterruptibly();
    try {
      while (!needless.test(row(name))) {
        Row<A> row = row(name);
        if (row.activity == Activity.IDLE) {
          row.activity = activity;
          row.cancelled = false;
          return Optional.of(row);
        }
        changed.await();
      }
      return Optional.empty();
    } finally {
      rows.values().removeIf(Row::isUnused);
      changed.signalAll();
      lock.unlock();
    }
  }

  /** Acquires a row like {@link #acquireUnless}, and preserves the interrupt status. */
  Optional<Row<A>> acquireUninterruptiblyUnless(String name, Predicate<Row<A>> needless) {
    boolean interrupted = false;
    try {
      while (true) {
        try {
          return acquireUnless(name, Activity.SWITCHING, needless);
        } catch (InterruptedException _) {
          interrupted = true;
        }
      }
    } finally {
      if (interrupted) {
        Thread.currentThread().interrupt();
      }
    }
  }

  void release(Row<A> row) {
    update(() -> row.activity = Activity.IDLE);
  }

  /** Waits until a condition on the table holds. */
  void await(BooleanSupplier condition) throws InterruptedException {
    lock.lockInterruptibly();
    try {
      while (!condition.getAsBoolean()) {
        changed.await();
      }
    } finally {
      lock.unlock();
    }
  }

  /** Waits until a condition on the table holds, and returns false if the time is up first. */
  boolean await(BooleanSupplier condition, Duration timeout) throws InterruptedException {
    long deadline = env.ticker().read() + timeout.toNanos();
    lock.lockInterruptibly();
    try {
      while (!condition.getAsBoolean()) {
        long remaining = deadline - env.ticker().read();
        if (remaining <= 0) {
          return false;
        }
        env.await(lock, changed, remaining);
      }
      return true;
    } finally {
      lock.unlock();
    }
  }
}
