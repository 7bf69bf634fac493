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
 * <p>A node that reconnects to ZooKeeper may have missed lease renewals. Without this class, a
 * reconnected node would have to wait a full lease period again before a takeover. Reconnecting is
 * common after a host dies, because the dead host often ran the node's ZooKeeper server. If a lease
 * entry's version is unchanged, no renewal was missed.
 *
 * <p>Threading: confined to the event loop.
 */
final class LeaseVersionTracker {
  private record Sighting(int version, long nanos) {}

  private final Store store;
  private final FailStopEventLoop loop;
  private final Ticker ticker;
  private final Runnable changed;
  private final Map<Incarnation, Sighting> sightings = new HashMap<>();

  /**
   * The members whose lease entry has been read since the last reconnection. No renewal of these
   * members has been missed.
   */
  private final Set<Incarnation> current = new HashSet<>();

  /**
   * Creates the tracker.
   *
   * @param changed called when a version is found to be unchanged after a reconnection
   */
  LeaseVersionTracker(Store store, FailStopEventLoop loop, Ticker ticker, Runnable changed) {
    this.store = store;
    this.loop = loop;
    this.ticker = ticker;
    this.changed = changed;
  }

  /**
   * Reads the version of a member's lease entry. Call this method once after each connection to
   * ZooKeeper.
   */
  void read(Incarnation id) {
    loop.when(
        store.read(MembershipZnodes.lease(id)),
        (entry, failure) -> {
          if (failure == null) {
            entry.ifPresent(lease -> found(id, lease.version()));
          }
        });
  }

  private void found(Incarnation id, int version) {
    Sighting previous = sightings.get(id);
    current.add(id);
    if (previous != null && previous.version() == version) {
      changed.run();
    } else {
      sightings.put(id, new Sighting(version, ticker.read()));
    }
  }

  /**
   * Records that a member has renewed its lease. The store always reports a renewal before a read
   * can return the renewed entry.
   */
  void renewed(Incarnation id) {
    sightings.computeIfPresent(
        id, (_, last) -> new Sighting(EntryVersionArithmetic.next(last.version()), ticker.read()));
  }

  void reconnected() {
    current.clear();
  }

  /** Discards the state of all members except the given ones. */
  void retain(Set<Incarnation> members) {
    sightings.keySet().retainAll(members);
    current.retainAll(members);
  }

  /**
   * Returns the time during which the member has certainly not renewed its lease. Returns zero if a
   * renewal may have been missed.
   */
  Duration unchangedFor(Incarnation id) {
    Sighting last = sightings.get(id);
    return last != null && current.contains(id)
        ? Duration.ofNanos(ticker.read() - last.nanos())
        : Duration.ZERO;
  }
}
