package io.mirrorctl.scsi.state;

import static com.google.common.base.Preconditions.checkArgument;

import com.google.common.collect.ImmutableMap;
import java.util.Map;
import java.util.Optional;

/**
 * A unit's persistent reservation and the nexuses that are registered with the unit (its
 * registrants).
 *
 * @param generation a 32-bit count of the changes to the registrations
 * @param keys the registrants' keys in registration order; no key is 0
 * @param held the reservation, or empty if the unit is not reserved
 */
public record Reservations(
    int generation, ImmutableMap<Registrant, Long> keys, Optional<Reservation> held) {
  public static final int MAX_REGISTRATIONS = 256;

  public static final Reservations NONE = new Reservations(0, ImmutableMap.of(), Optional.empty());

  /**
   * A persistent reservation.
   *
   * @param holder the registrant that created it, or empty if all registrants hold it
   */
  public record Reservation(ReservationType type, Optional<Registrant> holder) {
    public Reservation {
      checkArgument(holder.isEmpty() == type.heldByAll(), "%s held by %s", type, holder);
    }
  }

  public Reservations {
    checkArgument(keys.size() <= MAX_REGISTRATIONS, "%s registrations", keys.size());
    checkArgument(!keys.containsValue(0L), "a registration without a key");
    held.ifPresent(one ->
        checkArgument(
            one.holder.map(keys::containsKey).orElse(!keys.isEmpty()),
            "a reservation whose holder is not registered"));
  }

  public boolean isRegistered(Registrant registrant) {
    return keys.containsKey(registrant);
  }

  public boolean isHolder(Registrant registrant) {
    return held.isPresent()
        && held.get().holder.map(registrant::equals).orElseGet(() -> isRegistered(registrant));
  }

  /** Returns a copy with another reservation and the same registrations. */
  public Reservations with(Optional<Reservation> reservation) {
    return new Reservations(generation, keys, reservation);
  }

  /**
   * Returns the new state after a change of the registrations. The generation number is
   * incremented.
   *
   * @param reservation the reservation, which is dropped if no holder remains
   */
  public Reservations nextGeneration(
      Map<Registrant, Long> registered, Optional<Reservation> reservation) {
    return new Reservations(
        generation + 1,
        ImmutableMap.copyOf(registered),
        reservation.filter(
            one -> one.holder.map(registered::containsKey).orElse(!registered.isEmpty())));
  }
}
