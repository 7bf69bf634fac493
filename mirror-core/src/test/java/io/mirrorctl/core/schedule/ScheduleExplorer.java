package io.mirrorctl.core.schedule;

import java.lang.reflect.Constructor;

/**
 * A model checker that runs a small concurrent program under every possible schedule, up to a
 * number of preemptions. Threads are switched where they wait, and before each step by which they
 * communicate: acquiring a lock, writing a volatile field, or an atomic operation.
 *
 * <p>The program and the product classes that it uses are loaded again for this purpose, so the
 * product needs no support for it.
 */
public final class ScheduleExplorer {
  private final Class<?> program;

  private ScheduleExplorer(Class<?> program) {
    this.program = program;
  }

  /** Returns the schedules of a program that has a no-argument constructor. */
  public static ScheduleExplorer of(Class<? extends Program> program) {
    return new ScheduleExplorer(new InterleavingClassLoader(Patch.NONE).load(program));
  }

  /** Returns the schedules of a program that runs against a product with a planted bug. */
  public static ScheduleExplorer of(Class<? extends Program> program, Patch patch) {
    return new ScheduleExplorer(new InterleavingClassLoader(patch).load(program));
  }

  /**
   * Runs all schedules, and returns their number.
   *
   * @param maxPreemptions how often a runnable thread may be preempted
   * @throws AssertionError for the first schedule that fails, with its choices and the failure
   */
  public int explore(int maxPreemptions) {
    var choices = new SchedulingChoices(maxPreemptions);
    int schedules = 0;
    do {
      schedules++;
      try {
        Constructor<?> constructor = program.getDeclaredConstructor();
        constructor.setAccessible(true);
        var threads = new DeterministicScheduler();
        ((Program) constructor.newInstance()).start(threads);
        threads.run(choices);
      } catch (Throwable e) {
        throw new AssertionError("schedule %d, %s".formatted(schedules, choices), e);
      }
    } while (choices.nextSchedule());
    return schedules;
  }
}
