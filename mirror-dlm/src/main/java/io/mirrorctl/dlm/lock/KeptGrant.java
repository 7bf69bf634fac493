package io.mirrorctl.dlm.lock;

import io.mirrorctl.dlm.lock.LockRecord.State;
import java.time.Duration;
import java.util.Map;
import java.util.Optional;

/**
 * A lock's EX that its node may keep when it is given up. While this is open the record shows EX of
 * this node and no waiters, so any thread may take the lock and give it up again by itself: to the
 * other nodes it is held all the time.
 *
 * <p>Threading: {@link #convert}, {@link #leave} and {@link #isIdle} from anywhere, the rest on the
 * loop. The mode of the lock changes without the loop only while this is open.
 */
final class KeptGrant {
  /** A node that takes a lock again this soon after releasing it may keep it the next time. */
  static final Duration SOON = Duration.ofSeconds(1);

  /** A value outside the range of versions. */
  private static final long NEVER = Long.MIN_VALUE;

  private final HeldLock lock;

  /** The request by which the lock was last granted. */
  private long request;

  /** Version of the record in which this node gave EX up, and when. */
  private long givenUp = NEVER;

  private long givenUpMillis;

  /** Version of the record that this node's last grant or return made. */
  private long version = NEVER;

  /**
   * Version that this node's last commit made, if its answer came and it granted others nothing.
   */
  private long written = NEVER;

  private boolean again;

  private boolean open;
  private int left;
  private long number;
  private long seen;
  private long lastNumber;
  private long generation;
  private ValueBlock value = ValueBlock.ZERO;

  KeptGrant(HeldLock lock) {
    this.lock = lock;
  }

  /** Takes the lock or gives it up; empty if that is a matter of its record. */
  synchronized Optional<Grant> convert(LockRequest asked) {
    if (!open || !isPlain(asked) || number >= lastNumber || !lock.hasLease()) {
      return Optional.empty();
    }
    LockMode mode = asked.mode();
    Optional<LockMode> held = lock.mode();
    boolean takes = mode == LockMode.EX && held.equals(Optional.of(LockMode.NL));
    boolean givesUp = mode == LockMode.NL && held.equals(Optional.of(LockMode.EX));
    if (!takes && !givesUp) {
      return Optional.empty();
    }
    lock.uses(mode);
    return Optional.of(new Grant(mode, value, generation, ++number, Map.of()));
  }

  private static boolean isPlain(LockRequest asked) {
    return asked.value().isEmpty() && asked.note().size() == 0;
  }

  /** The next request is a matter of the record: nothing happens without the loop until then. */
  synchronized void leave() {
    left++;
    open = false;
  }

  /** That request is on the loop. */
  synchronized void arrived() {
    left--;
  }

  synchronized void close() {
    open = false;
  }

  /**
   * From now on the lock may be taken and given up without the loop.
   *
   * @param last number that a grant may have: those of other nodes will be above it
   * @return whether there is a number left
   */
  synchronized boolean open(long last, long ofGeneration, ValueBlock shown) {
    lastNumber = last;
    generation = ofGeneration;
    value = shown;
    open = left == 0 && number < last;
    return number < last;
  }

  /** Whether it has not been used since this was last asked. */
  synchronized boolean isIdle() {
    boolean used = number != seen || !lock.mode().equals(Optional.of(LockMode.NL));
    seen = number;
    return !used;
  }

  /**
   * The request was granted, and the grant is reported.
   *
   * @param now version of the record
   * @return the grant to report: if nobody has changed the record since this node's last grant, its
   *     numbers go on from there, so that those up to the record's own are left for more
   */
  synchronized Grant granted(long by, Grant grant, int now) {
    boolean byThisNode = now == written;
    boolean goesOn = byThisNode && now - 1 == version && number < grant.version();
    request = by;
    version = byThisNode ? now : NEVER;
    number = goesOn ? number + 1 : grant.version();
    return new Grant(grant.mode(), grant.value(), grant.generation(), number, grant.notes());
  }

  /** Whether the record shows an EX that may be kept. */
  boolean isIn(LockRecord record) {
    return record
        .of(lock.owner())
        .filter(entry -> entry.request() == request && RequestMark.mayBeUnused(entry))
        .isPresent();
  }

  /** This node's commit changed the record. */
  void wrote(LockRecord before, LockRecord after, int made) {
    boolean held = isExclusive(before);
    boolean holds = isExclusive(after);
    written = isAlone(after) ? made : NEVER;
    again = holds && (held ? again : isSoon(made - 1));
    if (held && !holds) {
      givenUp = made;
      givenUpMillis = lock.millis();
    }
  }

  private boolean isExclusive(LockRecord record) {
    return record
        .of(lock.owner())
        .filter(entry -> entry.state().equals(new State.Granted(LockMode.EX)))
        .isPresent();
  }

  /** Whether no other node holds anything that excludes anybody. */
  private boolean isAlone(LockRecord record) {
    return record.entries().stream()
        .filter(entry -> !entry.owner().equals(lock.owner()))
        .allMatch(entry -> entry.state().heldMode().orElse(LockMode.NL) == LockMode.NL);
  }

  private boolean isSoon(int since) {
    return givenUp == since && lock.millis() - givenUpMillis < SOON.toMillis();
  }

  /** Whether this node had the lock last, a moment ago, and takes or has taken it again. */
  boolean isAgain() {
    return again;
  }

  /** Whether it would be so if EX were granted now. */
  boolean wouldBeAgain(LockRecord record, int now) {
    return isExclusive(record) ? again : isSoon(now);
  }

  /** This node's commit gave it back, or says that it is in use. */
  void gaveBack() {
    givenUp = NEVER;
    version = written;
  }
}
