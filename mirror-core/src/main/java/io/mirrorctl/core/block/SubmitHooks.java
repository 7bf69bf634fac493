package io.mirrorctl.core.block;

import java.util.ArrayList;
import java.util.List;

/** The callbacks that devices want run when a batch is submitted: see {@link Batch#onSubmit}. */
final class SubmitHooks {
  private final List<Runnable> all = new ArrayList<>();

  void add(Runnable begin) {
    if (!all.contains(begin)) { // a few devices
      all.add(begin);
    }
  }

  void begin() {
    while (!all.isEmpty()) {
      all.removeFirst().run();
    }
  }
}
