package io.mirrorctl.dlm.lock;

import java.util.List;
import java.util.SortedMap;
import java.util.TreeMap;

/**
 * The members of a lockspace.
 *
 * @param generation rises by one with every change of the slots
 * @param slots by number; as many as the lockspace may have
 */
public record LockspaceView(long generation, List<SlotState> slots) {
  public LockspaceView {
    slots = List.copyOf(slots);
  }

  /** The slots that are in this state, by number, in a map of the caller's own. */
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
