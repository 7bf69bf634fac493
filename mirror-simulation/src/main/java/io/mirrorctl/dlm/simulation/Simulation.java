package io.mirrorctl.dlm.simulation;

import java.time.Duration;
import java.util.PriorityQueue;
import java.util.SplittableRandom;
import java.util.function.BooleanSupplier;

/**
 * A discrete-event simulation of several nodes, which runs in virtual time on the caller's thread.
 * The same seed and the same calls produce the same sequence of events.
 *
 * <p>An exception from a node's task stops the run with an error that names the seed, the virtual
 * time and the node.
 */
public final class Simulation {
  /** The maximum number of events in a run. No correct test run reaches this limit. */
  private static final long MAX_EVENTS = 20_000_000;

  private record Event(long time, long number, Runnable task) implements Comparable<Event> {
    @Override
    public int compareTo(Event other) {
      int byTime = Long.compare(time, other.time);
      return byTime != 0 ? byTime : Long.compare(number, other.number);
    }
  }

  private final long seed;
  private final SplittableRandom random;
  private final PriorityQueue<Event> events = new PriorityQueue<>();
  private long now;
  private long scheduled;
  private long executed;
  private final Thread ownerThread = Thread.currentThread();
  private Throwable failure;

  public Simulation(long seed) {
    this.seed = seed;
    this.random = new SplittableRandom(seed);
  }

  public long seed() {
    return seed;
  }

  /**
   * Returns the random number generator of this run. The run's seed determines every value that the
   * generator returns.
   */
  public SplittableRandom random() {
    return random;
  }

  /** Creates a node that is running and connected. */
  public SimulatedNode node(String name) {
    return new SimulatedNode(this, name);
  }

  /**
   * Returns the virtual nanoseconds since the start of the run. This value is the true simulation
   * time; each node's clock may drift from it.
   */
  public long nanos() {
    return now;
  }

  /** Returns the virtual time since the start of the run. */
  public Duration time() {
    return Duration.ofNanos(now);
  }

  /** Schedules an external event, which belongs to no node, to occur after the given delay. */
  public void after(Duration delay, Runnable event) {
    afterNanos(delay.toNanos(), event);
  }

  public void afterNanos(long nanos, Runnable event) {
    events.add(new Event(now + Math.max(0, nanos), scheduled++, event));
  }

  void atNanos(long time, Runnable event) {
    afterNanos(time - now, event);
  }

  /**
   * Returns a uniformly distributed value from {@code min} (inclusive) to {@code limit}
   * (exclusive).
   */
  public long randomBetween(long min, long limit) {
    return limit <= min ? min : random.nextLong(min, limit);
  }

  /** Fails the run after the current event has finished. */
  public void fail(Throwable cause) {
    if (failure == null) {
      failure = cause;
    }
  }

  /**
   * Fails the run unless the given carrier thread is the simulation's own thread. All events must
   * run on the simulation's thread.
   */
  void checkOwnerThread(Thread carrier) {
    if (!carrier.equals(ownerThread)) {
      fail(
          new AssertionError(
              ("%s: thread \"%s\" resumed a simulated thread: some code waited on the"
                      + " real clock, or for a resource that all runs share, such as the lock of"
                      + " a logger")
                  .formatted(this, carrier.getName())));
    }
  }

  /** Returns the number of events executed so far. */
  public long events() {
    return executed;
  }

  /** Executes the next event, and returns whether there was one. */
  public boolean step() {
    Event next = events.poll();
    if (next == null) {
      return false;
    }
    now = next.time;
    if (++executed > MAX_EVENTS) {
      throw new AssertionError(
          "%s: the run did not finish within %d events".formatted(this, MAX_EVENTS));
    }
    try {
      next.task.run();
      if (failure != null) {
        throw new RunFailure("%s: %s".formatted(this, failure.getMessage()), failure);
      }
    } catch (RuntimeException | Error e) {
      throw e instanceof RunFailure runFailure
          ? runFailure
          : new RunFailure("%s: %s".formatted(this, e), e);
    }
    return true;
  }

  /** Runs the simulation for the given amount of virtual time. */
  public void run(Duration time) {
    long end = now + time.toNanos();
    while (!events.isEmpty() && events.peek().time <= end) {
      step();
    }
    now = end;
  }

  /**
   * Runs the simulation until no events remain. A node with a periodic task, such as a lease
   * renewal, never runs out of events.
   */
  public void runUntilIdle() {
    while (step()) {
      // Continue with the next event.
    }
  }

  /**
   * Runs the simulation until the condition holds. The condition is evaluated after each event.
   *
   * @return false if the condition did not hold within the given virtual time, or if no events
   *     remain
   */
  public boolean runUntil(BooleanSupplier condition, Duration limit) {
    long end = now + limit.toNanos();
    while (!condition.getAsBoolean()) {
      if (events.isEmpty() || events.peek().time > end) {
        return false;
      }
      step();
    }
    return true;
  }

  @Override
  public String toString() {
    return "seed %d at %d.%06d s".formatted(seed, now / 1_000_000_000, now / 1000 % 1_000_000);
  }

  /** An error that reports a bug found by a simulation run. */
  public static final class RunFailure extends AssertionError {
    private static final long serialVersionUID = 1;

    RunFailure(String message, Throwable cause) {
      super(message, cause);
    }
  }
}
