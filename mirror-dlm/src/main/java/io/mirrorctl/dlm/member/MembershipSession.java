package io.mirrorctl.dlm.member;

import io.mirrorctl.dlm.store.SessionEvent;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreChangeEvent;
import io.mirrorctl.dlm.store.WatchDepth;
import java.util.concurrent.CompletableFuture;

/**
 * A ZooKeeper session together with the cluster state that is observed through it: the view, the
 * heartbeats of the members, and the members that are declared dead.
 *
 * <p>Threading: confined to the event loop.
 */
final class MembershipSession {

  /** A listener that receives this session's events until the session is closed. */
  interface Listener {
    void onViewChanged(ClusterView view);

    void onRecordUnreadable(String why);

    /** Called when a member has become unreachable or can be declared dead. */
    void onPeersChanged();

    /**
     * Called when the state of the session changes. After a reconnection, the session starts to
     * reread the cluster view and the peers' state before it calls this method.
     */
    void onSessionEvent(SessionEvent event);
  }

  private final Store store;
  private final FailStopEventLoop loop;
  private final Listener listener;
  private final ClusterViewStore view;
  private final PeerLivenessTracker peers;
  private final FencingPolicy fencing;
  private final DeathDetector deathDetector;
  private boolean closed;
  private boolean suspended;

  MembershipSession(
      Store store,
      FailStopEventLoop loop,
      MemberSettings settings,
      MemberPorts ports,
      Listener listener) {
    this.store = store;
    this.loop = loop;
    this.listener = listener;
    peers = new PeerLivenessTracker(store, loop, ports.env().ticker(), this::onPeersChanged);
    fencing = new FencingPolicy(store, loop, this::onPeersChanged, this::onRecordUnreadable);
    deathDetector =
        new DeathDetector(store, peers, fencing, ports, loop, settings, this::onPeersChanged);
    view = new ClusterViewStore(store, loop, this::onViewChanged, this::onRecordUnreadable);
    store.onSession(this::onSessionEvent);
  }

  Store store() {
    return store;
  }

  ClusterViewStore viewStore() {
    return view;
  }

  PeerLivenessTracker peers() {
    return peers;
  }

  FencingPolicy fencing() {
    return fencing;
  }

  DeathDetector deathDetector() {
    return deathDetector;
  }

  /** Returns whether the ZooKeeper servers have stopped responding, as far as this node knows. */
  boolean isSuspended() {
    return suspended;
  }

  /**
   * Starts watching the cluster's entries. The returned future completes once the watch is
   * registered; from then on, no change can be missed. At that point, this method also starts to
   * read the membership view.
   */
  CompletableFuture<Void> open() {
    return store
        .watch(MembershipZnodes.CLUSTER, WatchDepth.SUBTREE, this::onChange)
        .thenAccept(_ -> {
          fencing.refresh();
          view.invalidate();
        });
  }

  /**
   * Returns a future that completes when this node has seen all changes made before this call. This
   * includes changes that other nodes have already observed but this node has not. The future also
   * completes when the session ends.
   */
  CompletableFuture<Void> catchUp() {
    var done = new CompletableFuture<Void>();
    loop.whenComplete(view.catchUp(), _ -> awaitReads(done));
    return done;
  }

  /**
   * Waits for any reads that were triggered by earlier change notifications. Because reads complete
   * in order, this method only has to send one more read and wait for it.
   */
  private void awaitReads(CompletableFuture<Void> done) {
    loop.whenComplete(
        store.read(MembershipZnodes.FENCING),
        (_, failure) -> {
          if (failure == null && !fencing.isKnown()) {
            awaitReads(done);
          } else {
            done.complete(null);
          }
        });
  }

  /** Stops reporting events and ends the session. */
  void close() {
    if (!closed) {
      closed = true;
      deathDetector.close();
      view.close();
      store.close();
    }
  }

  private void onChange(StoreChangeEvent change) {
    if (closed) {
      return;
    }
    if (change.path().equals(MembershipZnodes.VIEW)) {
      view.invalidate();
    } else if (change.path().equals(MembershipZnodes.FENCING)) {
      fencing.refresh();
    } else {
      peers.onChange(change);
    }
  }

  private void onViewChanged(ClusterView newer) {
    peers.trackMembers(newer);
    if (!closed) {
      listener.onViewChanged(newer);
    }
  }

  private void onRecordUnreadable(String why) {
    if (!closed) {
      listener.onRecordUnreadable(why);
    }
  }

  private void onPeersChanged() {
    if (!closed) {
      listener.onPeersChanged();
    }
  }

  private void onSessionEvent(SessionEvent event) {
    if (closed) {
      return;
    }
    suspended = event != SessionEvent.RECONNECTED;
    if (event == SessionEvent.RECONNECTED) {
      fencing.refresh();
      peers.onReconnected(view.view());
      view.invalidate();
    }
    listener.onSessionEvent(event);
  }
}
