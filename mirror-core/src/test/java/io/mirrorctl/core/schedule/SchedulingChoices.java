package io.mirrorctl.core.schedule;

import java.util.ArrayList;
import java.util.List;

/**
 * The sequence of decisions about which thread runs next. Successive runs enumerate all possible
 * sequences, varying the last decision first.
 */
final class SchedulingChoices {
  private record Choice(int taken, int alternatives) {}

  private final int maxPreemptions;
  private final List<Choice> path = new ArrayList<>();
  private int depth;
  private int preemptions;

  /**
   * Creates the enumeration.
   *
   * @param maxPreemptions how often in one run a runnable thread may be preempted; switching from a
   *     thread that is waiting or has finished does not count
   */
  SchedulingChoices(int maxPreemptions) {
    this.maxPreemptions = maxPreemptions;
  }

  /**
   * Chooses one of the ready threads.
   *
   * @param lastIsRunnable whether thread 0 is the thread that ran last
   */
  int next(int ready, boolean lastIsRunnable) {
    if (depth == path.size()) {
      path.add(new Choice(0, lastIsRunnable && preemptions == maxPreemptions ? 1 : ready));
    }
    int taken = path.get(depth++).taken();
    if (lastIsRunnable && taken > 0) {
      preemptions++;
    }
    return taken;
  }

  /** Starts another run, unless all schedules have been explored. */
  boolean nextSchedule() {
    depth = 0;
    preemptions = 0;
    while (!path.isEmpty()) {
      Choice last = path.removeLast();
      if (last.taken() + 1 < last.alternatives()) {
        path.add(new Choice(last.taken() + 1, last.alternatives()));
        return true;
      }
    }
    return false;
  }

  @Override
  public String toString() {
    return path.stream().map(choice -> Integer.toString(choice.taken())).toList().toString();
  }
}
