package io.mirrorctl.dlm.lock;

import io.mirrorctl.core.env.Api;

/**
 * The owner of a lock. An owner is the lockspace member that occupies a particular slot.
 *
 * @param slot the slot in the lockspace, counted from 0
 * @param incarnation the incarnation of the node in that slot; see {@link Standing#incarnation}
 */
@Api
public record LockOwner(int slot, long incarnation) {
  @Override
  public String toString() {
    return "slot " + slot + " (incarnation " + incarnation + ")";
  }
}
