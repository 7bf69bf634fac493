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
 * Removes records that say nothing any more, where it was asked to ({@link
 * Lockspace#removeUnused}), and makes those anew whose version has nearly come to its end. Each
 * member looks after the records that it was the last to use, some time later and many in one
 * commit. The member in the first slot checks all records once, on behalf of members that could
 * not.
 *
 * <p>Versions begin anew with a record. So each removal changes the view, which every commit of a
 * lock checks, and the {@link Numbers}, by which all members know that what they remember of
 * records may be of earlier ones. Nothing is removed while a member is there that does not know of
 * this ({@link Standing#awareness}). If one comes later, its numbers of grants may be lower than
 * earlier ones.
 *
 * <p>ZooKeeper compares only versions, so a commit cannot check in which of its lives a record is.
 * A mark that stays for a while after a record would make the accident rarer, and not exclude it: a
 * paused member may sleep longer.
 */
final class LockRecordSweep {
  private static final int BATCH = 256;

  /** A record is recreated after this many changes, so that grant numbers never wrap around. */
  static final int WORN = 1 << 30;

  /** More names are not remembered: then all records are looked at. */
  private static final int MOST_NAMES = 10_000;

  /** So many numbers are left out where locks are kept, for grants that no commit counts. */
  private static final long ROOM = 1L << 30;

  /** The more members there are, the more rarely each of them makes all others look. */
  private static final Duration PAUSE_PER_MEMBER = Duration.ofSeconds(1);

  /** The same for room alone, which a program waits for. */
  private static final Duration ROOM_PAUSE_PER_MEMBER = Duration.ofMillis(100);

  /** Until it is seen again whether all members know of removals. */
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

  /** A record was written that may have become of no use. */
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

  /** Only where removals are asked for. */
  private boolean isUseless(LockRecord record) {
    return begun && record.isUseless(member.generation());
  }

  private static boolean isWorn(int version) {
    return version != Versions.NONE && Versions.changes(version) >= WORN;
  }

  /** Whether all members are known to go by the {@link Numbers}. */
  boolean allKnowOfNumbers() {
    return members().stream().allMatch(other -> aware.contains(other.incarnation()));
  }

  /**
   * Leaves out numbers as soon as may be: those between the last grant of each lock that is held
   * and the next one of another node are its holder's then.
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

  /** What this node was the last to use is removed now, if it can be, before it goes on. */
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
    unused.addAll(batch); // until it is known what became of them
    return batch;
  }

  private void look(List<String> batch) {
    int version = follower.tracked().version();
    member.readAll(
        batch, member.paths()::resource, reads -> member.whenReady(() -> remove(version, reads)));
  }

  private void remove(int version, Map<String, Optional<Entry>> reads) {
    if (follower.tracked().version() != version) {
      work(); // what was read may be of records that were made anew since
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
