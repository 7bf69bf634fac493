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
 * @param connectTimeout the time limit for one attempt, including name resolution, connecting, TLS
 *     and negotiation
 * @param requestTimeout the time limit from sending a request to the end of its reply; a server
 *     that takes longer is treated as lost, because its further behavior is unknown
 * @param retryLimit how long requests wait for a new connection after a connection is lost, before
 *     they fail; zero makes them fail immediately. If an unresponsive host is detected early, the
 *     remainder of the request timeout is added
 * @param readOnly whether the client rejects writes, so that a read-only export is sufficient
 * @param connections the maximum number of connections; more than one is used only if the server
 *     advertises that a flush on one connection covers all of them (CAN_MULTI_CONN)
 * @param node this client's identity as a cluster node, if it shares the device with other nodes.
 *     Because other nodes may have written too, every broken connection is then reported as a
 *     possible loss of writes, unless the server is known to have lost nothing
 * @param user the human-readable name that a client other than a node sends to disk servers, which
 *     then keep other clients from writing; if empty, the client does not identify itself, like any
 *     ordinary NBD client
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
        "%s connections is not in the range 1 to 16",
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
  public NbdClientConfig sharedBy(NodeIdentity newNode) {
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
   * Returns a copy for a client that identifies itself by name, and that has exclusive access to
   * the disk if it writes.
   */
  public NbdClientConfig as(String newUser) {
    return new NbdClientConfig(
        tls, connectTimeout, requestTimeout, retryLimit, readOnly, connections, node, newUser);
  }
}
