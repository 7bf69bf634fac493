package io.mirrorctl.scsi.state;

import static java.util.stream.Collectors.counting;
import static java.util.stream.Collectors.groupingBy;

import com.google.common.collect.ImmutableMap;
import io.mirrorctl.scsi.protocol.CheckCondition;
import io.mirrorctl.scsi.protocol.ScsiStatus;
import io.mirrorctl.scsi.protocol.ScsiStatusException;
import io.mirrorctl.scsi.protocol.Sense;
import io.mirrorctl.scsi.state.LunRecord.Cause;
import io.mirrorctl.scsi.state.Reservations.Held;
import java.lang.System.Logger.Level;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import org.jspecify.annotations.Nullable;

/**
 * A PERSISTENT RESERVE OUT request, which computes a unit's new reservations from its current ones.
 *
 * @param who the requesting registrant
 * @param others the same initiator at the other target ports, if it registers with all ports
 * @param type the reservation type code, which may be invalid
 * @param key the key with which the requester is registered
 * @param actionKey the key to register or preempt, or 0 for none
 */
public record PersistentReserveOutRequest(
    Action action, Registrant who, List<Registrant> others, int type, long key, long actionKey) {
  private static final System.Logger LOG =
      System.getLogger(PersistentReserveOutRequest.class.getName());

  private static final Sense INVALID_RELEASE = new Sense(0x5, 0x2604);

  /** The offset of the reservation type in the CDB. */
  private static final int TYPE_AT = 2;

  /** The offset of the service action key in the parameter list. */
  private static final int ACTION_KEY_AT = 8;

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
  public Reservations apply(Reservations now) throws ScsiStatusException {
    @Nullable Long own = now.keys().get(who);
    boolean ignoresKey = action == Action.REGISTER_AND_IGNORE_EXISTING_KEY;
    boolean registers = ignoresKey || action == Action.REGISTER;
    if (own == null ? !registers || (key != 0 && !ignoresKey) : key != own && !ignoresKey) {
      throw new ScsiStatusException(ScsiStatus.RESERVATION_CONFLICT);
    }
    return switch (action) {
      case REGISTER, REGISTER_AND_IGNORE_EXISTING_KEY -> register(now);
      case RESERVE -> reserve(now);
      case RELEASE -> release(now);
      case CLEAR -> now.next(ImmutableMap.of(), Optional.empty());
      case PREEMPT, PREEMPT_AND_ABORT -> preempt(now);
    };
  }

  private Reservations register(Reservations now) throws ScsiStatusException {
    Map<Registrant, Long> keys = new LinkedHashMap<>(now.keys());
    for (Registrant other : others) {
      if (action == Action.REGISTER && keys.getOrDefault(other, key) != key) {
        throw new ScsiStatusException(ScsiStatus.RESERVATION_CONFLICT);
      }
      put(keys, other);
    }
    put(keys, who);
    if (actionKey == 0 && keys.size() == now.keys().size()) {
      return now;
    }
    if (keys.size() > Reservations.MAX_REGISTRATIONS) {
      logTopRegistrant(keys.keySet());
      throw new CheckCondition(LunRecordSizeLimit.FOR_REGISTRATION);
    }
    return now.next(keys, now.held());
  }

  /**
   * Logs the initiator with the most registrations. Some hosts register with a new ISID at each
   * login and never remove their old registrations.
   */
  private static void logTopRegistrant(Set<Registrant> all) {
    all.stream().collect(groupingBy(one -> one.initiator().name(), counting())).entrySet().stream()
        .max(Map.Entry.comparingByValue())
        .ifPresent(most ->
            LOG.log(
                Level.WARNING,
                "a LUN has reached its limit of {0} reservation keys, of which {1} belong to"
                    + " {2}; a registered host can send PERSISTENT RESERVE OUT with CLEAR, which"
                    + " removes the keys of all hosts and releases the reservation",
                Reservations.MAX_REGISTRATIONS,
                most.getValue(),
                most.getKey()));
  }

  private void put(Map<Registrant, Long> keys, Registrant one) {
    if (actionKey == 0) {
      keys.remove(one);
    } else {
      keys.put(one, actionKey);
    }
  }

  private Reservations reserve(Reservations now) throws ScsiStatusException {
    Held wanted = held();
    if (now.held().isEmpty()) {
      return now.with(Optional.of(wanted));
    }
    if (now.held().get().equals(wanted)) {
      return now;
    }
    throw new ScsiStatusException(ScsiStatus.RESERVATION_CONFLICT);
  }

  private Reservations release(Reservations now) throws CheckCondition {
    if (!now.isHolder(who)) {
      return now;
    }
    if (now.held().orElseThrow().type().code() != type) {
      throw new CheckCondition(INVALID_RELEASE);
    }
    return now.with(Optional.empty());
  }

  private Reservations preempt(Reservations now) throws ScsiStatusException {
    boolean heldByAll = now.held().isPresent() && now.held().get().type().heldByAll();
    if (actionKey == 0 && !heldByAll) {
      throw new CheckCondition(Sense.inParameters(ACTION_KEY_AT));
    }
    if (actionKey != 0 && !now.keys().containsValue(actionKey)) {
      throw new ScsiStatusException(ScsiStatus.RESERVATION_CONFLICT);
    }
    boolean takes =
        heldByAll
            ? actionKey == 0
            : now.held().flatMap(Held::holder).map(now.keys()::get).stream()
                .anyMatch(holders -> holders == actionKey);
    Map<Registrant, Long> keys = new LinkedHashMap<>(now.keys());
    keys.entrySet()
        .removeIf(one ->
            (actionKey == 0 || one.getValue() == actionKey)
                && !(takes && one.getKey().equals(who)));
    return now.next(keys, takes ? Optional.of(held()) : now.held());
  }

  /** Returns the reservation that the requester asks for. */
  private Held held() throws CheckCondition {
    ReservationType wanted = ReservationType.of(type);
    if (wanted == null) {
      throw new CheckCondition(Sense.inCdb(TYPE_AT, 3));
    }
    return new Held(wanted, wanted.heldByAll() ? Optional.empty() : Optional.of(who));
  }
}
