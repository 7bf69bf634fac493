package io.mirrorctl.dlm.lock;

import io.mirrorctl.dlm.lock.LockRecord.State;
import java.time.Duration;
import java.util.Map;
import java.util.Optional;

/**
 * An exclusive (EX) grant that a node is allowed to cache after the application has released the
 * lock. The cache is <em>open</em> (usable) only while the stored lock record shows this node as
 * the exclusive holder and has no waiters. While the cache is open, any thread may acquire and
 * release the lock without accessing the store. To the other nodes, the lock appears to be held
 * continuously.
 *
 * <p>Threading: any thread may call {@link #convert}, {@link #beginBypass} and {@link #isIdle}. The
 * other methods run on the event loop. Threads other than the event loop can change the lock's mode
 * only while the cache is open.
 */
final class CachedExclusiveLockGrant {
  /**
   * A lock counts as frequently used if it is reacquired within this time after its release. A
   * frequently used lock is eligible for caching at its next release.
   */
  static final Duration REUSE_WINDOW = Duration.ofSeconds(1);

  /** A placeholder for "no version", which never equals a real version of a lock record. */
  private static final long NO_VERSION = Long.MIN_VALUE;

  private final DefaultLock lock;

  /** The ID of the request that last obtained the lock. */
  private long requestId;

  /**
   * The version of the lock record just after this node released its exclusive (EX) lock. The field
   * {@code releasedMillis} holds the time of the release.
   */
  private long releasedVersion = NO_VERSION;

  private long releasedMillis;

  /**
   * The version that the lock record had just after this node last obtained the lock or released a
   * cached grant. The value is {@link #NO_VERSION} if the next grant must not continue this node's
   * own numbering.
   */
  private long version = NO_VERSION;

  /**
   * The version of the lock record after this node's last commit. The value is {@link #NO_VERSION}
   * if that commit was not confirmed, or if it granted the lock to another node.
   */
  private long writtenVersion = NO_VERSION;

  private boolean reacquired;

  private boolean open;
  private int pendingBypasses;
  private long grantNumber;
  private long numberAtIdleCheck;
  private long maxGrantNumber;
  private long generation;
  private ValueBlock value = ValueBlock.ZERO;

  CachedExclusiveLockGrant(DefaultLock lock) {
    this.lock = lock;
  }

  /**
   * Acquires or releases the lock locally. Returns empty if the request requires a change of the
   * stored lock record.
   */
  synchronized Optional<Grant> convert(LockRequest conversion) {
    if (!open || !isPlain(conversion) || grantNumber >= maxGrantNumber || !lock.hasLease()) {
      return Optional.empty();
    }
    LockMode mode = conversion.mode();
    Optional<LockMode> held = lock.mode();
    boolean acquires = mode == LockMode.EX && held.equals(Optional.of(LockMode.NL));
    boolean releases = mode == LockMode.NL && held.equals(Optional.of(LockMode.EX));
    if (!acquires && !releases) {
      return Optional.empty();
    }
    lock.setLocalMode(mode);
    return Optional.of(new Grant(mode, value, generation, ++grantNumber, Map.of()));
  }

  private static boolean isPlain(LockRequest conversion) {
    return conversion.value().isEmpty() && conversion.note().size() == 0;
  }

  /**
   * Stops serving requests from the cached grant, because the caller is about to make a request
   * that goes through the lock record in the store. The lock cannot be converted locally until the
   * caller's request has reached the event loop.
   */
  synchronized void beginBypass() {
    pendingBypasses++;
    open = false;
  }

  /**
   * Records that a lock request has reached the event loop. Each call must match an earlier call to
   * {@link #beginBypass}.
   */
  synchronized void endBypass() {
    pendingBypasses--;
  }

  synchronized void close() {
    open = false;
  }

  /**
   * Enables the cached grant, so that the lock can be acquired and released locally, without the
   * event loop.
   *
   * @param last the highest grant number that a local grant is allowed to have; grants of other
   *     nodes will have higher numbers
   * @return whether any grant numbers remain for local grants
   */
  synchronized boolean open(long last, long ofGeneration, ValueBlock currentValue) {
    maxGrantNumber = last;
    generation = ofGeneration;
    value = currentValue;
    open = pendingBypasses == 0 && grantNumber < last;
    return grantNumber < last;
  }

  /** Returns whether the lock has not been used since this method was last called. */
  synchronized boolean isIdle() {
    boolean used =
        grantNumber != numberAtIdleCheck || !lock.mode().equals(Optional.of(LockMode.NL));
    numberAtIdleCheck = grantNumber;
    return !used;
  }

  /**
   * Records that a lock request was granted. Called just before the requester is notified.
   *
   * @param recordVersion the version of the lock record
   * @return the grant to report. If no other node has changed the record since this node's last
   *     grant, the new grant number is the previous number plus one. The remaining numbers, up to
   *     the grant number in the lock record, are available for local grants
   */
  synchronized Grant onGranted(long grantedRequestId, Grant grant, int recordVersion) {
    boolean byThisNode = recordVersion == writtenVersion;
    boolean consecutive =
        byThisNode && recordVersion - 1 == version && grantNumber < grant.version();
    requestId = grantedRequestId;
    version = byThisNode ? recordVersion : NO_VERSION;
    grantNumber = consecutive ? grantNumber + 1 : grant.version();
    return new Grant(grant.mode(), grant.value(), grant.generation(), grantNumber, grant.notes());
  }

  /**
   * Returns whether the lock record contains this owner's exclusive (EX) grant, with the flag that
   * allows caching.
   */
  boolean isRecordedIn(LockRecord record) {
    return record
        .entryOf(lock.owner())
        .filter(entry -> entry.request() == requestId && LockRequestIdFlags.mayBeCached(entry))
        .isPresent();
  }

  /** Updates the cached state after this node has committed a change to the lock record. */
  void onCommitted(LockRecord before, LockRecord after, int newVersion) {
    boolean held = isExclusive(before);
    boolean holds = isExclusive(after);
    writtenVersion = hasNoOtherHolder(after) ? newVersion : NO_VERSION;
    reacquired = holds && (held ? reacquired : isWithinReuseWindow(newVersion - 1));
    if (held && !holds) {
      releasedVersion = newVersion;
      releasedMillis = lock.millis();
    }
  }

  private boolean isExclusive(LockRecord record) {
    return record
        .entryOf(lock.owner())
        .filter(entry -> entry.state().equals(new State.Granted(LockMode.EX)))
        .isPresent();
  }

  /** Returns true unless another node holds the lock in a mode stronger than NL. */
  private boolean hasNoOtherHolder(LockRecord record) {
    return record.entries().stream()
        .filter(entry -> !entry.owner().equals(lock.owner()))
        .allMatch(entry -> entry.state().heldMode().orElse(LockMode.NL) == LockMode.NL);
  }

  private boolean isWithinReuseWindow(int since) {
    return releasedVersion == since && lock.millis() - releasedMillis < REUSE_WINDOW.toMillis();
  }

  /**
   * Returns whether this node is reacquiring the lock shortly after releasing it, and no other node
   * has held the lock in between. The result applies to the current or pending acquisition.
   */
  boolean isReacquired() {
    return reacquired;
  }

  /**
   * Returns what {@link #isReacquired} would return if the lock were granted in exclusive (EX) mode
   * now.
   */
  boolean wouldBeReacquired(LockRecord record, int recordVersion) {
    return isExclusive(record) ? reacquired : isWithinReuseWindow(recordVersion);
  }

  /**
   * Records that this node no longer has a cached grant, because its last commit either released
   * the lock or marked the lock as being in use.
   */
  void onEvicted() {
    releasedVersion = NO_VERSION;
    // A node that has changed the record meanwhile has a number above all the reserved ones.
    version = writtenVersion - 1 == version ? writtenVersion : NO_VERSION;
  }
}
