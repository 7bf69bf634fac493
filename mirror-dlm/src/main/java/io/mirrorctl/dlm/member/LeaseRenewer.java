package io.mirrorctl.dlm.member;

import io.mirrorctl.core.env.DualClockTimestamp;
import io.mirrorctl.dlm.log.Slf4jLoggerBridge;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.EntryVersionArithmetic;
import io.mirrorctl.dlm.store.OutcomeUnknownException;
import io.mirrorctl.dlm.store.SessionLostException;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreOp;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.List;

/**
 * The component that renews this node's lease periodically. A renewal is a write to the node's
 * lease entry in ZooKeeper. The write fails if the node's membership entry has been modified, for
 * example because the node was ejected. At most one renewal is in flight at a time.
 *
 * <p>Threading: confined to the event loop.
 */
final class LeaseRenewer {
  private static final System.Logger LOG = Slf4jLoggerBridge.of(LeaseRenewer.class);

  /** Receives the events that concern this node's lease. */
  interface Listener {
    /**
     * Called when a renewal has been acknowledged. By the time this method is called, the store has
     * reported all changes that were committed before the renewal.
     *
     * @param sent the time at which the renewal was sent
     */
    void onRenewed(DualClockTimestamp sent);

    /** Called when the lease has expired. A later renewal may make the lease valid again. */
    void onLeaseExpired();

    /**
     * Called when the lease can no longer be renewed. Either the node's membership entry was
     * changed or deleted, or its lease entry was deleted.
     */
    void onLeaseRevoked();
  }

  private final Store store;
  private final FailStopEventLoop loop;
  private final Incarnation self;
  private final Lease lease;
  private final Duration interval;
  private final Listener listener;
  private long count;
  private long requestedCommits;
  private int version;
  private boolean inFlight;

  /**
   * The reason why the servers rejected the last renewal, or an empty string if the renewal
   * succeeded.
   */
  private String lastFailure = "";

  private boolean stopped;

  LeaseRenewer(
      Store store,
      FailStopEventLoop loop,
      Incarnation self,
      Lease lease,
      Duration interval,
      Listener listener) {
    this.store = store;
    this.loop = loop;
    this.self = self;
    this.lease = lease;
    this.interval = interval;
    this.listener = listener;
  }

  /** Returns the content with which the lease entry is created. */
  static Bytes initialData() {
    return data(0);
  }

  private static Bytes data(long count) {
    return Bytes.utf8("mirrorctl-lease 1\nrenewals " + count + "\n");
  }

  /**
   * Starts the periodic renewals. The commit that created the lease entry counts as the first
   * renewal.
   */
  void start(DualClockTimestamp created) {
    lease.recordRenewal(created);
    loop.after(interval, this::tick);
    loop.after(lease.remaining(), this::checkExpiry);
  }

  void stop() {
    stopped = true;
  }

  /** Renews the lease immediately, for example after a reconnection. */
  void renew() {
    if (stopped || inFlight) {
      return;
    }
    inFlight = true;
    requestedCommits++;
    DualClockTimestamp sent = lease.now();
    loop.whenComplete(
        store.commit(
            List.of(
                new StoreOp.Check(MembershipZnodes.node(self), 0),
                new StoreOp.Put(MembershipZnodes.lease(self), data(count + 1), version))),
        (result, failure) -> onCommitResult(sent, result, failure));
  }

  /** Returns how many renewals have been attempted. */
  long requestedCommits() {
    return requestedCommits;
  }

  private void tick() {
    if (!stopped) {
      renew();
      loop.after(interval, this::tick);
    }
  }

  private void checkExpiry() {
    if (stopped) {
      return;
    }
    if (!lease.isValid()) {
      listener.onLeaseExpired();
    }
    Duration left = lease.remaining();
    loop.after(left.isPositive() ? left : interval, this::checkExpiry);
  }

  private void onCommitResult(DualClockTimestamp sent, CommitResult result, Throwable failure) {
    inFlight = false;
    if (stopped) {
      return;
    }
    if (failure instanceof OutcomeUnknownException) {
      rereadVersion();
      return;
    }
    switch (result) {
      case null -> logFailure(failure);
      case CommitResult.Committed _ -> {
        lastFailure = "";
        version = EntryVersionArithmetic.next(version);
        count++;
        lease.recordRenewal(sent);
        listener.onRenewed(sent);
      }
      case CommitResult.Refused(int index, var reason)
          when index == 1 && reason == CommitResult.Reason.OTHER_VERSION ->
          rereadVersion();
      case CommitResult.Refused _ -> listener.onLeaseRevoked();
    }
  }

  /**
   * Logs a failed renewal. The next renewal is attempted at its regular time. The end of the
   * session is reported separately.
   */
  private void logFailure(Throwable failure) {
    String why = String.valueOf(failure.getMessage());
    if (!(failure instanceof SessionLostException) && !lastFailure.equals(why)) {
      lastFailure = why;
      LOG.log(Level.WARNING, "{0}: cannot renew the lease: {1}", self, why);
    }
  }

  private void rereadVersion() {
    inFlight = true;
    loop.whenComplete(
        store.read(MembershipZnodes.lease(self)),
        (entry, failure) -> {
          inFlight = false;
          if (stopped) {
            return;
          }
          if (failure != null) {
            logFailure(failure);
          } else if (entry.isEmpty()) {
            listener.onLeaseRevoked();
          } else {
            version = entry.get().version();
            renew();
          }
        });
  }
}
