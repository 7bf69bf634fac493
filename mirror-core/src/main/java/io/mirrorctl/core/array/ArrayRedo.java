package io.mirrorctl.core.array;

import io.mirrorctl.core.array.internal.atomic.RedoAreaReservation;
import java.io.IOException;

/** Reserves and releases the redo area, the journal for atomic writes at the end of an array. */
public final class ArrayRedo {
  private final RedoAreaReservation reservation;

  ArrayRedo(RedoAreaReservation reservation) {
    this.reservation = reservation;
  }

  /**
   * Returns whether the end of the array is reserved for atomic writes. The result does not depend
   * on whether an atomic write is in progress.
   */
  public boolean isReserved() {
    return reservation.isReserved();
  }

  /**
   * Reserves the end of the array for atomic writes, which makes that space unavailable to clients.
   *
   * @param force whether existing data in that space may be destroyed
   * @throws ArrayException if the space contains data and {@code force} is false
   */
  public void create(boolean force) throws IOException {
    reservation.create(force);
  }

  /**
   * Releases the reserved space at the end of the array. Clients read the released space as zeros.
   *
   * @throws IOException if other nodes are using the array, in which case nothing has changed
   */
  public void erase() throws IOException {
    reservation.erase();
  }
}
