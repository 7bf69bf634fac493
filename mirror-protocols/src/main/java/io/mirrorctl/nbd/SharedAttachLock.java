package io.mirrorctl.nbd;

import io.mirrorctl.nbd.ExclusiveClientAttachLock.Client;
import java.io.IOException;
import java.time.Duration;
import java.util.List;

/**
 * The cluster-wide admission of the hosts that share an array; see docs/protocols/shared.md. It
 * excludes the clients of the array's {@link ExclusiveClientAttachLock}.
 *
 * <p>Threading: thread-safe.
 */
public interface SharedAttachLock {
  /**
   * What a host must know before it attaches an array as shared.
   *
   * @param defaultIoTimeout the {@link SharedAccess#ioTimeout} that suits the cluster
   */
  record Terms(Duration defaultIoTimeout) {}

  /** The result of a revocation. The ordinals are part of the wire format. */
  enum Revocation {
    /** The host can no longer write. Its attachment may also have ended earlier. */
    COMPLETE,
    /** The host is refused from now on, but one of its writes might still be in flight. */
    PENDING,
    /** No host of that name is known to have shared the array. */
    UNKNOWN_HOST,
    /** The host has an exclusive attachment, which cannot be revoked. */
    EXCLUSIVE
  }

  /** A client's connection to this node. */
  interface Connection {
    /** Closes the connection without blocking. Requests in flight continue. */
    void close(String reason);

    /** Closes the connection if the client's host does not respond. Blocks for some seconds. */
    void probe() throws InterruptedException;
  }

  /** The right of one connection to use the array. */
  interface Admission {
    /** Records that the client has sent a request. Does not block. */
    void onRequest();

    /** Returns whether the client is neither revoked nor expired. Does not block. */
    boolean isLive();

    /**
     * Ends the admission, once the connection has no more requests in flight.
     *
     * @param detached whether the client has detached the array and will not reconnect
     */
    void end(boolean detached);
  }

  /**
   * Signals that a client is not admitted. The refusal is permanent if the message contains {@link
   * ExclusiveClientAttachLock#PERMANENT_REFUSAL}.
   */
  final class RefusedException extends IOException {
    private static final long serialVersionUID = 1L;

    public RefusedException(String reason) {
      super(reason);
    }
  }

  /**
   * Returns the terms for a new attachment.
   *
   * @throws RefusedException if the array cannot be shared
   */
  Terms terms() throws IOException, InterruptedException;

  /**
   * Admits a connection, after the requests that its host has sent to other nodes have ended.
   *
   * @param reconnecting whether the client has been admitted before
   * @param timeout how long to wait for other nodes
   */
  Admission admit(
      Client client,
      SharedAccess access,
      boolean reconnecting,
      Connection connection,
      Duration timeout)
      throws IOException, InterruptedException;

  /** Revokes a host's attachment, and waits until its writes have ended or the timeout expires. */
  Revocation revoke(String host, Duration timeout) throws IOException, InterruptedException;

  /** Returns the sorted names of the sharing hosts, whether or not they are connected. */
  List<String> hosts() throws IOException;

  /**
   * Returns the sorted names of the hosts that are connected to this node, and starts to {@link
   * Connection#probe} them in the background.
   */
  List<String> probeConnectedHosts();

  /** Ends all background work, because this node no longer exports the array. */
  default void close() {}
}
