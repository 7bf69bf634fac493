package io.mirrorctl.dlm.lock;

import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.lock.BinaryRecordReader.MalformedRecordException;
import io.mirrorctl.dlm.store.EntryVersionArithmetic;
import io.mirrorctl.dlm.store.StoreEntry;
import io.mirrorctl.dlm.store.StoreOp;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.Queue;
import java.util.Set;

/**
 * The background cleaner of lock records. If deletion was enabled ({@link Lockspace#removeUnused}),
 * the cleaner deletes records that carry no information. It also recreates a record if its
 * version is close to overflowing. Each record is cleaned by the member that used it last, after a
 * delay and in batches. Some members may have been unable to clean their records, so the member in
 * the first slot checks all records once.
 *
 * <p>When a record is deleted and created again, its version restarts at 0. Each deletion therefore
 * also updates the lockspace's view, whose version every lock commit checks. A deletion also
 * changes the base value from which grant numbers are computed ({@link GrantNumberBaseCodec}). A
 * member that sees a new base value for grant numbers knows that its cached records may have been
 * deleted. The cleaner deletes records only if every member supports deletions ({@link
 * Standing#awareness}). A member that does not support deletions can still join later, and may then
 * issue grant numbers that are lower than earlier ones.
 *
 * <p>ZooKeeper compares only versions, so a commit cannot distinguish a recreated record from the
 * original. Leaving a temporary tombstone for each deleted record would make it less likely that a
 * recreated record is mistaken for the original. Tombstones would not be fully safe, however,
 * because a paused member may resume after the tombstone has expired.
 */
final class LockRecordCleaner {
  private static final int BATCH = 256;

  /** A record is recreated after this many changes, so that grant numbers never wrap around. */
  static final int MAX_CHANGES = 1 << 30;

  /**
   * The maximum number of resource names that the cleaner remembers. If there are more names, the
   * cleaner checks all records instead.
   */
  private static final int MAX_NAMES = 10_000;

  /**
   * How many grant numbers are set aside for locks that this node grants from its cache. A grant
   * from the cache involves no commit to the store, so it cannot get its number there.
   */
  private static final long RESERVED_NUMBERS = 1L << 30;

  /**
   * The delay between two cleanups, per member: the actual delay is this value times the number of
   * members. Each cleanup makes all other members reread their records, so cleanups run less often
   * in a larger lockspace.
   */
  private static final Duration PAUSE_PER_MEMBER = Duration.ofSeconds(1);

  /**
   * The delay between two reservations of grant numbers, per member. The actual delay is this value
   * times the number of members. Reservations have a shorter delay than cleanups, because an
   * application is waiting for the grant numbers.
   */
  private static final Duration RESERVATION_PAUSE_PER_MEMBER = Duration.ofMillis(100);

  /** The delay before checking again whether all members support deletions. */
  private static final Duration UNSUPPORTED_MEMBER_PAUSE = Duration.ofMinutes(1);

  private final DefaultLockspace member;
  private final LockspaceViewTracker follower;
  private final Set<String> unused = new LinkedHashSet<>();
  private final Queue<String> listed = new ArrayDeque<>();

  /**
   * The resources whose records were rewritten while a cleanup pass was examining them. The next
   * pass examines these resources again, because the current pass may have read outdated records.
   */
  private final Set<String> rewritten = new LinkedHashSet<>();

  private final Set<Long> aware = new HashSet<>();
  private Optional<Loop.Timer> timer = Optional.empty();
  private Optional<Runnable> last = Optional.empty();
  private boolean begun;
  private boolean all;
  private boolean working;
  private boolean reservationRequested;
  private boolean recentlyReserved;

  LockRecordCleaner(DefaultLockspace member, LockspaceViewTracker follower) {
    this.member = member;
    this.follower = follower;
  }

  void begin() {
    if (!begun) {
      begun = true;
      all = member.owner().slot() == 0;
      arm(PAUSE_PER_MEMBER);
    }
  }

  /**
   * Reports to the cleaner that a record was written. The write may have made the record removable.
   */
  void wrote(String resource, LockRecord record, int version) {
    if (isRemovable(record) || needsRecreation(version)) {
      if (working && unused.contains(resource)) {
        rewritten.add(resource);
      } else if (unused.size() < MAX_NAMES) {
        unused.add(resource);
      } else {
        all = true;
      }
      arm(PAUSE_PER_MEMBER.multipliedBy(members().size()));
    }
  }

  /** Returns whether deletion is enabled and the record can be deleted. */
  private boolean isRemovable(LockRecord record) {
    return begun && record.isRemovable(member.generation());
  }

  private static boolean needsRecreation(int version) {
    return version != EntryVersionArithmetic.NONE
        && EntryVersionArithmetic.changes(version) >= MAX_CHANGES;
  }

  /**
   * Returns whether all members are known to add the shared base offset to their grant numbers; see
   * {@link GrantNumberBaseCodec}.
   */
  boolean allMembersUseNumbers() {
    return members().stream().allMatch(other -> aware.contains(other.incarnation()));
  }

  /**
   * Reserves a range of grant numbers as soon as possible. A node uses the reserved numbers when it
   * grants a cached lock locally, without a commit. The reserved numbers are higher than that of
   * the holder's last grant, and lower than that of the next grant to another node.
   */
  void reserveNumbers() {
    if (!reservationRequested && last.isEmpty()) {
      reservationRequested = true;
      if (isReservationDue()) {
        stop();
        arm(Duration.ZERO);
      }
    }
  }

  private boolean isReservationDue() {
    return reservationRequested && !recentlyReserved;
  }

  private void numbersReserved() {
    reservationRequested = false;
    recentlyReserved = true;
    Duration pause = RESERVATION_PAUSE_PER_MEMBER.multipliedBy(members().size());
    var _ = member.loop().after(pause, () -> member.guarded(this::allowReservation));
  }

  private void allowReservation() {
    recentlyReserved = false;
    arm(Duration.ZERO);
  }

  /**
   * Tries to delete the lock records whose last user was this node, and then runs the given
   * callback.
   */
  void finish(Runnable then) {
    stop();
    all = false;
    reservationRequested = false;
    listed.clear();
    last = Optional.of(then);
    if (!working) {
      work();
    }
  }

  void stop() {
    timer.ifPresent(Loop.Timer::cancel);
    timer = Optional.empty();
  }

  private void arm(Duration pause) {
    if (timer.isEmpty()
        && !working
        && last.isEmpty()
        && (all || isReservationDue() || !unused.isEmpty())) {
      timer = Optional.of(member.loop().after(pause, () -> member.guarded(this::start)));
    }
  }

  private void start() {
    timer = Optional.empty();
    if (!working) {
      working = true;
      work();
    }
  }

  private void endPass(Duration pause) {
    working = false;
    unused.addAll(rewritten);
    rewritten.clear();
    if (last.isPresent()) {
      Runnable then = last.get();
      last = Optional.empty();
      begun = false;
      then.run();
    } else {
      arm(pause);
    }
  }

  private List<SlotState.Member> members() {
    return follower.now().slots().stream()
        .filter(SlotState.Member.class::isInstance)
        .map(SlotState.Member.class::cast)
        .toList();
  }

  private void work() {
    member.whenReady(this::step);
  }

  private void step() {
    List<SlotState.Member> members = members();
    aware.retainAll(members.stream().map(SlotState.Member::incarnation).toList());
    Optional<SlotState.Member> unknown =
        members.stream().filter(other -> !aware.contains(other.incarnation())).findFirst();
    boolean done = unused.isEmpty() && listed.isEmpty() && !all;
    if (done && !isReservationDue()) {
      endPass(PAUSE_PER_MEMBER);
    } else if (unknown.isPresent()) {
      checkMemberSupport(unknown.get());
    } else if (all) {
      all = false;
      member.onResult(
          member.store().children(member.paths().locks()),
          names -> {
            listed.addAll(names);
            work();
          });
    } else if (done) {
      commit(follower.tracked().version(), 0, List.of(), Set.of());
    } else {
      readBatch(batch());
    }
  }

  private void checkMemberSupport(SlotState.Member other) {
    Optional<String> entry = member.standing().awareness(other.node(), other.incarnation());
    if (entry.isEmpty()) {
      endPass(UNSUPPORTED_MEMBER_PAUSE);
      return;
    }
    member.onResult(
        member.store().read(entry.get()),
        found -> {
          if (found.isPresent()) {
            aware.add(other.incarnation());
            work();
          } else {
            endPass(UNSUPPORTED_MEMBER_PAUSE);
          }
        });
  }

  private List<String> batch() {
    List<String> batch = new ArrayList<>(unused.stream().limit(BATCH).toList());
    while (batch.size() < BATCH && !listed.isEmpty()) {
      batch.add(listed.remove());
    }
    unused.addAll(batch); // Keep the names until their outcome is known.
    return batch;
  }

  private void readBatch(List<String> batch) {
    int version = follower.tracked().version();
    member.readAll(
        batch, member.paths()::resource, reads -> member.whenReady(() -> remove(version, reads)));
  }

  private void remove(int version, Map<String, Optional<StoreEntry>> reads) {
    if (follower.tracked().version() != version) {
      work(); // The records may have been recreated since they were read.
      return;
    }
    List<StoreOp> changes = new ArrayList<>();
    long highest = 0;
    for (Map.Entry<String, Optional<StoreEntry>> read : reads.entrySet()) {
      Optional<StoreEntry> entry = read.getValue();
      String path = member.paths().resource(read.getKey());
      if (entry.isPresent()) {
        OptionalInt removed = remove(path, entry.get(), changes);
        if (member.isEnded()) {
          return;
        }
        highest = Math.max(highest, EntryVersionArithmetic.changes(removed.orElse(0)));
      }
    }
    if (changes.isEmpty()) {
      done(reads.keySet());
    } else {
      commit(version, highest, changes, reads.keySet());
    }
  }

  private OptionalInt remove(String path, StoreEntry entry, List<StoreOp> changes) {
    boolean useless;
    try {
      useless = isRemovable(LockRecordCodec.decode(entry.data()));
    } catch (MalformedRecordException e) {
      member.halt("%s: %s".formatted(path, e.getMessage()));
      return OptionalInt.empty();
    }
    if (!useless && !needsRecreation(entry.version())) {
      return OptionalInt.empty();
    }
    changes.add(new StoreOp.Delete(path, entry.version()));
    if (!useless) {
      changes.add(new StoreOp.Create(path, entry.data(), StoreOp.Lifetime.PERSISTENT));
    }
    return OptionalInt.of(entry.version());
  }

  private void commit(int version, long highest, List<StoreOp> changes, Set<String> names) {
    LockspaceMembershipRecord now = follower.now();
    boolean room = isReservationDue();
    CachedStoreEntry<Long> numbers = follower.numbers();
    long next = numbers.content() + highest + 1 + (room ? RESERVED_NUMBERS : 0);
    List<StoreOp> ops = new ArrayList<>();
    ops.add(member.standing().check());
    ops.add(new StoreOp.Put(follower.tracked().path(), LockspaceViewCodec.encode(now), version));
    ops.add(numbers.write(GrantNumberBaseCodec.encode(next)));
    ops.addAll(changes);
    member.commit(
        ops,
        "removing records of lockspace " + member.name(),
        () -> {
          if (room) {
            numbersReserved();
          }
          follower.removed(next);
          done(names);
        },
        refused -> {
          if (refused.index() <= 2) {
            follower.refresh();
          }
          work();
        },
        () -> {
          follower.refresh();
          work();
        });
  }

  private void done(Set<String> names) {
    unused.removeAll(names);
    work();
  }
}
