package io.mirrorctl.nbd.client;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.nbd.NodeIdentity;
import java.time.Duration;
import java.util.Optional;

/**
 * The connection settings of an {@link NbdDevice}.
 *
 * @param tls the certificates for {@code nbds} URIs; ignored for other URIs
 * @param connectTimeout the time limit for one connection attempt, including name resolution,
 *     connecting, TLS and negotiation
 * @param requestTimeout the time limit for the reply to a request, which begins when all earlier
 *     requests have been answered. If a server exceeds this limit, the client treats the connection
 *     as lost, because the server's further behavior is unpredictable
 * @param retryLimit how long requests wait for a lost connection to be re-established. Requests
 *     fail when the limit expires, or immediately if the limit is zero. If the client detects an
 *     unresponsive host before the request timeout expires, it adds the rest of that timeout to the
 *     limit
 * @param readOnly whether the client rejects writes, so that a read-only export is sufficient
 * @param connections the maximum number of connections. The client uses several connections only if
 *     the server advertises CAN_MULTI_CONN, which means that a flush on one connection covers all
 *     connections
 * @param node this client's identity as a cluster node, if the client shares the device with other
 *     nodes. Other nodes may also have written to a shared device. A node therefore reports every
 *     broken connection as a possible loss of writes, unless the server is known to have lost no
 *     data
 * @param user the human-readable name of a client that is not a cluster node. A disk server that
 *     receives the name prevents other clients from writing. If the name is empty, the client is
 *     anonymous, like any ordinary NBD client
 */
public record NbdClientConfig(
    NbdClientTls tls,
    Duration connectTimeout,
    Duration requestTimeout,
    Duration retryLimit,
    boolean readOnly,
    int connections,
    Optional<NodeIdentity> node,
    String user) {

  private static final Duration MAX_TIMEOUT = Duration.ofDays(1);

  /**
   * The default settings: read-write access, one connection, a connect timeout of 10 s, a request
   * timeout of 30 s, and a retry limit of 30 s.
   */
  public static final NbdClientConfig DEFAULT =
      new NbdClientConfig(
          NbdClientTls.DEFAULT,
          Duration.ofSeconds(10),
          Duration.ofSeconds(30),
          Duration.ofSeconds(30),
          false,
          1,
          Optional.empty(),
          "");

  public NbdClientConfig {
    checkPositive("connect timeout", connectTimeout);
    checkPositive("request timeout", requestTimeout);
    checkArgument(
        !retryLimit.isNegative() && retryLimit.compareTo(MAX_TIMEOUT) <= 0,
        "retry limit %s is not between 0 and %s",
        retryLimit,
        MAX_TIMEOUT);
    checkArgument(
        connections >= 1 && connections <= 16,
        "the number of connections (%s) is not in the range 1 to 16",
        connections);
  }

  private static void checkPositive(String what, Duration time) {
    checkArgument(
        time.toMillis() > 0 && time.compareTo(MAX_TIMEOUT) <= 0,
        "%s %s is not between 1 ms and %s",
        what,
        time,
        MAX_TIMEOUT);
  }

  public NbdClientConfig withTls(NbdClientTls newTls) {
    return new NbdClientConfig(
        newTls, connectTimeout, requestTimeout, retryLimit, readOnly, connections, node, user);
  }

  public NbdClientConfig withTimeouts(Duration newConnectTimeout, Duration newRequestTimeout) {
    return new NbdClientConfig(
        tls, newConnectTimeout, newRequestTimeout, retryLimit, readOnly, connections, node, user);
  }

  public NbdClientConfig withRetryLimit(Duration newRetryLimit) {
    return new NbdClientConfig(
        tls, connectTimeout, requestTimeout, newRetryLimit, readOnly, connections, node, user);
  }

  public NbdClientConfig withReadOnly(boolean newReadOnly) {
    return new NbdClientConfig(
        tls, connectTimeout, requestTimeout, retryLimit, newReadOnly, connections, node, user);
  }

  public NbdClientConfig withConnections(int newConnections) {
    return new NbdClientConfig(
        tls, connectTimeout, requestTimeout, retryLimit, readOnly, newConnections, node, user);
  }

  /** Returns a copy for a cluster node that shares the device with other nodes. */
  public NbdClientConfig withNode(NodeIdentity newNode) {
    return new NbdClientConfig(
        tls,
        connectTimeout,
        requestTimeout,
        retryLimit,
        readOnly,
        connections,
        Optional.of(newNode),
        user);
  }

  /**
   * Returns a copy of these settings for a client that identifies itself by name. A named client
   * that writes has exclusive access to the disk.
   */
  public NbdClientConfig withUser(String newUser) {
    return new NbdClientConfig(
        tls, connectTimeout, requestTimeout, retryLimit, readOnly, connections, node, newUser);
  }
}
