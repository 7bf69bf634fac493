package io.mirrorctl.dlm.lock;

import io.mirrorctl.dlm.lock.LockRecord.Entry;
import io.mirrorctl.dlm.store.Bytes;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;

/**
 * The in-memory records of a lockspace, which only the rules of {@link LockGrantRules} change.
 * Owners are slots.
 */
public final class LockRecords {
  private final Map<String, LockRecord> records = new TreeMap<>();
  private long requests;

  /** The outcome of a request. */
  public enum Outcome {
    GRANTED,
    QUEUED,
    BUSY,
    DEADLOCK
  }

  private static LockOwner owner(int slot) {
    return new LockOwner(slot, 1);
  }

  private LockRecord of(String resource) {
    return records.getOrDefault(resource, LockRecord.NEW);
  }

  /** Requests a mode. */
  public Outcome request(int slot, String resource, LockRequest request) {
    var result =
        LockGrantRules.apply(
            of(resource), owner(slot), ++requests, new LockRecordOperation.Acquire(request), 0);
    records.put(resource, result.record());
    return Outcome.valueOf(result.outcome().name());
  }

  /** Cancels a request. Returns false if it has already been granted. */
  public boolean cancel(int slot, String resource) {
    var result =
        LockGrantRules.apply(
            of(resource), owner(slot), ++requests, new LockRecordOperation.Cancel(), 0);
    records.put(resource, result.record());
    return result.outcome() == LockGrantRules.Outcome.CANCELLED;
  }

  /** Removes a dead owner from all records. */
  public void purge(int slot) {
    records.replaceAll((_, record) -> LockGrantRules.purge(record, owner(slot)::equals, 0));
  }

  /** Returns the owner's grant, or empty if the owner is waiting or has no lock on the resource. */
  public Optional<Grant> grant(int slot, String resource) {
    LockRecord record = of(resource);
    Optional<Entry> own = record.entryOf(owner(slot));
    if (own.isEmpty() || !(own.get().state() instanceof LockRecord.State.Granted(LockMode mode))) {
      return Optional.empty();
    }
    Map<Integer, Bytes> notes = new HashMap<>();
    for (Entry entry : record.entries()) {
      if (entry.owner().slot() != slot && entry.note().size() > 0) {
        notes.put(entry.owner().slot(), entry.note());
      }
    }
    return Optional.of(new Grant(mode, record.value(), 0, 0, notes));
  }

  public ValueBlock value(String resource) {
    return of(resource).value();
  }

  /** Returns the number of the request that this owner's mode blocks, or 0 if there is none. */
  public long blockedRequest(int slot, String resource) {
    return LockConflicts.strongestBlockedBy(owner(slot), of(resource))
        .map(LockConflicts.WaitingRequest::request)
        .orElse(0L);
  }

  /** Describes two owners with incompatible modes, if there are any (invariant I8). */
  public Optional<String> incompatible() {
    for (var resource : records.entrySet()) {
      Optional<String> found = incompatible(resource.getValue());
      if (found.isPresent()) {
        return found.map(two -> resource.getKey() + ": " + two);
      }
    }
    return Optional.empty();
  }

  static Optional<String> incompatible(LockRecord record) {
    List<Entry> entries = record.entries();
    for (int i = 0; i < entries.size(); i++) {
      for (int j = 0; j < i; j++) {
        Optional<LockMode> one = entries.get(i).state().heldMode();
        Optional<LockMode> other = entries.get(j).state().heldMode();
        if (one.isPresent() && other.isPresent() && !one.get().isCompatibleWith(other.get())) {
          return Optional.of(entries.get(i) + " and " + entries.get(j));
        }
      }
    }
    return Optional.empty();
  }

  /**
   * Returns all state that the rules depend on: the granted and requested modes in order, the notes
   * and the value blocks.
   */
  public List<Object> state() {
    List<Object> state = new ArrayList<>();
    records.forEach((resource, record) -> {
      state.add(resource);
      state.add(record.value());
      for (Entry entry : record.entries()) {
        state.add(entry.owner().slot());
        state.add(entry.state().heldMode().map(Enum::ordinal).orElse(-1));
        state.add(entry.state().wantedMode().map(Enum::ordinal).orElse(-1));
        state.add(entry.note());
      }
    });
    return state;
  }
}
