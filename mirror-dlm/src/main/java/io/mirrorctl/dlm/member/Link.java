package io.mirrorctl.dlm.member;

import io.mirrorctl.dlm.store.Change;
import io.mirrorctl.dlm.store.SessionEvent;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.WatchDepth;
import java.util.concurrent.CompletableFuture;

/**
 * A session and what it reports about the cluster: the view, the heartbeats of its members, and
 * which deaths are sure. Threading: the loop.
 */
final class Link {

  /** What the node hears, until the link is closed. */
  interface Events {
    void viewChanged(View view);

    void viewBroken(String why);

    /** Somebody is away, or a death is sure. */
    void peersChanged();

    /** After a reconnection, the view and the peers are being looked at again already. */
    void session(SessionEvent event);
  }

  private final Store store;
  private final OwnLoop loop;
  private final Events events;
  private final ViewEntry view;
  private final Peers peers;
  private final Fencing fencing;
  private final Deaths deaths;
  private boolean closed;
  private boolean suspended;

  Link(Store store, OwnLoop loop, MemberSettings settings, MemberPorts ports, Events events) {
    this.store = store;
    this.loop = loop;
    this.events = events;
    peers = new Peers(store, loop, ports.env().ticker(), this::peersChanged);
    fencing = new Fencing(store, loop, this::peersChanged, this::broken);
    deaths = new Deaths(store, peers, fencing, ports, loop, settings, this::peersChanged);
    view = new ViewEntry(store, loop, this::viewChanged, this::broken);
    store.onSession(this::session);
  }

  Store store() {
    return store;
  }

  ViewEntry view() {
    return view;
  }

  Peers peers() {
    return peers;
  }

  Fencing fencing() {
    return fencing;
  }

  Deaths deaths() {
    return deaths;
  }

  /** Whether the servers do not answer at the moment, as far as is known. */
  boolean isSuspended() {
    return suspended;
  }

  /** Complete when no change can be missed any more; the view is read then. */
  CompletableFuture<Void> open() {
    return store
        .watch(MembershipZnodes.CLUSTER, WatchDepth.SUBTREE, this::told)
        .thenAccept(_ -> {
          fencing.touched();
          view.touched();
        });
  }

  /**
   * Complete when all is known here that had happened when this was called, also what only other
   * nodes had heard of; or when the session is over.
   */
  CompletableFuture<Void> catchUp() {
    var done = new CompletableFuture<Void>();
    loop.when(view.catchUp(), _ -> awaitReads(done));
    return done;
  }

  /** What is read because of changes was asked for before this, and is answered before. */
  private void awaitReads(CompletableFuture<Void> done) {
    loop.when(
        store.read(MembershipZnodes.FENCING),
        (_, failure) -> {
          if (failure == null && !fencing.isKnown()) {
            awaitReads(done);
          } else {
            done.complete(null);
          }
        });
  }

  /** Stops reporting and ends the session. */
  void close() {
    if (!closed) {
      closed = true;
      deaths.close();
      view.close();
      store.close();
    }
  }

  private void told(Change change) {
    if (closed) {
      return;
    }
    if (change.path().equals(MembershipZnodes.VIEW)) {
      view.touched();
    } else if (change.path().equals(MembershipZnodes.FENCING)) {
      fencing.touched();
    } else {
      peers.told(change);
    }
  }

  private void viewChanged(View newer) {
    peers.follow(newer);
    if (!closed) {
      events.viewChanged(newer);
    }
  }

  private void broken(String why) {
    if (!closed) {
      events.viewBroken(why);
    }
  }

  private void peersChanged() {
    if (!closed) {
      events.peersChanged();
    }
  }

  private void session(SessionEvent event) {
    if (closed) {
      return;
    }
    suspended = event != SessionEvent.RECONNECTED;
    if (event == SessionEvent.RECONNECTED) {
      fencing.touched();
      peers.reconnected(view.view());
      view.touched();
    }
    events.session(event);
  }
}
