package io.mirrorctl.dlm.simulation;

import com.google.common.base.Ticker;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Loop;
import java.time.Duration;
import java.time.Instant;
import java.time.InstantSource;
import java.util.ArrayList;
import java.util.List;

/**
 * A simulated process with an event loop, a clock and a connection. Faults can be injected into all
 * three.
 *
 * <p>The clock starts at an arbitrary value and may run fast or slow ({@link #drift}). The node's
 * timers use this clock.
 */
public final class SimulatedNode {
  private static final Instant START = Instant.parse("2026-01-01T00:00:00Z");
  private static final long MILLION = 1_000_000;

  private enum ProcessState {
    RUNNING,
    PAUSED,
    KILLED
  }

  private final Simulation simulation;
  private final String name;
  private final SimulatedEventLoop loop;
  private final Env env;
  private final List<Runnable> onResume = new ArrayList<>();
  private final List<Runnable> onStateChange = new ArrayList<>();
  private ProcessState state = ProcessState.RUNNING;
  private boolean stalled;
  private boolean connected = true;
  private long baseNanos;
  private long baseTicks;
  private long partsPerMillion;
  private Duration wallClockOffset = Duration.ZERO;

  SimulatedNode(Simulation simulation, String name) {
    this.simulation = simulation;
    this.name = name;
    this.baseNanos = simulation.nanos();
    this.baseTicks = simulation.random().nextLong() >> 4;
    this.loop = new SimulatedEventLoop(this, simulation);
    long firstTick = baseTicks;
    Ticker ticker =
        new Ticker() {
          @Override
          public long read() {
            return ticks();
          }
        };
    InstantSource wall = () -> START.plusNanos(ticks() - firstTick).plus(wallClockOffset);
    this.env =
        new Env(ticker, wall, simulation.random().split(), loop, new TaskRejectingScheduler(name));
  }

  public String name() {
    return name;
  }

  /** Returns the event loop on which all of this node's tasks run. */
  public Loop loop() {
    return loop;
  }

  /**
   * Returns the node's environment, which provides its clocks and source of randomness. The
   * environment's {@code io} executor is the event loop, and its {@code timer} rejects all tasks.
   */
  public Env env() {
    return env;
  }

  /**
   * Returns an environment for blocking code. The environment has the same clocks and source of
   * randomness as {@link #env()}. Its threads, timers and event loops belong to this node.
   */
  public Env threadedEnv() {
    var threads = new SimulatedThreads(this, simulation);
    var timer = new SimulatedTimer(this, simulation, threads);
    return new Env(
        env.ticker(),
        env.wallClock(),
        env.random(),
        threads,
        timer,
        (_, errorHandler) ->
            new SimulatedBlockingEventLoop(
                threads,
                timer,
                (thread, e) -> {
                  simulation.fail(
                      new AssertionError("node %s, in its event loop: %s".formatted(this, e), e));
                  errorHandler.uncaughtException(thread, e);
                }));
  }

  /**
   * Pauses the process, as SIGSTOP does. Time continues to pass, but the node runs no code and the
   * ZooKeeper servers receive nothing from it. Anything that arrives in the meantime is delivered
   * on {@link #resume}.
   */
  public void pause() {
    if (state == ProcessState.RUNNING) {
      state = ProcessState.PAUSED;
      notifyStateListeners();
    }
  }

  /** Resumes a paused process. */
  public void resume() {
    if (state == ProcessState.PAUSED) {
      state = ProcessState.RUNNING;
      List<Runnable> deferred = List.copyOf(onResume);
      onResume.clear();
      deferred.forEach(Runnable::run);
      notifyStateListeners();
      loop.wake();
    }
  }

  /** Stalls only the event loop, as a hung task would. The node's sessions stay alive. */
  public void stall() {
    stalled = true;
  }

  /** Resumes the event loop after {@link #stall}. */
  public void unstall() {
    stalled = false;
    loop.wake();
  }

  /**
   * Kills the process, so that it runs no more code. Messages that it has already sent may still
   * arrive.
   */
  public void kill() {
    if (state != ProcessState.KILLED) {
      state = ProcessState.KILLED;
      loop.close();
      notifyStateListeners();
    }
  }

  /** Disconnects the node from the ZooKeeper servers without notifying the node. */
  public void cut() {
    if (connected) {
      connected = false;
      notifyStateListeners();
    }
  }

  /** Restores the connection after {@link #cut}. */
  public void restore() {
    if (!connected) {
      connected = true;
      notifyStateListeners();
    }
  }

  /**
   * Makes the node's clock gain the given number of microseconds per second of true time, from now
   * on.
   */
  public void drift(int partsPerMillion) {
    baseTicks = ticks();
    baseNanos = simulation.nanos();
    this.partsPerMillion = partsPerMillion;
  }

  /** Moves the wall clock forward, or backward if the duration is negative. */
  public void jumpWallClock(Duration by) {
    wallClockOffset = wallClockOffset.plus(by);
  }

  public boolean isKilled() {
    return state == ProcessState.KILLED;
  }

  /** Returns whether the process is neither paused nor killed. */
  public boolean isRunning() {
    return state == ProcessState.RUNNING;
  }

  public boolean isConnected() {
    return connected;
  }

  boolean loopMayRun() {
    return state == ProcessState.RUNNING && !stalled;
  }

  /** Adds a listener that is called when the state of the process or its connection changes. */
  void onStateChange(Runnable listener) {
    onStateChange.add(listener);
  }

  /**
   * Runs a task on behalf of a thread other than the event loop. The task runs immediately if the
   * process is running, or when the process resumes if it is paused. The task never runs if the
   * process was killed.
   */
  public void runInProcess(Runnable task) {
    switch (state) {
      case RUNNING -> task.run();
      case PAUSED -> onResume.add(task);
      case KILLED -> {}
    }
  }

  /** Converts a delay on this node's drifting clock to true simulation time, in nanoseconds. */
  long trueNanos(Duration delay) {
    return trueNanos(delay.toNanos());
  }

  long trueNanos(long nanos) {
    return nanos - Math.floorDiv(nanos * partsPerMillion, MILLION + partsPerMillion);
  }

  private void notifyStateListeners() {
    List.copyOf(onStateChange).forEach(Runnable::run);
  }

  private long ticks() {
    long elapsed = simulation.nanos() - baseNanos;
    return baseTicks + elapsed + elapsed * partsPerMillion / MILLION;
  }

  @Override
  public String toString() {
    return name;
  }
}
