package io.mirrorctl.dlm.member;

import com.google.common.base.Ticker;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.Versions;
import java.time.Duration;
import java.util.HashMap;
import java.util.HashSet;
import java.util.Map;
import java.util.Set;

/**
 * Tracks the version of each member's lease entry, and since when it has had that version.
 *
 * <p>A node that reconnects to ZooKeeper may have missed renewals, so it would have to wait for a
 * whole lease again before a takeover. That is common, because a dead host often ran the node's
 * ZooKeeper server too. An unchanged version proves that no renewal was missed.
 *
 * <p>Threading: the loop.
 */
final class LeaseVersions {
  private record Sighting(int version, long nanos) {}

  private final Store store;
  private final GuardedLoop loop;
  private final Ticker ticker;
  private final Runnable changed;
  private final Map<Incarnation, Sighting> sightings = new HashMap<>();

  /** The members whose entry was read on this connection, so that no renewal has been missed. */
  private final Set<Incarnation> current = new HashSet<>();

  /**
   * @param changed called when a version turns out to have survived a reconnection
   */
  LeaseVersions(Store store, GuardedLoop loop, Ticker ticker, Runnable changed) {
    this.store = store;
    this.loop = loop;
    this.ticker = ticker;
    this.changed = changed;
  }

  /** Reads a member's version. Call this once on each connection. */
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

  /** Counts a renewal. The store reports it before the reply to any read that includes it. */
  void renewed(Incarnation id) {
    sightings.computeIfPresent(
        id, (_, last) -> new Sighting(Versions.next(last.version()), ticker.read()));
  }

  void reconnected() {
    current.clear();
  }

  /** Forgets all other members. */
  void retain(Set<Incarnation> members) {
    sightings.keySet().retainAll(members);
    current.retainAll(members);
  }

  /** Returns for how long the member has provably not renewed its lease, or zero. */
  Duration unchangedFor(Incarnation id) {
    Sighting last = sightings.get(id);
    return last != null && current.contains(id)
        ? Duration.ofNanos(ticker.read() - last.nanos())
        : Duration.ZERO;
  }
}
