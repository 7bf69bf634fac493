package io.mirrorctl.core.schedule;

import java.lang.reflect.Constructor;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Executor;

/**
 * A deterministic scheduler for virtual threads. One thread at a time runs on the test's thread
 * until it waits or reaches a {@link #point}, and then the {@link SchedulingChoices} select the
 * next thread. The same choices therefore always produce the same run.
 */
public final class DeterministicScheduler implements Executor {
  private static final Constructor<?> BUILDER = builder();

  private final List<Runnable> ready = new ArrayList<>();
  private final List<String> running = new ArrayList<>();
  private final List<Body> checks = new ArrayList<>();
  private Throwable failure;

  /** The body of a thread. */
  @FunctionalInterface
  public interface Body {
    void run() throws Exception;
  }

  /** Creates a scheduler without threads. */
  public DeterministicScheduler() {}

  /**
   * Returns the builder's constructor by reflection, because the JDK lets only its own tests choose
   * the scheduler of virtual threads.
   */
  private static Constructor<?> builder() {
    try {
      Constructor<?> constructor =
          Class.forName("java.lang.ThreadBuilders$VirtualThreadBuilder")
              .getDeclaredConstructor(Executor.class);
      constructor.setAccessible(true);
      return constructor;
    } catch (ReflectiveOperationException e) {
      throw new LinkageError("this JDK makes virtual threads in another way", e);
    }
  }

  /** Starts a thread. */
  public void start(String name, Body body) {
    running.add(name);
    Runnable guarded =
        () -> {
          try {
            body.run();
          } catch (Exception | Error e) {
            failure = failure == null ? e : failure;
          }
          running.remove(name);
        };
    try {
      Executor scheduler = ready::add;
      ((Thread.Builder) BUILDER.newInstance(scheduler)).start(guarded);
    } catch (ReflectiveOperationException e) {
      throw new LinkageError("no virtual thread", e);
    }
  }

  /** Starts a thread, for code that needs an executor. */
  @Override
  public void execute(Runnable task) {
    start("io", task::run);
  }

  /** Registers a check that must hold when all threads have finished. */
  public void atEnd(Body check) {
    checks.add(check);
  }

  /** Marks a point at which another thread may run. */
  @SuppressWarnings("ThreadPriorityCheck") // This class provides the scheduler.
  public static void point() {
    if (Thread.currentThread().isVirtual()) {
      Thread.yield();
    }
  }

  /**
   * Runs the runnable threads in order until all are waiting, and returns whether any thread ran.
   */
  public boolean runReady() {
    boolean any = !ready.isEmpty();
    while (!ready.isEmpty()) {
      ready.removeFirst().run();
    }
    return any;
  }

  /**
   * Runs all threads to completion. Throws the exception of a thread or a check, or an error if the
   * threads deadlock.
   */
  void run(SchedulingChoices choices) throws Throwable {
    Runnable last = null;
    while (!ready.isEmpty() && failure == null) {
      boolean lastIsRunnable = ready.remove(last);
      if (lastIsRunnable) {
        ready.addFirst(last);
      }
      last = ready.remove(choices.next(ready.size(), lastIsRunnable));
      last.run();
    }
    if (failure != null) {
      throw failure;
    }
    if (!running.isEmpty()) {
      throw new AssertionError("wait for ever: " + running);
    }
    for (Body check : checks) {
      check.run();
    }
  }
}
