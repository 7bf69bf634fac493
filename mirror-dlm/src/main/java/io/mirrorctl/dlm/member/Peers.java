package io.mirrorctl.dlm.member;

import com.google.common.base.Ticker;
import com.google.common.collect.Comparators;
import io.mirrorctl.dlm.member.RecordText.UnreadableRecordException;
import io.mirrorctl.dlm.store.Change;
import io.mirrorctl.dlm.store.Entry;
import io.mirrorctl.dlm.store.Store;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.stream.Collectors;

/**
 * The signs of life of the members, as this node sees them: when each renewed its lease for the
 * last time, and which can renew no more, because their session is over or they were ejected.
 *
 * <p>A renewal was sent before its change is reported here; and one that this node may have missed
 * was sent before this node was connected (again). So a lease is over, by any clock that keeps
 * time, its length after {@link #sinceRenewal} began.
 *
 * <p>The end of a session says nothing about that: ZooKeeper's leader restarts the timer of a
 * session late, or not at all, for writes that come through a follower. So it may end a session
 * whose lease is still valid.
 *
 * <p>Threading: the loop.
 */
final class Peers {
  private static final class Track {
    private long seenNanos;

    /**
     * A longer silence is not chance; unlimited for a member that has itself announced that it is
     * gone.
     */
    private long patienceNanos = Long.MAX_VALUE;

    private Optional<Long> missedNanos = Optional.empty();
    private Optional<Long> awayNanos = Optional.empty();
    private int renewals;
    private boolean looked;
    private boolean gone;
    private Optional<String> poison = Optional.empty();
    private Optional<MemberRecord> record = Optional.empty();
  }

  private final Store store;
  private final OwnLoop loop;
  private final Ticker ticker;
  private final Runnable changed;
  private final LeaseVersions versions;
  private final Map<Incarnation, Track> tracks = new HashMap<>();

  /**
   * @param changed called when a node is found to be away or alive, or its record becomes known
   */
  Peers(Store store, OwnLoop loop, Ticker ticker, Runnable changed) {
    this.store = store;
    this.loop = loop;
    this.ticker = ticker;
    this.changed = changed;
    this.versions = new LeaseVersions(store, loop, ticker, changed);
  }

  /** Looks after the members of this view from now on. */
  void follow(View view) {
    tracks.entrySet().removeIf(e -> e.getValue().gone && view.member(e.getKey()).isEmpty());
    tracks.values().forEach(track -> track.patienceNanos = Long.MAX_VALUE);
    for (ViewMember member : view.members()) {
      if (member.takesPart()) {
        track(member.id()).patienceNanos =
            Duration.ofMillis(member.timeoutMillis()).dividedBy(2).toNanos();
      }
    }
    for (Incarnation id : view.active()) {
      if (!track(id).looked) {
        look(id);
      }
    }
    versions.retain(tracks.keySet());
  }

  /** Everything that happened while the connection was lost has been missed. */
  void reconnected(View view) {
    tracks.clear();
    versions.reconnected();
    follow(view);
  }

  void told(Change change) {
    MembershipZnodes.below(MembershipZnodes.LEASES, change.path())
        .ifPresent(id -> leaseTold(id, change.kind()));
    MembershipZnodes.below(MembershipZnodes.NODES, change.path())
        .ifPresent(id -> nodeTold(id, change.kind()));
  }

  private void leaseTold(Incarnation id, Change.Kind kind) {
    Track track = track(id);
    switch (kind) {
      case CREATED -> track.seenNanos = ticker.read();
      case CHANGED -> {
        long now = ticker.read();
        if (now - track.seenNanos > track.patienceNanos) {
          track.missedNanos = Optional.of(now);
        }
        track.seenNanos = now;
        versions.renewed(id);
        if (track.renewals++ == 0) {
          changed.run();
        }
      }
      case DELETED -> gone(track);
    }
  }

  private void nodeTold(Incarnation id, Change.Kind kind) {
    switch (kind) {
      case CREATED, CHANGED -> look(id);
      case DELETED -> gone(track(id));
    }
  }

  private Track track(Incarnation id) {
    return tracks.computeIfAbsent(
        id,
        _ -> {
          Track track = new Track();
          track.seenNanos = ticker.read();
          return track;
        });
  }

  private void gone(Track track) {
    if (!track.gone) {
      track.gone = true;
      away(track);
      changed.run();
    }
  }

  private void away(Track track) {
    track.awayNanos = track.awayNanos.or(() -> Optional.of(ticker.read()));
  }

  private void look(Incarnation id) {
    if (!track(id).looked) {
      versions.read(id);
    }
    track(id).looked = true;
    loop.when(
        store.read(MembershipZnodes.node(id)),
        (entry, failure) -> {
          if (failure == null) {
            found(id, entry);
          }
        });
  }

  private void found(Incarnation id, Optional<Entry> entry) {
    Track track = track(id);
    if (entry.isEmpty()) {
      gone(track);
      return;
    }
    boolean first = track.record.isEmpty();
    track.record = record(MembershipZnodes.node(id), entry.get());
    Optional<String> poison = poison(MembershipZnodes.node(id), entry.get());
    if (poison.isPresent() && track.poison.isEmpty()) {
      track.poison = poison;
      away(track);
      changed.run();
    } else if (first && track.record.isPresent()) {
      changed.run();
    }
  }

  static Optional<MemberRecord> record(String path, Entry entry) {
    try {
      return Optional.of(MemberRecord.decode(path, entry.data()));
    } catch (UnreadableRecordException _) {
      return Optional.empty();
    }
  }

  /**
   * Why the entry's owner was ejected, if it was. An entry that cannot be read is a poisoned one.
   */
  static Optional<String> poison(String path, Entry entry) {
    if (entry.version() == 0) {
      return Optional.empty();
    }
    try {
      return Optional.of(
          MemberRecord.decode(path, entry.data()).poison().orElse("its entry was changed"));
    } catch (UnreadableRecordException e) {
      return Optional.of(e.getMessage());
    }
  }

  /** Whether it can renew its lease no more. */
  boolean isAway(Incarnation id) {
    Track track = tracks.get(id);
    return track != null && (track.gone || track.poison.isPresent());
  }

  /** Since that was seen, in this connection. */
  Duration sinceAway(Incarnation id) {
    return Optional.ofNullable(tracks.get(id))
        .flatMap(track -> track.awayNanos)
        .map(away -> Duration.ofNanos(ticker.read() - away))
        .orElse(Duration.ZERO);
  }

  /**
   * Whether what took this member away may have been an outage for others too: another one, or this
   * node, has missed renewals since its last one; or this node has not seen any of it, having come
   * or reconnected since.
   */
  boolean isOutage(Incarnation id) {
    Track dead = tracks.get(id);
    if (dead == null || dead.renewals == 0) {
      return true;
    }
    long now = ticker.read();
    return tracks.values().stream()
        .filter(other -> other != dead)
        .filter(other -> other.awayNanos.filter(away -> away - dead.seenNanos < 0).isEmpty())
        .anyMatch(other ->
            now - other.seenNanos > other.patienceNanos
                || other.missedNanos.filter(missed -> missed - dead.seenNanos > 0).isPresent());
  }

  /** Those that can renew their leases, as far as this node knows. */
  Set<Incarnation> living() {
    return tracks.keySet().stream()
        .filter(id -> !isAway(id))
        .collect(Collectors.toUnmodifiableSet());
  }

  /** Whether its session is over. */
  boolean isGone(Incarnation id) {
    Track track = tracks.get(id);
    return track != null && track.gone;
  }

  Optional<String> poison(Incarnation id) {
    return Optional.ofNullable(tracks.get(id)).flatMap(track -> track.poison);
  }

  /** What it says of itself; empty while that has not been read. */
  Optional<MemberRecord> record(Incarnation id) {
    return Optional.ofNullable(tracks.get(id)).flatMap(track -> track.record);
  }

  /** Whether this node has seen it renew its lease, in this connection. */
  boolean hasRenewed(Incarnation id) {
    Track track = tracks.get(id);
    return track != null && track.renewals > 0;
  }

  /** Returns the minimum age of the member's lease, which can span a reconnection of this node. */
  Duration leaseAge(Incarnation id) {
    return Comparators.max(sinceRenewal(id), versions.unchangedFor(id));
  }

  /** Since its last renewal was seen, or one could have been missed. */
  Duration sinceRenewal(Incarnation id) {
    return sinceRenewal(id, ticker.read());
  }

  /** The same at an earlier moment; negative if it has renewed since. */
  Duration sinceRenewal(Incarnation id, long nanos) {
    Track track = tracks.get(id);
    return track == null ? Duration.ZERO : Duration.ofNanos(nanos - track.seenNanos);
  }
}
