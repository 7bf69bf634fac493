package io.mirrorctl.dlm.member;

import com.google.common.base.Ticker;
import io.mirrorctl.dlm.store.EntryVersionArithmetic;
import io.mirrorctl.dlm.store.Store;
import java.time.Duration;
import java.util.HashMap;
import java.util.HashSet;
import java.util.Map;
import java.util.Set;

/**
 * A tracker that records the version of each member's lease entry and when that version was first
 * seen.
 *
 * <p>While a node is disconnected from ZooKeeper, it cannot see other members renew their leases.
 * Without this class, a node that reconnects would have to wait another full lease period before it
 * could take over from a dead member. Such reconnections are common when a host dies, because
 * surviving nodes often were clients of the ZooKeeper server on that host. If a lease entry has the
 * same version after the reconnection, the member has not renewed its lease in the meantime.
 *
 * <p>Threading: confined to the event loop.
 */
final class LeaseVersionTracker {
  private record Observation(int version, long nanos) {}

  private final Store store;
  private final FailStopEventLoop loop;
  private final Ticker ticker;
  private final Runnable onProgress;
  private final Map<Incarnation, Observation> observations = new HashMap<>();

  /**
   * The members whose lease entry has been read since the last reconnection. This node has seen
   * every lease renewal of these members.
   */
  private final Set<Incarnation> upToDate = new HashSet<>();

  /**
   * Creates the tracker.
   *
   * @param onProgress called when a version is found to be unchanged after a reconnection
   */
  LeaseVersionTracker(Store store, FailStopEventLoop loop, Ticker ticker, Runnable onProgress) {
    this.store = store;
    this.loop = loop;
    this.ticker = ticker;
    this.onProgress = onProgress;
  }

  /**
   * Reads the version of a member's lease entry. Call this method once after each connection to
   * ZooKeeper.
   */
  void read(Incarnation id) {
    loop.whenComplete(
        store.read(MembershipZnodes.lease(id)),
        (entry, failure) -> {
          if (failure == null) {
            entry.ifPresent(lease -> onVersionRead(id, lease.version()));
          }
        });
  }

  private void onVersionRead(Incarnation id, int version) {
    Observation previous = observations.get(id);
    upToDate.add(id);
    if (previous != null && previous.version() == version) {
      onProgress.run();
    } else {
      observations.put(id, new Observation(version, ticker.read()));
    }
  }

  /**
   * Records that a member has renewed its lease. The store always delivers the notification of a
   * renewal before any read returns the new version.
   */
  void onRenewed(Incarnation id) {
    observations.computeIfPresent(
        id,
        (_, last) -> new Observation(EntryVersionArithmetic.next(last.version()), ticker.read()));
  }

  void onReconnected() {
    upToDate.clear();
  }

  /** Discards the state of all members except the given ones. */
  void retain(Set<Incarnation> members) {
    observations.keySet().retainAll(members);
    upToDate.retainAll(members);
  }

  /**
   * Returns a lower bound for the time since the given node last renewed its lease. Returns zero if
   * this node might have missed a renewal.
   */
  Duration unchangedFor(Incarnation id) {
    Observation last = observations.get(id);
    return last != null && upToDate.contains(id)
        ? Duration.ofNanos(ticker.read() - last.nanos())
        : Duration.ZERO;
  }
}
