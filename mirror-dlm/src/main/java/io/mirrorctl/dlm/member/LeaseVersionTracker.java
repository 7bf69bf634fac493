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
 * A tracker of the version of each member's lease entry, and of the time at which that version was
 * first seen.
 *
 * <p>A node that reconnects to ZooKeeper may have missed renewals, so without this class it would
 * have to wait for a whole lease again before a takeover. Such reconnections are common, because
 * the dead host often ran the ZooKeeper server that the node was using. An unchanged version proves
 * that no renewal was missed.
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
   * Records a member's renewal. The store reports a renewal before it replies to any read that
   * reflects the renewal.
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
   * Returns how long the member has provably not renewed its lease, or zero if there is no proof.
   */
  Duration unchangedFor(Incarnation id) {
    Sighting last = sightings.get(id);
    return last != null && current.contains(id)
        ? Duration.ofNanos(ticker.read() - last.nanos())
        : Duration.ZERO;
  }
}
