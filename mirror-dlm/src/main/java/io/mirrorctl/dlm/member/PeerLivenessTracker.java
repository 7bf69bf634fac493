package io.mirrorctl.dlm.member;

import com.google.common.base.Ticker;
import com.google.common.collect.Comparators;
import io.mirrorctl.dlm.member.MembershipRecordFormat.UnreadableRecordException;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreChangeEvent;
import io.mirrorctl.dlm.store.StoreEntry;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/**
 * A tracker of the members' liveness as seen by this node. It records when each member last renewed
 * its lease. It also records which members can no longer renew, because they have lost their
 * session or were ejected.
 *
 * <p>The tracker never overestimates the age of a lease, because a renewal is observed only after
 * the member has sent it. While this node is connected to ZooKeeper, it observes every renewal. It
 * can miss only renewals that were sent before it connected or reconnected. Once {@link
 * #sinceRenewal} reaches the lease duration, the member's lease has therefore expired according to
 * any accurate clock.
 *
 * <p>A member's lease can still be valid after its ZooKeeper session has ended. When a member
 * renews its lease through a ZooKeeper follower, the leader resets the member's session timer late
 * or not at all. The ZooKeeper leader may therefore end a session whose lease is still valid.
 *
 * <p>Threading: confined to the event loop.
 */
final class PeerLivenessTracker {
  /**
   * A member has missed renewals once it has been silent for its session timeout divided by this
   * number. An outage of that length can end the session of another member.
   */
  private static final int SILENCE_DIVISOR = 3;

  private static final class PeerState {
    private long lastRenewalNanos;

    /**
     * The longest interval between lease renewals that counts as normal. The interval is unlimited
     * for a member that has announced its own departure.
     */
    private long maxSilenceNanos = Long.MAX_VALUE;

    /** The end of the member's latest completed period of missed renewals. */
    private Optional<Long> lateRenewalNanos = Optional.empty();

    private Optional<Long> unableToRenewNanos = Optional.empty();
    private int renewals;
    private boolean readRequested;
    private boolean sessionEnded;
    private Optional<String> ejectionReason = Optional.empty();
    private Optional<NodeMembershipRecord> record = Optional.empty();

    /**
     * Returns the last time at which the member was missing renewals. That period ends when the
     * member renews its lease or becomes unable to.
     */
    Optional<Long> lastMissedNanos(long now) {
      return now - lastRenewalNanos > maxSilenceNanos
          ? Optional.of(unableToRenewNanos.orElse(now))
          : lateRenewalNanos;
    }
  }

  private final Store store;
  private final FailStopEventLoop loop;
  private final Ticker ticker;
  private final Runnable onPeersChanged;
  private final LeaseVersionTracker versions;
  private final Map<Incarnation, PeerState> peers = new HashMap<>();

  /**
   * The last time at which a member that is no longer tracked was missing renewals. A node can
   * rejoin after an outage before the session of another affected node has ended.
   */
  private Optional<Long> formerMemberMissedNanos = Optional.empty();

  /**
   * Creates a tracker that knows no members yet.
   *
   * @param onPeersChanged called when a node is found to be alive or unable to renew its lease, or
   *     when its record has been read
   */
  PeerLivenessTracker(Store store, FailStopEventLoop loop, Ticker ticker, Runnable onPeersChanged) {
    this.store = store;
    this.loop = loop;
    this.ticker = ticker;
    this.onPeersChanged = onPeersChanged;
    this.versions = new LeaseVersionTracker(store, loop, ticker, onPeersChanged);
  }

  /** Starts tracking the members of the given view. */
  void trackMembers(ClusterView view) {
    long now = ticker.read();
    for (Incarnation id : Set.copyOf(peers.keySet())) {
      PeerState peer = stateOf(id);
      peer.lateRenewalNanos = peer.lastMissedNanos(now);
      peer.maxSilenceNanos = Long.MAX_VALUE;
      if (peer.sessionEnded && view.member(id).isEmpty()) {
        peers.remove(id);
        if (peer.lateRenewalNanos.filter(this::isAfterFormerMembersMissed).isPresent()) {
          formerMemberMissedNanos = peer.lateRenewalNanos;
        }
      }
    }
    for (MembershipViewEntry member : view.members()) {
      if (member.isParticipating()) {
        stateOf(member.id()).maxSilenceNanos =
            Duration.ofMillis(member.timeoutMillis()).dividedBy(SILENCE_DIVISOR).toNanos();
      }
    }
    for (Incarnation id : view.active()) {
      if (!stateOf(id).readRequested) {
        readMemberEntry(id);
      }
    }
    versions.retain(peers.keySet());
  }

  private boolean isAfterFormerMembersMissed(long nanos) {
    return formerMemberMissedNanos.map(missed -> nanos - missed > 0).orElse(true);
  }

  /**
   * Discards all observations after a reconnection, because this node missed every change that
   * happened during the disconnection.
   */
  void onReconnected(ClusterView view) {
    peers.clear();
    versions.onReconnected();
    trackMembers(view);
  }

  void onChange(StoreChangeEvent change) {
    MembershipZnodes.parseIncarnation(MembershipZnodes.LEASES, change.path())
        .ifPresent(id -> onLeaseChange(id, change.kind()));
    MembershipZnodes.parseIncarnation(MembershipZnodes.NODES, change.path())
        .ifPresent(id -> onNodeChange(id, change.kind()));
  }

  private void onLeaseChange(Incarnation id, StoreChangeEvent.Kind kind) {
    PeerState peer = stateOf(id);
    switch (kind) {
      case CREATED -> peer.lastRenewalNanos = ticker.read();
      case CHANGED -> {
        long now = ticker.read();
        if (now - peer.lastRenewalNanos > peer.maxSilenceNanos) {
          peer.lateRenewalNanos = Optional.of(now);
        }
        peer.lastRenewalNanos = now;
        versions.onRenewed(id);
        if (peer.renewals++ == 0) {
          onPeersChanged.run();
        }
      }
      case DELETED -> markSessionEnded(peer);
    }
  }

  private void onNodeChange(Incarnation id, StoreChangeEvent.Kind kind) {
    switch (kind) {
      case CREATED, CHANGED -> readMemberEntry(id);
      case DELETED -> markSessionEnded(stateOf(id));
    }
  }

  private PeerState stateOf(Incarnation id) {
    return peers.computeIfAbsent(
        id,
        _ -> {
          PeerState peer = new PeerState();
          peer.lastRenewalNanos = ticker.read();
          return peer;
        });
  }

  private void markSessionEnded(PeerState peer) {
    if (!peer.sessionEnded) {
      peer.sessionEnded = true;
      markUnableToRenew(peer);
      onPeersChanged.run();
    }
  }

  private void markUnableToRenew(PeerState peer) {
    peer.unableToRenewNanos = peer.unableToRenewNanos.or(() -> Optional.of(ticker.read()));
  }

  private void readMemberEntry(Incarnation id) {
    if (!stateOf(id).readRequested) {
      versions.read(id);
    }
    stateOf(id).readRequested = true;
    loop.whenComplete(
        store.read(MembershipZnodes.node(id)),
        (entry, failure) -> {
          if (failure == null) {
            onMemberEntryRead(id, entry);
          }
        });
  }

  private void onMemberEntryRead(Incarnation id, Optional<StoreEntry> entry) {
    PeerState peer = stateOf(id);
    if (entry.isEmpty()) {
      markSessionEnded(peer);
      return;
    }
    boolean first = peer.record.isEmpty();
    peer.record = record(MembershipZnodes.node(id), entry.get());
    Optional<String> ejectionReason = ejectionReason(MembershipZnodes.node(id), entry.get());
    if (ejectionReason.isPresent() && peer.ejectionReason.isEmpty()) {
      peer.ejectionReason = ejectionReason;
      markUnableToRenew(peer);
      onPeersChanged.run();
    } else if (first && peer.record.isPresent()) {
      onPeersChanged.run();
    }
  }

  static Optional<NodeMembershipRecord> record(String path, StoreEntry entry) {
    try {
      return Optional.of(NodeMembershipRecord.decode(path, entry.data()));
    } catch (UnreadableRecordException _) {
      return Optional.empty();
    }
  }

  /**
   * Returns the ejection reason that is recorded in a node's membership entry, or empty if the node
   * was not ejected. If the entry has been modified and cannot be decoded, the node counts as
   * ejected.
   */
  static Optional<String> ejectionReason(String path, StoreEntry entry) {
    if (entry.version() == 0) {
      return Optional.empty();
    }
    try {
      return Optional.of(
          NodeMembershipRecord.decode(path, entry.data())
              .ejectionReason()
              .orElse("its entry was changed"));
    } catch (UnreadableRecordException e) {
      return Optional.of(e.getMessage());
    }
  }

  /** Returns whether the member can no longer renew its lease. */
  boolean isUnableToRenew(Incarnation id) {
    PeerState peer = peers.get(id);
    return peer != null && (peer.sessionEnded || peer.ejectionReason.isPresent());
  }

  /**
   * Returns the time since this node noticed that the given member can no longer renew its lease.
   * The measurement restarts when this node reconnects to ZooKeeper.
   */
  Duration sinceUnableToRenew(Incarnation id) {
    return Optional.ofNullable(peers.get(id))
        .flatMap(peer -> peer.unableToRenewNanos)
        .map(since -> Duration.ofNanos(ticker.read() - since))
        .orElse(Duration.ZERO);
  }

  /**
   * Returns whether the given member might have died in an outage that also affected other nodes.
   * An outage is assumed if any other node has also missed lease renewals since the given member's
   * last renewal, even if that node has left the view since. This node's own missed renewals count
   * too. An outage is also assumed if this node has seen no renewal from the member since this node
   * joined or reconnected.
   */
  boolean isOutage(Incarnation id) {
    PeerState dead = peers.get(id);
    if (dead == null || dead.renewals == 0) {
      return true;
    }
    long now = ticker.read();
    Stream<Long> others =
        peers.values().stream()
            .filter(other -> other != dead)
            .flatMap(other -> other.lastMissedNanos(now).stream());
    return Stream.concat(others, formerMemberMissedNanos.stream())
        .anyMatch(missed -> missed - dead.lastRenewalNanos >= 0);
  }

  /** Returns the members that can still renew their leases, as far as this node knows. */
  Set<Incarnation> liveMembers() {
    return peers.keySet().stream()
        .filter(id -> !isUnableToRenew(id))
        .collect(Collectors.toUnmodifiableSet());
  }

  /** Returns whether the member's session has ended. */
  boolean hasSessionEnded(Incarnation id) {
    PeerState peer = peers.get(id);
    return peer != null && peer.sessionEnded;
  }

  Optional<String> ejectionReason(Incarnation id) {
    return Optional.ofNullable(peers.get(id)).flatMap(peer -> peer.ejectionReason);
  }

  /**
   * Returns the record that the member published about itself, or empty if the record has not been
   * read yet.
   */
  Optional<NodeMembershipRecord> record(Incarnation id) {
    return Optional.ofNullable(peers.get(id)).flatMap(peer -> peer.record);
  }

  /**
   * Returns whether this node has seen the member renew its lease during the current connection.
   */
  boolean hasRenewed(Incarnation id) {
    PeerState peer = peers.get(id);
    return peer != null && peer.renewals > 0;
  }

  /**
   * Returns a lower bound for the time since the member last renewed its lease. Unlike {@link
   * #sinceRenewal}, the result can include time before this node reconnected.
   */
  Duration leaseAge(Incarnation id) {
    return Comparators.max(sinceRenewal(id), versions.unchangedFor(id));
  }

  /**
   * Returns the time since this node last saw the member renew its lease. If a renewal might have
   * been missed, it is assumed to have happened as late as possible.
   */
  Duration sinceRenewal(Incarnation id) {
    return sinceRenewal(id, ticker.read());
  }

  /**
   * Returns the value that {@link #sinceRenewal(Incarnation)} had at an earlier time. The result is
   * negative if the member has renewed its lease after the given time.
   */
  Duration sinceRenewal(Incarnation id, long nanos) {
    PeerState peer = peers.get(id);
    return peer == null ? Duration.ZERO : Duration.ofNanos(nanos - peer.lastRenewalNanos);
  }
}
