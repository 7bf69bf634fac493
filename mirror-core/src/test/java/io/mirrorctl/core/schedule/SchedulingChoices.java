package io.mirrorctl.core.schedule;

import java.util.ArrayList;
import java.util.List;

/**
 * The sequence of decisions about which thread runs next. Successive runs enumerate all possible
 * sequences, varying the last decision first.
 */
final class SchedulingChoices {
  private record Choice(int taken, int of) {}

  private final int mostPreemptions;
  private final List<Choice> path = new ArrayList<>();
  private int depth;
  private int preemptions;

  /**
   * Creates the enumeration.
   *
   * @param mostPreemptions how often in one run a runnable thread may be preempted; switching from
   *     a thread that is waiting or has finished does not count
   */
  SchedulingChoices(int mostPreemptions) {
    this.mostPreemptions = mostPreemptions;
  }

  /**
   * Chooses one of the ready threads.
   *
   * @param goesOn whether thread 0 is the thread that ran last
   */
  int next(int ready, boolean goesOn) {
    if (depth == path.size()) {
      path.add(new Choice(0, goesOn && preemptions == mostPreemptions ? 1 : ready));
    }
    int taken = path.get(depth++).taken();
    if (goesOn && taken > 0) {
      preemptions++;
    }
    return taken;
  }

  /** Starts another run, unless all schedules have been explored. */
  boolean again() {
    depth = 0;
    preemptions = 0;
    while (!path.isEmpty()) {
      Choice last = path.removeLast();
      if (last.taken() + 1 < last.of()) {
        path.add(new Choice(last.taken() + 1, last.of()));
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
