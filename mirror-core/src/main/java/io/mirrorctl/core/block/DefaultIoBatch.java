package io.mirrorctl.core.block;

import java.util.ArrayList;
import java.util.List;

/** A batch for devices that start their transfers themselves; see {@link Batch#onSubmit}. */
final class DefaultIoBatch implements Batch {
  private final List<Runnable> hooks = new ArrayList<>();

  @Override
  public boolean hasRoom() {
    return true;
  }

  @Override
  public void onSubmit(Runnable action) {
    if (!hooks.contains(action)) { // The list is short, because there are few devices.
      hooks.add(action);
    }
  }

  @Override
  public void submit() {
    while (!hooks.isEmpty()) {
      hooks.removeFirst().run();
    }
  }
}
