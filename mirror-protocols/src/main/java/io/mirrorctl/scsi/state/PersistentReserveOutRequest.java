package io.mirrorctl.scsi.state;

import static java.util.stream.Collectors.counting;
import static java.util.stream.Collectors.groupingBy;

import com.google.common.collect.ImmutableMap;
import io.mirrorctl.scsi.protocol.CheckCondition;
import io.mirrorctl.scsi.protocol.ScsiStatus;
import io.mirrorctl.scsi.protocol.ScsiStatusException;
import io.mirrorctl.scsi.protocol.Sense;
import io.mirrorctl.scsi.state.LunRecord.Cause;
import io.mirrorctl.scsi.state.Reservations.Reservation;
import java.lang.System.Logger.Level;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import org.jspecify.annotations.Nullable;

/**
 * A PERSISTENT RESERVE OUT request, which computes a unit's new reservations from the unit's
 * current reservations.
 *
 * @param requester the requesting registrant
 * @param otherPortRegistrants the same initiator at the other target ports, if it registers with
 *     all ports
 * @param type the reservation type code, which may be invalid
 * @param key the key with which the requester is registered
 * @param actionKey the key to register or preempt, or 0 for none
 */
public record PersistentReserveOutRequest(
    Action action,
    Registrant requester,
    List<Registrant> otherPortRegistrants,
    int type,
    long key,
    long actionKey) {
  private static final System.Logger LOG =
      System.getLogger(PersistentReserveOutRequest.class.getName());

  private static final Sense INVALID_RELEASE = new Sense(0x5, 0x2604);

  /** The offset of the reservation type in the CDB. */
  private static final int TYPE_OFFSET = 2;

  /** The offset of the service action key in the parameter list. */
  private static final int ACTION_KEY_OFFSET = 8;

  /** A service action. */
  public enum Action {
    REGISTER(0, Cause.REGISTER),
    RESERVE(1, Cause.RESERVE),
    RELEASE(2, Cause.RELEASE),
    CLEAR(3, Cause.CLEAR),
    PREEMPT(4, Cause.PREEMPT),
    PREEMPT_AND_ABORT(5, Cause.PREEMPT_AND_ABORT),
    REGISTER_AND_IGNORE_EXISTING_KEY(6, Cause.REGISTER);

    private final int code;
    private final Cause cause;

    Action(int code, Cause cause) {
      this.code = code;
      this.cause = cause;
    }

    public int code() {
      return code;
    }

    public Cause cause() {
      return cause;
    }
  }

  /** Returns the reservations that result from this request. */
  public Reservations apply(Reservations current) throws ScsiStatusException {
    @Nullable Long registeredKey = current.keys().get(requester);
    boolean ignoresKey = action == Action.REGISTER_AND_IGNORE_EXISTING_KEY;
    boolean registers = ignoresKey || action == Action.REGISTER;
    if (registeredKey == null
        ? !registers || (key != 0 && !ignoresKey)
        : key != registeredKey && !ignoresKey) {
      throw new ScsiStatusException(ScsiStatus.RESERVATION_CONFLICT);
    }
    return switch (action) {
      case REGISTER, REGISTER_AND_IGNORE_EXISTING_KEY -> register(current);
      case RESERVE -> reserve(current);
      case RELEASE -> release(current);
      case CLEAR -> current.nextGeneration(ImmutableMap.of(), Optional.empty());
      case PREEMPT, PREEMPT_AND_ABORT -> preempt(current);
    };
  }

  private Reservations register(Reservations current) throws ScsiStatusException {
    Map<Registrant, Long> keys = new LinkedHashMap<>(current.keys());
    for (Registrant other : otherPortRegistrants) {
      if (action == Action.REGISTER && keys.getOrDefault(other, key) != key) {
        throw new ScsiStatusException(ScsiStatus.RESERVATION_CONFLICT);
      }
      updateKey(keys, other);
    }
    updateKey(keys, requester);
    if (actionKey == 0 && keys.size() == current.keys().size()) {
      return current;
    }
    if (keys.size() > Reservations.MAX_REGISTRATIONS) {
      logTopRegistrant(keys.keySet());
      throw new CheckCondition(LunRecordSizeLimit.INSUFFICIENT_REGISTRATION_RESOURCES);
    }
    return current.nextGeneration(keys, current.held());
  }

  /**
   * Logs the initiator with the most registrations. Some hosts register with a new ISID at each
   * login and never remove their old registrations.
   */
  private static void logTopRegistrant(Set<Registrant> all) {
    all.stream().collect(groupingBy(one -> one.initiator().name(), counting())).entrySet().stream()
        .max(Map.Entry.comparingByValue())
        .ifPresent(top ->
            LOG.log(
                Level.WARNING,
                "a LUN has reached its limit of {0} reservation keys, of which {1} belong to"
                    + " {2}; a registered host can send PERSISTENT RESERVE OUT with CLEAR, which"
                    + " removes the keys of all hosts and releases the reservation",
                Reservations.MAX_REGISTRATIONS,
                top.getValue(),
                top.getKey()));
  }

  private void updateKey(Map<Registrant, Long> keys, Registrant one) {
    if (actionKey == 0) {
      keys.remove(one);
    } else {
      keys.put(one, actionKey);
    }
  }

  private Reservations reserve(Reservations current) throws ScsiStatusException {
    Reservation requested = requestedReservation();
    if (current.held().isEmpty()) {
      return current.with(Optional.of(requested));
    }
    if (current.held().get().equals(requested)) {
      return current;
    }
    throw new ScsiStatusException(ScsiStatus.RESERVATION_CONFLICT);
  }

  private Reservations release(Reservations current) throws CheckCondition {
    if (!current.isHolder(requester)) {
      return current;
    }
    if (current.held().orElseThrow().type().code() != type) {
      throw new CheckCondition(INVALID_RELEASE);
    }
    return current.with(Optional.empty());
  }

  private Reservations preempt(Reservations current) throws ScsiStatusException {
    boolean heldByAll = current.held().isPresent() && current.held().get().type().heldByAll();
    if (actionKey == 0 && !heldByAll) {
      throw new CheckCondition(Sense.invalidParameterField(ACTION_KEY_OFFSET));
    }
    if (actionKey != 0 && !current.keys().containsValue(actionKey)) {
      throw new ScsiStatusException(ScsiStatus.RESERVATION_CONFLICT);
    }
    boolean takesReservation =
        heldByAll
            ? actionKey == 0
            : current.held().flatMap(Reservation::holder).map(current.keys()::get).stream()
                .anyMatch(holderKey -> holderKey == actionKey);
    Map<Registrant, Long> keys = new LinkedHashMap<>(current.keys());
    keys.entrySet()
        .removeIf(one ->
            (actionKey == 0 || one.getValue() == actionKey)
                && !(takesReservation && one.getKey().equals(requester)));
    return current.nextGeneration(
        keys, takesReservation ? Optional.of(requestedReservation()) : current.held());
  }

  /** Returns the reservation that the requester asks for. */
  private Reservation requestedReservation() throws CheckCondition {
    ReservationType requested = ReservationType.of(type);
    if (requested == null) {
      throw new CheckCondition(Sense.invalidCdbField(TYPE_OFFSET, 3));
    }
    return new Reservation(
        requested, requested.heldByAll() ? Optional.empty() : Optional.of(requester));
  }
}
