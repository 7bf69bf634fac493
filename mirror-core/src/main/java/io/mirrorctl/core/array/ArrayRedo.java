package io.mirrorctl.core.array;

import io.mirrorctl.core.array.internal.atomic.RedoReservation;
import java.io.IOException;

/** Reserves the end of an array for the redo area that atomic writes need, and releases it. */
public final class ArrayRedo {
  private final RedoReservation reservation;

  ArrayRedo(RedoReservation reservation) {
    this.reservation = reservation;
  }

  /** Whether the array's end is taken for atomic writes, even if there are none at the moment. */
  public boolean isThere() {
    return reservation.isThere();
  }

  /**
   * Takes the end of the array for atomic writes; clients lose it.
   *
   * @param force whether what lies there may be lost
   * @throws ArrayException if something does
   */
  public void create(boolean force) throws IOException {
    reservation.create(force);
  }

  /**
   * Gives the end of the array back to clients, as zeroes.
   *
   * @throws IOException if other nodes have the array in use; nothing has changed then
   */
  public void erase() throws IOException {
    reservation.erase();
  }
}
