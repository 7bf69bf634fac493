package io.mirrorctl.dlm.zookeeper;

import io.mirrorctl.core.env.Api;
import io.mirrorctl.dlm.store.StorePath;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Optional;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/**
 * The location of a store in ZooKeeper and the settings for connecting to it. A node normally has
 * one connection, but needs a second one while it is rejoining the cluster. The servers' {@code
 * maxClientCnxns} setting must allow two connections per node.
 *
 * @param connectString the servers of one ensemble, as a comma-separated list of {@code host:port}
 * @param root the path of the znode below which all data is stored; it is created if it is missing
 * @param sessionTimeout the requested session timeout; the servers limit it to between 2 and 20
 *     times their tick time
 * @param connectTimeout how long to keep trying to connect
 * @param user a file with one line, {@code name:password}, for ZooKeeper's digest scheme. The user
 *     in this file owns all znodes. Without a user file, the znodes are open to any client that can
 *     reach the servers. Servers that are configured with {@code enforce.auth.enabled=true} and
 *     {@code enforce.auth.schemes=digest} reject unauthenticated clients.
 * @param tls the TLS settings, for servers that are reached through their secure port
 * @param sasl whether to log in with SASL, as specified in the section "Client" of the JVM's JAAS
 *     configuration; the SASL user owns all znodes
 */
@Api
public record ZooKeeperOptions(
    String connectString,
    String root,
    Duration sessionTimeout,
    Duration connectTimeout,
    Optional<Path> user,
    Optional<Tls> tls,
    boolean sasl) {

  /**
   * The files that contain the TLS key material. The format is PEM, JKS or PKCS12. A PEM file is
   * recognized by its content. If the content is not recognized as PEM, the file extension
   * determines the format ({@code .pem}, {@code .jks}, {@code .p12}). The host names of the servers
   * are verified against their certificates.
   *
   * <p>TLS uses Netty, which causes the JVM to warn about {@code sun.misc.Unsafe} unless the JVM is
   * started with {@code -Dio.netty.noUnsafe=true}.
   *
   * @param trustStore the certificates of the trusted certificate authorities
   * @param trustStorePassword a file that contains the password of the trust store
   * @param keyStore this node's key and certificate, if the servers require a client certificate
   * @param keyStorePassword a file that contains the password of the key store
   */
  public record Tls(
      Path trustStore,
      Optional<Path> trustStorePassword,
      Optional<Path> keyStore,
      Optional<Path> keyStorePassword) {}

  private static final Pattern SERVERS = Pattern.compile("[^\\s,/]+:\\d+(,[^\\s,/]+:\\d+)*");
  private static final long MIN_TIMEOUT_MILLIS = 100;
  private static final Duration DEFAULT_SESSION_TIMEOUT = Duration.ofSeconds(9);
  private static final Duration DEFAULT_CONNECT_TIMEOUT = Duration.ofSeconds(15);

  /** Validates the options. */
  public ZooKeeperOptions {
    if (!SERVERS.matcher(connectString).matches()) {
      throw new IllegalArgumentException(
          "servers \"%s\": expected a comma-separated list of host:port, without a path"
              .formatted(connectString));
    }
    StorePath.checkEntry(root);
    if (root.equals("/zookeeper") || root.startsWith("/zookeeper/")) {
      throw new IllegalArgumentException(
          "root path %s is reserved for internal use by ZooKeeper".formatted(root));
    }
    checkTimeout("session timeout", sessionTimeout);
    checkTimeout("connect timeout", connectTimeout);
  }

  /** Creates options without SASL. */
  public ZooKeeperOptions(
      String connectString,
      String root,
      Duration sessionTimeout,
      Duration connectTimeout,
      Optional<Path> user,
      Optional<Tls> tls) {
    this(connectString, root, sessionTimeout, connectTimeout, user, tls, false);
  }

  private static void checkTimeout(String name, Duration time) {
    if (time.toMillis() < MIN_TIMEOUT_MILLIS || time.toMillis() > Integer.MAX_VALUE) {
      throw new IllegalArgumentException(
          "the %s of %d ms is out of range; it must be %d to %d"
              .formatted(name, time.toMillis(), MIN_TIMEOUT_MILLIS, Integer.MAX_VALUE));
    }
  }

  /**
   * Returns options with a session timeout of 9 s, a connect timeout of 15 s, no user and no TLS.
   */
  public static ZooKeeperOptions of(String connectString, String root) {
    return new ZooKeeperOptions(
        connectString,
        root,
        DEFAULT_SESSION_TIMEOUT,
        DEFAULT_CONNECT_TIMEOUT,
        Optional.empty(),
        Optional.empty());
  }

  /** Returns a copy with the given session timeout. */
  public ZooKeeperOptions withSessionTimeout(Duration timeout) {
    return new ZooKeeperOptions(connectString, root, timeout, connectTimeout, user, tls, sasl);
  }

  /** Returns a copy with the given connect timeout. */
  public ZooKeeperOptions withConnectTimeout(Duration timeout) {
    return new ZooKeeperOptions(connectString, root, sessionTimeout, timeout, user, tls, sasl);
  }

  /** Returns a copy that authenticates as the user in the given file. */
  public ZooKeeperOptions withUser(Path file) {
    return new ZooKeeperOptions(
        connectString, root, sessionTimeout, connectTimeout, Optional.of(file), tls, sasl);
  }

  /** Returns a copy that uses TLS. */
  public ZooKeeperOptions withTls(Tls material) {
    return new ZooKeeperOptions(
        connectString, root, sessionTimeout, connectTimeout, user, Optional.of(material), sasl);
  }

  /** Returns a copy that logs in with SASL. */
  public ZooKeeperOptions withSasl() {
    return new ZooKeeperOptions(
        connectString, root, sessionTimeout, connectTimeout, user, tls, true);
  }

  /** Returns whether these options have a user, a SASL login or a client certificate. */
  public boolean hasCredentials() {
    return user.isPresent() || sasl || tls.flatMap(Tls::keyStore).isPresent();
  }

  /** Returns whether all servers are named by a loopback address or as {@code localhost}. */
  public boolean isLoopback() {
    return Stream.of(connectString.split(","))
        .map(server -> server.substring(0, server.lastIndexOf(':')))
        .allMatch(EnsembleConfiguration::isLoopback);
  }

  /** Returns a copy that reaches the same ensemble through the given servers. */
  ZooKeeperOptions withServers(String servers) {
    return new ZooKeeperOptions(servers, root, sessionTimeout, connectTimeout, user, tls, sasl);
  }
}
