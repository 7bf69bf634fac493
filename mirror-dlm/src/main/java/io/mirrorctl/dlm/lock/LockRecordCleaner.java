package io.mirrorctl.dlm.lock;

import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.lock.BinaryRecordReader.MalformedRecordException;
import io.mirrorctl.dlm.store.EntryVersionArithmetic;
import io.mirrorctl.dlm.store.StoreEntry;
import io.mirrorctl.dlm.store.StoreOp;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.Queue;
import java.util.Set;

/**
 * The background cleaner of lock records. If deletion was enabled ({@link Lockspace#removeUnused}),
 * the cleaner deletes records that carry no information. It also recreates a record if its version
 * is close to overflowing. Each record is cleaned by the member that used it last. Cleanups are
 * delayed and run in batches. To catch records that other nodes left behind, the node in slot 0
 * also scans all records once.
 *
 * <p>When a record is deleted and created again, its version restarts at 0. A commit based on the
 * deleted record could then succeed by mistake. To prevent this, each deletion also increments the
 * version of the lockspace's view, which every lock commit checks. A deletion also changes the base
 * value from which grant numbers are computed ({@link GrantNumberOffsetCodec}). When the other
 * nodes see a new base, they know that records in their caches might have been deleted.
 *
 * <p>ZooKeeper compares only versions, so a commit cannot distinguish a recreated record from the
 * original. A temporary tombstone for each deleted record would make such a mix-up less likely.
 * Tombstones would not be fully safe, however, because a paused member might resume after the
 * tombstone has expired.
 */
final class LockRecordCleaner {
  private static final int BATCH_SIZE = 256;

  /**
   * The number of changes after which a record is recreated, so that grant numbers never wrap
   * around.
   */
  static final int MAX_CHANGES = 1 << 30;

  /**
   * The maximum number of resource names that the cleaner remembers. If this limit is exceeded, the
   * cleaner checks all records instead.
   */
  private static final int MAX_NAMES = 10_000;

  /**
   * The number of grant numbers that are reserved for grants from this node's lock cache. A grant
   * number is normally derived from the lock record's version, but a grant from the cache does not
   * change that version.
   */
  private static final long RESERVED_NUMBERS = 1L << 30;

  /**
   * The base delay between two cleanups. It is multiplied by the number of members. Each cleanup
   * makes all other members reread their records, so cleanups run less often in a larger lockspace.
   */
  private static final Duration DELAY_PER_MEMBER = Duration.ofSeconds(1);

  /**
   * The base delay between two reservations of grant numbers. It is multiplied by the number of
   * members. Reservations have a shorter delay than cleanups, because an application is waiting for
   * the grant numbers.
   */
  private static final Duration RESERVATION_DELAY_PER_MEMBER = Duration.ofMillis(100);

  private final DefaultLockspace lockspace;
  private final LockspaceViewTracker viewTracker;
  private final Set<String> candidates = new LinkedHashSet<>();
  private final Queue<String> listed = new ArrayDeque<>();

  /**
   * The resources whose records were rewritten while a cleanup pass was examining them. The next
   * pass examines these resources again, because the current pass may have read outdated records.
   */
  private final Set<String> rewritten = new LinkedHashSet<>();

  private Optional<Loop.Timer> timer = Optional.empty();
  private Optional<Runnable> onFinished = Optional.empty();
  private boolean deletionEnabled;
  private boolean fullScanDue;
  private boolean passRunning;
  private boolean reservationRequested;
  private boolean recentlyReserved;

  LockRecordCleaner(DefaultLockspace lockspace, LockspaceViewTracker viewTracker) {
    this.lockspace = lockspace;
    this.viewTracker = viewTracker;
  }

  void enableDeletion() {
    if (!deletionEnabled) {
      deletionEnabled = true;
      fullScanDue = lockspace.owner().slot() == 0;
      schedulePass(DELAY_PER_MEMBER);
    }
  }

  /**
   * Reports to the cleaner that a record was written. The record might be eligible for deletion
   * after the write.
   */
  void onRecordWritten(String resource, LockRecord record, int version) {
    if (isRemovable(record) || needsRecreation(version)) {
      if (passRunning && candidates.contains(resource)) {
        rewritten.add(resource);
      } else if (candidates.size() < MAX_NAMES) {
        candidates.add(resource);
      } else {
        fullScanDue = true;
      }
      schedulePass(DELAY_PER_MEMBER.multipliedBy(members().size()));
    }
  }

  /** Returns whether deletion is enabled and the record can be deleted. */
  private boolean isRemovable(LockRecord record) {
    return deletionEnabled && record.isRemovable(lockspace.generation());
  }

  private static boolean needsRecreation(int version) {
    return version != EntryVersionArithmetic.NONE
        && EntryVersionArithmetic.changeCount(version) >= MAX_CHANGES;
  }

  /**
   * Reserves a range of grant numbers as soon as possible. A node uses the reserved numbers when it
   * grants a cached lock locally, without a commit. The reserved numbers are higher than the
   * holder's last grant number, and lower than the next number that another node will receive.
   */
  void reserveGrantNumbers() {
    if (!reservationRequested && onFinished.isEmpty()) {
      reservationRequested = true;
      if (isReservationDue()) {
        stop();
        schedulePass(Duration.ZERO);
      }
    }
  }

  private boolean isReservationDue() {
    return reservationRequested && !recentlyReserved;
  }

  private void onNumbersReserved() {
    reservationRequested = false;
    recentlyReserved = true;
    Duration delay = RESERVATION_DELAY_PER_MEMBER.multipliedBy(members().size());
    var _ = lockspace.loop().after(delay, () -> lockspace.runUnlessEnded(this::allowReservation));
  }

  private void allowReservation() {
    recentlyReserved = false;
    schedulePass(Duration.ZERO);
  }

  /**
   * Tries to delete the lock records whose last user was this node, and then runs the given
   * callback.
   */
  void finish(Runnable then) {
    stop();
    fullScanDue = false;
    reservationRequested = false;
    listed.clear();
    onFinished = Optional.of(then);
    if (!passRunning) {
      continuePass();
    }
  }

  void stop() {
    timer.ifPresent(Loop.Timer::cancel);
    timer = Optional.empty();
  }

  private void schedulePass(Duration delay) {
    if (timer.isEmpty()
        && !passRunning
        && onFinished.isEmpty()
        && (fullScanDue || isReservationDue() || !candidates.isEmpty())) {
      timer =
          Optional.of(lockspace.loop().after(delay, () -> lockspace.runUnlessEnded(this::start)));
    }
  }

  private void start() {
    timer = Optional.empty();
    if (!passRunning) {
      passRunning = true;
      continuePass();
    }
  }

  private void endPass(Duration delay) {
    passRunning = false;
    candidates.addAll(rewritten);
    rewritten.clear();
    if (onFinished.isPresent()) {
      Runnable then = onFinished.get();
      onFinished = Optional.empty();
      deletionEnabled = false;
      then.run();
    } else {
      schedulePass(delay);
    }
  }

  private List<SlotState.Member> members() {
    return viewTracker.current().slots().stream()
        .filter(SlotState.Member.class::isInstance)
        .map(SlotState.Member.class::cast)
        .toList();
  }

  private void continuePass() {
    lockspace.whenReady(this::step);
  }

  private void step() {
    boolean done = candidates.isEmpty() && listed.isEmpty() && !fullScanDue;
    if (done && !isReservationDue()) {
      endPass(DELAY_PER_MEMBER);
    } else if (fullScanDue) {
      fullScanDue = false;
      lockspace.onResult(
          lockspace.store().children(lockspace.paths().locks()),
          names -> {
            listed.addAll(names);
            continuePass();
          });
    } else if (done) {
      commit(viewTracker.viewEntry().version(), 0, List.of(), Set.of());
    } else {
      readBatch(nextBatch());
    }
  }

  private List<String> nextBatch() {
    List<String> batch = new ArrayList<>(candidates.stream().limit(BATCH_SIZE).toList());
    while (batch.size() < BATCH_SIZE && !listed.isEmpty()) {
      batch.add(listed.remove());
    }
    candidates.addAll(batch); // Keep the names until their outcome is known.
    return batch;
  }

  private void readBatch(List<String> batch) {
    int version = viewTracker.viewEntry().version();
    lockspace.readAll(
        batch,
        lockspace.paths()::resource,
        reads -> lockspace.whenReady(() -> remove(version, reads)));
  }

  private void remove(int version, Map<String, Optional<StoreEntry>> reads) {
    if (viewTracker.viewEntry().version() != version) {
      continuePass(); // The records may have been recreated since they were read.
      return;
    }
    List<StoreOp> changes = new ArrayList<>();
    long highest = 0;
    for (Map.Entry<String, Optional<StoreEntry>> read : reads.entrySet()) {
      Optional<StoreEntry> entry = read.getValue();
      String path = lockspace.paths().resource(read.getKey());
      if (entry.isPresent()) {
        OptionalInt removed = remove(path, entry.get(), changes);
        if (lockspace.isEnded()) {
          return;
        }
        highest = Math.max(highest, EntryVersionArithmetic.changeCount(removed.orElse(0)));
      }
    }
    if (changes.isEmpty()) {
      finishBatch(reads.keySet());
    } else {
      commit(version, highest, changes, reads.keySet());
    }
  }

  private OptionalInt remove(String path, StoreEntry entry, List<StoreOp> changes) {
    boolean removable;
    try {
      removable = isRemovable(LockRecordCodec.decode(entry.data()));
    } catch (MalformedRecordException e) {
      lockspace.halt("%s: %s".formatted(path, e.getMessage()));
      return OptionalInt.empty();
    }
    if (!removable && !needsRecreation(entry.version())) {
      return OptionalInt.empty();
    }
    changes.add(new StoreOp.Delete(path, entry.version()));
    if (!removable) {
      changes.add(new StoreOp.Create(path, entry.data(), StoreOp.Lifetime.PERSISTENT));
    }
    return OptionalInt.of(entry.version());
  }

  private void commit(int version, long highest, List<StoreOp> changes, Set<String> names) {
    LockspaceMembershipRecord now = viewTracker.current();
    boolean reserving = isReservationDue();
    CachedStoreEntry<Long> grantBase = viewTracker.grantBase();
    long next = grantBase.content() + highest + 1 + (reserving ? RESERVED_NUMBERS : 0);
    List<StoreOp> ops = new ArrayList<>();
    ops.add(lockspace.standing().check());
    ops.add(
        new StoreOp.Put(viewTracker.viewEntry().path(), LockspaceViewCodec.encode(now), version));
    ops.add(grantBase.writeOp(GrantNumberOffsetCodec.encode(next)));
    ops.addAll(changes);
    lockspace.commit(
        ops,
        "removing records of lockspace " + lockspace.name(),
        () -> {
          if (reserving) {
            onNumbersReserved();
          }
          viewTracker.onRecordsRemoved(next);
          finishBatch(names);
        },
        refused -> {
          if (refused.index() <= 2) {
            viewTracker.refresh();
          }
          continuePass();
        },
        () -> {
          viewTracker.refresh();
          continuePass();
        });
  }

  private void finishBatch(Set<String> names) {
    candidates.removeAll(names);
    continuePass();
  }
}
