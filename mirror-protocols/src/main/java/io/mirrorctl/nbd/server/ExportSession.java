package io.mirrorctl.nbd.server;

import com.google.common.base.Ticker;
import io.mirrorctl.nbd.DiskClientIdentity;
import io.mirrorctl.nbd.SessionId;
import io.mirrorctl.nbd.SharedAttachLock;
import io.mirrorctl.net.PeerLiveness;
import java.lang.System.Logger.Level;
import java.util.Optional;

/**
 * A client's session, as its {@link Export} admits, observes and ends it.
 *
 * <p>Threading: thread-safe.
 */
interface ExportSession {
  /** Returns the identity that the client has reported, which may be incomplete. */
  DiskClientIdentity client();

  /** Returns the session ID, if the client has sent one. */
  Optional<SessionId> id();

  /** Returns the client's address in human-readable form. */
  String peer();

  /** Returns whether the handshake granted the client write access. */
  boolean mayWrite();

  PeerLiveness socket();

  Ticker ticker();

  /** Makes the session's writes depend on an admission, before it serves any request. */
  void share(SharedAttachLock.Admission admission);

  /** Makes the writes of a client that is no attachment depend on the given right. */
  void restrict(UnattachedWriter writer);

  /** Returns whether the client is no attachment, and has begun to write. */
  boolean isUnattachedWriter();

  /** Ends the admission of a shared attachment, once all threads have finished. */
  void endSharing();

  /** Returns whether this session accepts no further requests. */
  boolean isEnding();

  /** Returns whether a modifying request is in flight or about to be executed. */
  boolean hasWritesInFlight();

  /** Returns whether the client has reported that it will not reconnect. */
  boolean hasDetached();

  /** Rejects new requests. Requests that have already been received continue. */
  void drain();

  /** Ends the session immediately. No further request is started, and the socket is closed. */
  void abort(String reason, Level level);

  /** Waits until every request received so far has been answered. Returns false on timeout. */
  boolean awaitAnswered(long nanos) throws InterruptedException;

  /** Waits until the session's last thread has finished. */
  void awaitTermination() throws InterruptedException;

  /** Waits until the session's last thread has finished. Returns false on timeout. */
  boolean awaitTermination(long nanos) throws InterruptedException;

  /** Returns whether the client opened this session to replace the given session. */
  default boolean replaces(ExportSession other) {
    return client().isSameAs(other.client())
        && id().isPresent()
        && other.id().filter(earlier -> earlier.isEarlierThan(id().get())).isPresent();
  }
}
