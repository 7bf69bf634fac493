package io.mirrorctl.dlm.lock;

import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.lock.RecordReader.MalformedRecordException;
import io.mirrorctl.dlm.store.Entry;
import io.mirrorctl.dlm.store.Op;
import io.mirrorctl.dlm.store.Versions;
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
 * The background cleaner of lock records. It deletes records that carry no information, if deletion
 * was enabled ({@link Lockspace#removeUnused}), and recreates records whose version is close to
 * overflowing. Each member cleans the records that it was the last to use, after a delay and in
 * batches. The member in the first slot checks all records once, on behalf of members that could
 * not clean theirs.
 *
 * <p>A recreated record's version starts again at 0. Each deletion therefore changes the view,
 * which every commit of a lock checks, and the {@link Numbers}, from which all members learn that
 * their cached records may belong to deleted records. Nothing is deleted while any member does not
 * support this ({@link Standing#awareness}). If such a member joins later, its grant numbers may be
 * lower than earlier numbers.
 *
 * <p>ZooKeeper compares only versions, so a commit cannot distinguish a recreated record from the
 * original. A tombstone that outlives a record for a while would make the problem rarer but would
 * not eliminate it, because a member may be paused for longer.
 */
final class LockRecordSweep {
  private static final int BATCH = 256;

  /** A record is recreated after this many changes, so that grant numbers never wrap around. */
  static final int WORN = 1 << 30;

  /** The maximum number of remembered resource names. Above it, all records are checked. */
  private static final int MOST_NAMES = 10_000;

  /**
   * The size of the gap in grant numbers that is reserved for local grants of cached locks, which
   * no commit counts.
   */
  private static final long ROOM = 1L << 30;

  /**
   * The delay per member between two cleanups. Each cleanup makes all other members reread their
   * records, so it runs less often with more members.
   */
  private static final Duration PAUSE_PER_MEMBER = Duration.ofSeconds(1);

  /**
   * The delay per member between two reservations of grant numbers. It is shorter, because a
   * program is waiting for the reservation.
   */
  private static final Duration ROOM_PAUSE_PER_MEMBER = Duration.ofMillis(100);

  /** The delay before checking again whether all members support deletions. */
  private static final Duration PAUSE_FOR_STRANGERS = Duration.ofMinutes(1);

  private final LockspaceMember member;
  private final ViewFollower follower;
  private final Set<String> unused = new LinkedHashSet<>();
  private final Queue<String> listed = new ArrayDeque<>();
  private final Set<Long> aware = new HashSet<>();
  private Optional<Loop.Timer> timer = Optional.empty();
  private Optional<Runnable> last = Optional.empty();
  private boolean begun;
  private boolean all;
  private boolean working;
  private boolean roomWanted;
  private boolean madeRoom;

  LockRecordSweep(LockspaceMember member, ViewFollower follower) {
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

  /** Notes that a record was written, which may have made it removable. */
  void wrote(String resource, LockRecord record, int version) {
    if (isUseless(record) || isWorn(version)) {
      if (unused.size() < MOST_NAMES) {
        unused.add(resource);
      } else {
        all = true;
      }
      arm(PAUSE_PER_MEMBER.multipliedBy(members().size()));
    }
  }

  /** Returns whether deletion is enabled and the record can be deleted. */
  private boolean isUseless(LockRecord record) {
    return begun && record.isUseless(member.generation());
  }

  private static boolean isWorn(int version) {
    return version != Versions.NONE && Versions.changes(version) >= WORN;
  }

  /** Returns whether all members are known to apply the {@link Numbers}. */
  boolean allKnowOfNumbers() {
    return members().stream().allMatch(other -> aware.contains(other.incarnation()));
  }

  /**
   * Reserves a gap in the grant numbers as soon as possible. The holder of each lock can then use
   * the numbers between its last grant and the next grant to another node.
   */
  void makeRoom() {
    if (!roomWanted && last.isEmpty()) {
      roomWanted = true;
      if (isRoomDue()) {
        stop();
        arm(Duration.ZERO);
      }
    }
  }

  private boolean isRoomDue() {
    return roomWanted && !madeRoom;
  }

  private void roomWasMade() {
    roomWanted = false;
    madeRoom = true;
    Duration pause = ROOM_PAUSE_PER_MEMBER.multipliedBy(members().size());
    var _ = member.loop().after(pause, () -> member.guarded(this::mayMakeRoom));
  }

  private void mayMakeRoom() {
    madeRoom = false;
    arm(Duration.ZERO);
  }

  /**
   * Deletes the records that this node was the last to use, if possible, and then runs the
   * continuation.
   */
  void finish(Runnable then) {
    stop();
    all = false;
    roomWanted = false;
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
        && (all || isRoomDue() || !unused.isEmpty())) {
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

  private void rest(Duration pause) {
    working = false;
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
    if (done && !isRoomDue()) {
      rest(PAUSE_PER_MEMBER);
    } else if (unknown.isPresent()) {
      ask(unknown.get());
    } else if (all) {
      all = false;
      member.answered(
          member.store().children(member.paths().locks()),
          names -> {
            listed.addAll(names);
            work();
          });
    } else if (done) {
      commit(follower.tracked().version(), 0, List.of(), Set.of());
    } else {
      look(batch());
    }
  }

  private void ask(SlotState.Member other) {
    Optional<String> entry = member.standing().awareness(other.node(), other.incarnation());
    if (entry.isEmpty()) {
      rest(PAUSE_FOR_STRANGERS);
      return;
    }
    member.answered(
        member.store().read(entry.get()),
        found -> {
          if (found.isPresent()) {
            aware.add(other.incarnation());
            work();
          } else {
            rest(PAUSE_FOR_STRANGERS);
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

  private void look(List<String> batch) {
    int version = follower.tracked().version();
    member.readAll(
        batch, member.paths()::resource, reads -> member.whenReady(() -> remove(version, reads)));
  }

  private void remove(int version, Map<String, Optional<Entry>> reads) {
    if (follower.tracked().version() != version) {
      work(); // The records that were read may have been recreated since.
      return;
    }
    List<Op> changes = new ArrayList<>();
    long highest = 0;
    for (Map.Entry<String, Optional<Entry>> read : reads.entrySet()) {
      Optional<Entry> entry = read.getValue();
      String path = member.paths().resource(read.getKey());
      if (entry.isPresent()) {
        OptionalInt removed = remove(path, entry.get(), changes);
        if (member.isEnded()) {
          return;
        }
        highest = Math.max(highest, Versions.changes(removed.orElse(0)));
      }
    }
    if (changes.isEmpty()) {
      done(reads.keySet());
    } else {
      commit(version, highest, changes, reads.keySet());
    }
  }

  private OptionalInt remove(String path, Entry entry, List<Op> changes) {
    boolean useless;
    try {
      useless = isUseless(LockRecordCodec.decode(entry.data()));
    } catch (MalformedRecordException e) {
      member.halt("%s: %s".formatted(path, e.getMessage()));
      return OptionalInt.empty();
    }
    if (!useless && !isWorn(entry.version())) {
      return OptionalInt.empty();
    }
    changes.add(new Op.Delete(path, entry.version()));
    if (!useless) {
      changes.add(new Op.Create(path, entry.data(), Op.Life.PERSISTENT));
    }
    return OptionalInt.of(entry.version());
  }

  private void commit(int version, long highest, List<Op> changes, Set<String> names) {
    ViewRecord now = follower.now();
    boolean room = isRoomDue();
    Tracked<Long> numbers = follower.numbers();
    long next = numbers.content() + highest + 1 + (room ? ROOM : 0);
    List<Op> ops = new ArrayList<>();
    ops.add(member.standing().check());
    ops.add(new Op.Put(follower.tracked().path(), ViewRecordCodec.encode(now), version));
    ops.add(numbers.write(Numbers.encode(next)));
    ops.addAll(changes);
    member.commit(
        ops,
        "removing records of lockspace " + member.name(),
        () -> {
          if (room) {
            roomWasMade();
          }
          follower.removed(next);
          done(names);
        },
        refused -> {
          if (refused.index() <= 2) {
            follower.look();
          }
          work();
        },
        () -> {
          follower.look();
          work();
        });
  }

  private void done(Set<String> names) {
    unused.removeAll(names);
    work();
  }
}
