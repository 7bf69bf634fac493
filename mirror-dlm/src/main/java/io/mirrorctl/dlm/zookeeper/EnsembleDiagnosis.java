package io.mirrorctl.dlm.zookeeper;

import static java.util.Objects.requireNonNull;
import static java.util.stream.Collectors.joining;

import com.google.common.base.Throwables;
import io.mirrorctl.dlm.store.StoreException;
import io.mirrorctl.dlm.store.StoreException.Kind;
import java.io.ByteArrayOutputStream;
import java.io.DataInputStream;
import java.io.EOFException;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.net.SocketTimeoutException;
import java.net.UnknownHostException;
import java.nio.charset.StandardCharsets;
import java.security.GeneralSecurityException;
import java.security.cert.CertPathBuilderException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.AtomicReference;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import javax.net.ssl.SSLException;
import javax.net.ssl.SSLParameters;
import javax.net.ssl.SSLSocket;
import org.apache.jute.BinaryOutputArchive;
import org.apache.zookeeper.KeeperException;
import org.apache.zookeeper.client.ZKClientConfig;
import org.apache.zookeeper.common.ClientX509Util;
import org.apache.zookeeper.common.SSLContextAndOptions;
import org.apache.zookeeper.common.X509Exception;
import org.apache.zookeeper.proto.ConnectRequest;

/**
 * A diagnostic that probes each ZooKeeper server directly to find out why no session can be
 * established.
 */
final class EnsembleDiagnosis {
  private static final int TIMEOUT_MILLIS = 2000;
  private static final int ALERT_WAIT_MILLIS = 500;
  private static final int MAX_RESPONSE_BYTES = 4096;
  private static final int MAX_METRICS_BYTES = 256 << 10;
  private static final Pattern VERSION = Pattern.compile("version: ([0-9.]+)");

  /**
   * Matches the TLS alerts about certificates. Servers send many different alerts for certificate
   * problems. Except for {@code unknown_ca}, every such alert has a name that contains the word
   * "certificate".
   */
  private static final Pattern CERTIFICATE_ALERT =
      Pattern.compile("fatal alert: (\\w*certificate\\w*|unknown_ca)");

  /** The oldest supported ZooKeeper version, which introduced persistent watches. */
  private static final String MIN_VERSION = "3.6";

  private static final String STATUS_COMMAND = "srvr";
  private static final String CONFIGURATION_COMMAND = "conf";
  private static final Finding RESPONDED = new Finding(ServerState.UP, "up");

  private static final int USUAL_SYNC_LIMIT = 5;
  private static final int MIN_SESSION_TICKS = 2;

  private final ZooKeeperOptions options;
  private final ZKClientConfig config;

  EnsembleDiagnosis(ZooKeeperOptions options, ZKClientConfig config) {
    this.options = options;
    this.config = config;
  }

  /** Returns the exception to report when the servers did not respond in time. */
  StoreException timeoutException() {
    String[] servers = options.connectString().split(",", -1);
    List<String> findings = new ArrayList<>();
    int up = 0;
    int tlsRejected = 0;
    for (String server : servers) {
      Finding finding = probe(server);
      findings.add(server + ": " + finding.text);
      switch (finding.state) {
        case UP, NO_QUORUM -> up++;
        case TLS_REJECTED -> tlsRejected++;
        case UNREACHABLE -> {}
      }
    }
    String summary =
        up == 0
            ? "cannot be reached" + (options.tls().isPresent() ? " over TLS" : "")
            : "has no quorum, or does not answer in time (%d of %d servers are up)"
                .formatted(up, servers.length);
    Kind kind =
        up > 0
            ? Kind.NO_QUORUM
            : 2 * tlsRejected > servers.length ? Kind.TLS_REFUSED : Kind.UNREACHABLE;
    return new StoreException(
        kind,
        "ZooKeeper %s %s after %d ms: %s"
            .formatted(
                options.connectString(),
                summary,
                options.connectTimeout().toMillis(),
                String.join("; ", findings)));
  }

  /** Returns the exception to report when a server is too old to support a request. */
  StoreException tooOldException() {
    String versions =
        Stream.of(options.connectString().split(",", -1))
            .map(server -> "%s: %s".formatted(server, probe(server).text))
            .collect(joining("; "));
    return new StoreException(
        Kind.TOO_OLD,
        "ZooKeeper is too old, %s or later is required: %s".formatted(MIN_VERSION, versions));
  }

  /**
   * Returns whether a ZooKeeper server is running at the address and this node can communicate with
   * it.
   */
  boolean isUp(String server) {
    return probe(server).responds();
  }

  /** Returns whether the server serves clients, and any fault that it reports. */
  ServerStatus status(String server) {
    Finding finding = probe(server);
    return new ServerStatus(finding.state == ServerState.UP, finding.fault);
  }

  /**
   * Returns how long the followers wait for a silent leader, or empty if the server does not
   * respond. Most servers do not reveal their configuration. The result is then an estimate, which
   * assumes ZooKeeper's usual ratios between the shortest session, the tick and {@code syncLimit}.
   */
  Optional<Duration> leaderTimeout(String server) {
    var millis = new AtomicLong();
    Finding _ =
        probe(
            server,
            socket -> {
              String settings = send(socket, CONFIGURATION_COMMAND);
              millis.set(setting(settings, "tickTime") * setting(settings, "syncLimit"));
              return RESPONDED;
            });
    if (millis.get() == 0) {
      Finding _ =
          probe(
              server,
              socket -> {
                millis.set(shortestSessionMillis(socket) * USUAL_SYNC_LIMIT / MIN_SESSION_TICKS);
                return RESPONDED;
              });
    }
    return Optional.of(Duration.ofMillis(millis.get())).filter(Duration::isPositive);
  }

  /** Returns the build that the server runs, or empty if the server does not serve clients. */
  Optional<ServerBuild> build(String server) {
    var response = new AtomicReference<Optional<ServerBuild>>(Optional.empty());
    Finding _ =
        probe(
            server,
            socket -> {
              response.set(ServerBuild.parse(send(socket, ServerBuild.COMMAND, MAX_METRICS_BYTES)));
              return RESPONDED;
            });
    return requireNonNull(response.get());
  }

  private static long setting(String settings, String key) {
    Matcher line = Pattern.compile("(?m)^" + key + "=(\\d{1,9})$").matcher(settings);
    return line.find() ? Long.parseLong(line.group(1)) : 0;
  }

  /** Requests a session of 1 ms, and returns the timeout that is granted. The session expires. */
  private static long shortestSessionMillis(Socket socket) throws IOException {
    var request = new ByteArrayOutputStream();
    // The constructor with arguments differs between the supported client versions.
    var connect = new ConnectRequest();
    connect.setTimeOut(1);
    connect.setPasswd(new byte[16]);
    connect.serialize(BinaryOutputArchive.getArchive(request), "connect");
    BinaryOutputArchive.getArchive(socket.getOutputStream())
        .writeBuffer(request.toByteArray(), "packet");
    var response = new DataInputStream(socket.getInputStream());
    response.skipNBytes(2 * Integer.BYTES); // The length and the protocol version
    return response.readInt();
  }

  private enum ServerState {
    /** The server responds, and does not report a lack of quorum. */
    UP,
    /** The server responds, but serves no clients. */
    NO_QUORUM,
    /** The server or this node rejects the TLS connection, and a retry will not help. */
    TLS_REJECTED,
    UNREACHABLE
  }

  /** The result of probing one server. */
  private record Finding(ServerState state, String text, Optional<StorageFault> fault) {
    Finding(ServerState state, String text) {
      this(state, text, Optional.empty());
    }

    boolean responds() {
      return state == ServerState.UP || state == ServerState.NO_QUORUM;
    }
  }

  /** An exchange with a server over an established connection. */
  private interface Query {
    Finding run(Socket socket) throws IOException;
  }

  private Finding probe(String server) {
    return probe(server, this::queryStatus);
  }

  private Finding probe(String server, Query query) {
    int colon = server.lastIndexOf(':');
    var address =
        new InetSocketAddress(
            server.substring(0, colon), Integer.parseInt(server.substring(colon + 1)));
    try (var socket = new Socket()) {
      if (address.isUnresolved()) {
        throw new UnknownHostException("unknown host");
      }
      socket.setSoTimeout(TIMEOUT_MILLIS);
      socket.connect(address, TIMEOUT_MILLIS);
      return options.tls().isPresent() ? probeOverTls(socket, address, query) : query.run(socket);
    } catch (SocketTimeoutException _) {
      return new Finding(ServerState.UNREACHABLE, "no answer" + tlsHint());
    } catch (IOException e) {
      return new Finding(ServerState.UNREACHABLE, rootCauseMessage(e));
    } catch (X509Exception e) {
      return new Finding(
          ServerState.UNREACHABLE, "TLS files cannot be used: " + rootCauseMessage(e));
    }
  }

  /**
   * Classifies a failed TLS handshake. A closed connection is ambiguous: either the server does not
   * use TLS, or it is shutting down.
   */
  private Finding diagnoseFailedHandshake(InetSocketAddress address, IOException failure) {
    if (classifyTlsFailure(failure) == ServerState.TLS_REJECTED) {
      return new Finding(ServerState.TLS_REJECTED, "TLS failed: " + reason(failure));
    }
    try (var socket = new Socket()) {
      socket.setSoTimeout(TIMEOUT_MILLIS);
      socket.connect(address, TIMEOUT_MILLIS);
      if (queryStatus(socket).responds()) {
        return new Finding(ServerState.TLS_REJECTED, "TLS failed: the server answers without TLS");
      }
    } catch (IOException _) {
      // The server has become unreachable in the meantime.
    }
    return new Finding(
        ServerState.UNREACHABLE,
        "TLS failed: the server closed the connection; its log may say why");
  }

  private String reason(IOException failure) {
    Throwable rootCause = Throwables.getRootCause(failure);
    String message = rootCauseMessage(failure);
    if (rootCause instanceof CertPathBuilderException) {
      return "no authority in %s has signed its certificate"
          .formatted(options.tls().orElseThrow().trustStore());
    }
    if (message.contains("alert: protocol_version")) {
      return "the server accepts neither TLS 1.3 nor TLS 1.2";
    }
    Matcher alert = CERTIFICATE_ALERT.matcher(message);
    return alert.find()
        ? "the server %s (%s)".formatted(certificateProblem(), alert.group(1))
        : message;
  }

  private String certificateProblem() {
    return options.tls().flatMap(ZooKeeperOptions.Tls::keyStore).isPresent()
        ? "refuses our certificate"
        : "requires a client certificate";
  }

  private Finding probeOverTls(Socket socket, InetSocketAddress address, Query query)
      throws IOException, X509Exception {
    try (var util = new ClientX509Util()) {
      // The context is created again below, because its accessor differs between client versions.
      SSLContextAndOptions tls = util.createSSLContextAndOptions(config);
      try (var sample = tls.createSSLSocket();
          var secure =
              (SSLSocket)
                  util.createSSLContext(config)
                      .getSocketFactory()
                      .createSocket(socket, address.getHostString(), address.getPort(), false)) {
        // Use the parameters that ZooKeeper's client offers.
        SSLParameters parameters = sample.getSSLParameters();
        parameters.setEndpointIdentificationAlgorithm("HTTPS");
        secure.setSSLParameters(parameters);
        try {
          secure.startHandshake();
        } catch (SocketTimeoutException e) {
          throw e;
        } catch (IOException e) {
          return diagnoseFailedHandshake(address, e);
        }
        return queryAfterHandshake(secure, query);
      }
    }
  }

  /**
   * Queries a server after the handshake. With TLS 1.3, the server verifies the client certificate
   * only after the client has completed the handshake.
   */
  private Finding queryAfterHandshake(SSLSocket socket, Query query) {
    try {
      awaitTlsAlert(socket);
      return query.run(socket);
    } catch (SocketTimeoutException _) {
      return new Finding(ServerState.UNREACHABLE, "no answer");
    } catch (IOException e) {
      String reason =
          classifyTlsFailure(e) == ServerState.TLS_REJECTED
              ? reason(e)
              : "perhaps the server %s (%s)".formatted(certificateProblem(), rootCauseMessage(e));
      return new Finding(classifyTlsFailure(e), "TLS failed: " + reason);
    }
  }

  /**
   * Waits briefly for a TLS alert from the server before sending anything. If this node sent data
   * first, the connection could break and the server's alert would be lost.
   */
  private static void awaitTlsAlert(SSLSocket socket) throws IOException {
    socket.setSoTimeout(ALERT_WAIT_MILLIS);
    try {
      if (socket.getInputStream().read() < 0) {
        throw new EOFException("connection closed after the handshake");
      }
    } catch (SocketTimeoutException _) {
      // The server is waiting for a request, as expected.
    }
    socket.setSoTimeout(TIMEOUT_MILLIS);
  }

  /**
   * Classifies a TLS failure. A handshake that was merely interrupted may succeed on the next
   * attempt.
   */
  private static ServerState classifyTlsFailure(IOException e) {
    Throwable rootCause = Throwables.getRootCause(e);
    return rootCause instanceof SSLException || rootCause instanceof GeneralSecurityException
        ? ServerState.TLS_REJECTED
        : ServerState.UNREACHABLE;
  }

  private static String send(Socket socket, String command) throws IOException {
    return send(socket, command, MAX_RESPONSE_BYTES);
  }

  private static String send(Socket socket, String command, int maxBytes) throws IOException {
    socket.getOutputStream().write(command.getBytes(StandardCharsets.US_ASCII));
    socket.getOutputStream().flush();
    return new String(socket.getInputStream().readNBytes(maxBytes), StandardCharsets.UTF_8);
  }

  private Finding queryStatus(Socket socket) throws IOException {
    String response = send(socket, STATUS_COMMAND);
    if (response.isEmpty()) {
      throw new EOFException("connection closed without an answer" + tlsHint());
    }
    for (StorageFault fault : StorageFault.values()) {
      if (response.contains(FaultReportingServer.FAULT_PREFIX + fault + "\n")) {
        return new Finding(
            ServerState.NO_QUORUM, "up, but " + fault.description(), Optional.of(fault));
      }
    }
    if (response.contains("not currently serving")) {
      return new Finding(ServerState.NO_QUORUM, "up, but not serving clients for lack of a quorum");
    }
    if (response.startsWith("Zookeeper version")) {
      return new Finding(ServerState.UP, "up and serving now" + version(response));
    }
    if (response.contains("not in the whitelist")) {
      return new Finding(ServerState.UP, "up, but does not report its state");
    }
    return new Finding(
        ServerState.UNREACHABLE, "does not answer like a ZooKeeper server" + tlsHint());
  }

  /**
   * Extracts the version from a response such as {@code Zookeeper version: 3.8.4-9316c2a..., built
   * on ...}.
   */
  private static String version(String response) {
    Matcher version = VERSION.matcher(response);
    return version.find() ? " (version %s)".formatted(version.group(1)) : "";
  }

  private String tlsHint() {
    return options.tls().isPresent()
        ? ""
        : " (does this port require TLS? If so, use --zookeeper-tls-ca)";
  }

  /** Returns the servers' reason for rejecting a request, including the znode if it is known. */
  static String describe(KeeperException refusal) {
    return "ZooKeeper says \"%s\""
        .formatted(refusal.getMessage().replace("KeeperErrorCode = ", ""));
  }

  /** Returns the message of the root cause. */
  static String rootCauseMessage(Throwable e) {
    Throwable rootCause = Throwables.getRootCause(e);
    return rootCause.getMessage() == null ? rootCause.toString() : rootCause.getMessage();
  }
}
