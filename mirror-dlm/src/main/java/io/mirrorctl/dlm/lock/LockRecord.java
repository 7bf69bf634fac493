package io.mirrorctl.dlm.lock;

import io.mirrorctl.dlm.store.Bytes;
import java.util.List;
import java.util.Optional;

/**
 * The complete state of one lock resource. It is stored as a single store entry, so that it changes
 * atomically.
 *
 * @param generation the generation of the lockspace's view in which the record was written
 * @param entries one entry per owner; queued entries appear in queue order
 */
record LockRecord(long generation, ValueBlock value, List<Entry> entries) {

  /**
   * How long a lock record is kept after its holder dies, so that later holders learn of the death.
   * The value is a number of membership changes (node joins and departures).
   */
  static final long DEATH_REPORT_GENERATIONS = 1024;

  /** The record of a resource that has never been used. */
  static final LockRecord NEW = new LockRecord(0, ValueBlock.ZERO, List.of());

  LockRecord {
    entries = List.copyOf(entries);
  }

  /**
   * The state of one owner.
   *
   * @param request the ID of the owner's last request that changed the entry
   * @param sinceMillis the time at which the entry entered this state, according to the clock of
   *     the node that committed it
   */
  record Entry(LockOwner owner, State state, long request, long sinceMillis, Bytes note) {
    Entry withState(State next, long millis) {
      return new Entry(owner, next, request, millis, note);
    }
  }

  /** The state of an entry. */
  sealed interface State {
    /** The owner holds a mode and is not waiting for another. */
    record Granted(LockMode mode) implements State {}

    /** The owner holds the lock in one mode and is waiting to convert it to another. */
    record Converting(LockMode held, LockMode wanted) implements State {}

    /** The owner is queued and holds no mode yet. */
    record Waiting(LockMode wanted) implements State {}

    /** Returns the mode that is currently held. */
    default Optional<LockMode> heldMode() {
      return switch (this) {
        case Granted(LockMode mode) -> Optional.of(mode);
        case Converting(LockMode held, LockMode _) -> Optional.of(held);
        case Waiting _ -> Optional.empty();
      };
    }

    /** Returns the mode for which the owner is queued. */
    default Optional<LockMode> wantedMode() {
      return switch (this) {
        case Granted _ -> Optional.empty();
        case Converting(LockMode _, LockMode wanted) -> Optional.of(wanted);
        case Waiting(LockMode wanted) -> Optional.of(wanted);
      };
    }
  }

  Optional<Entry> entryOf(LockOwner owner) {
    for (Entry entry : entries) {
      if (entry.owner().equals(owner)) {
        return Optional.of(entry);
      }
    }
    return Optional.empty();
  }

  /**
   * Returns whether the record can be deleted without losing information. A record carries no
   * information if the lock has no holders or waiters and its value was never written. If a holder
   * died, the record is kept for a long time so that later holders learn of the death.
   *
   * @param currentGeneration the generation of the lockspace's view
   */
  boolean isRemovable(long currentGeneration) {
    return entries.isEmpty()
        && value.content().equals(ValueBlock.ZERO.content())
        && (value.valid() || generation + DEATH_REPORT_GENERATIONS <= currentGeneration);
  }

  LockRecord withGeneration(long newGeneration) {
    return new LockRecord(newGeneration, value, entries);
  }
}
