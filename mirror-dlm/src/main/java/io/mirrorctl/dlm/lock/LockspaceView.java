package io.mirrorctl.dlm.lock;

import io.mirrorctl.core.env.Api;
import java.util.List;
import java.util.SortedMap;
import java.util.TreeMap;

/**
 * The members of a lockspace.
 *
 * @param generation a counter that increases by one with every change of the slots
 * @param slots the state of every slot that the lockspace can have, by number
 */
@Api
public record LockspaceView(long generation, List<SlotState> slots) {
  public LockspaceView {
    slots = List.copyOf(slots);
  }

  /**
   * Returns the slots that are in the given state, keyed by slot number. The map is a new copy that
   * the caller owns.
   */
  public <S extends SlotState> SortedMap<Integer, S> slotsIn(Class<S> state) {
    var found = new TreeMap<Integer, S>();
    for (int slot = 0; slot < slots.size(); slot++) {
      if (state.isInstance(slots.get(slot))) {
        found.put(slot, state.cast(slots.get(slot)));
      }
    }
    return found;
  }
}
