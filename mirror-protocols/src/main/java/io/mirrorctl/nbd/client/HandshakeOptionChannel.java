package io.mirrorctl.nbd.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.common.base.Throwables;
import com.google.common.net.InetAddresses;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.nbd.ClientTlsPolicy;
import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.PoolProtocol;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.net.ProtocolViolation;
import io.mirrorctl.net.TlsContexts;
import java.io.EOFException;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.security.cert.CertPathBuilderException;
import java.security.cert.CertPathValidatorException;
import java.security.cert.CertificateException;
import java.security.cert.CertificateExpiredException;
import java.security.cert.CertificateNotYetValidException;
import java.util.Optional;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLEngine;
import javax.net.ssl.SSLException;

/**
 * The wire protocol of the client's handshake: the greeting, TLS, and options with their replies.
 * No input from the server can cause unbounded allocation or waiting.
 *
 * <p>Threading: confined to one thread.
 */
final class HandshakeOptionChannel {
  /**
   * The maximum length of a reply to any option that this client sends. Strings are limited to 4096
   * bytes.
   */
  private static final int MAX_REPLY_BYTES = 4096 + 64;

  private final ClientSocket socket;
  private Deadline deadline;
  private final int maxReplyBytes;
  private final ByteBuffer in;
  private boolean noZeroes;

  HandshakeOptionChannel(ClientSocket socket, Deadline deadline) {
    this(socket, deadline, MAX_REPLY_BYTES);
  }

  HandshakeOptionChannel(ClientSocket socket, Deadline deadline, int maxReplyBytes) {
    this.maxReplyBytes = maxReplyBytes;
    this.in = ByteBuffer.allocate(2 * maxReplyBytes).flip();
    this.socket = socket;
    this.deadline = deadline;
  }

  /** Reads the server's greeting and sends the client flags. */
  void greet() throws IOException {
    requireBytes(16, "greeting");
    long magic = in.getLong();
    long style = in.getLong();
    if (magic != NbdProtocolConstants.INIT_MAGIC) {
      throw new ProtocolViolation(
          "the greeting does not begin with NBDMAGIC; is this an NBD server?");
    }
    if (style == NbdProtocolConstants.OLDSTYLE_MAGIC) {
      throw unsupported("the server speaks the oldstyle protocol, which cannot name exports");
    }
    if (style != NbdProtocolConstants.OPTION_MAGIC) {
      throw new ProtocolViolation(
          "the greeting has an unknown negotiation style 0x%016x".formatted(style));
    }
    requireBytes(2, "greeting");
    int flags = in.getShort();
    if ((flags & NbdProtocolConstants.FLAG_FIXED_NEWSTYLE) == 0) {
      throw unsupported("the server speaks newstyle without \"fixed\", which is too old");
    }
    noZeroes = (flags & NbdProtocolConstants.FLAG_NO_ZEROES) != 0;
    int clientFlags =
        NbdProtocolConstants.FLAG_C_FIXED_NEWSTYLE
            | (noZeroes ? NbdProtocolConstants.FLAG_C_NO_ZEROES : 0);
    send(ByteBuffer.allocate(4).putInt(clientFlags));
  }

  /** Starts TLS if the URI or the client's {@link ClientTlsPolicy} calls for it. */
  void startTls(NbdClientTls tls, NbdUri uri) throws IOException {
    if (socket.needsTls(uri)) {
      Reply reply = tryTls(tls, uri);
      if (!reply.isAck()) {
        throw unsupported("the server does not support TLS" + reply.messageSuffix());
      }
    } else if (tls.policy().isPresent() && !socket.isUnixSocket()) {
      followPolicy(tls.policy().get(), uri);
    }
  }

  private void followPolicy(Path file, NbdUri uri) throws IOException {
    Optional<ClientTlsPolicy> found = ClientTlsPolicy.read(file);
    if (found.isEmpty()) {
      return;
    }
    ClientTlsPolicy policy = found.get();
    // The URL may use a name that is neither in the policy nor in the host's certificate.
    NbdUri server = policy.covers(uri.address()) ? uri : withConnectedAddress(uri);
    if (policy.covers(server.address())
        && !tryTls(policy.tls(), server).isAck()
        && policy.required()) {
      throw unsupported(
          "the server does not offer TLS, which %s requires; run mirrorctl setup --tls on its host"
              .formatted(file));
    }
  }

  private NbdUri withConnectedAddress(NbdUri uri) throws IOException {
    var peer = (InetSocketAddress) socket.channel().getRemoteAddress();
    var address = new Endpoint.Tcp(InetAddresses.toAddrString(peer.getAddress()), peer.getPort());
    return new NbdUri(false, address, uri.export(), Optional.empty());
  }

  /**
   * Requests TLS, and returns the server's reply. After an acknowledgement, all data is encrypted.
   * After an error, the negotiation can continue without TLS.
   */
  Reply tryTls(NbdClientTls tls, NbdUri uri) throws IOException {
    Reply reply = requestTls();
    if (!reply.isAck()) {
      return reply;
    }
    try {
      socket.startTls(engine(tls, uri), deadline);
    } catch (SSLException e) {
      throw new DeviceException(IoFailure.GONE, "cannot use the server: " + explain(e, tls), e)
          .selfExplanatory();
    }
    return reply;
  }

  /** Requests TLS. After an acknowledgement, the caller must start it on the socket. */
  Reply requestTls() throws IOException {
    Reply reply = request(NbdProtocolConstants.OPT_STARTTLS);
    if (reply.isAck() && in.hasRemaining()) {
      // Reject plaintext that follows STARTTLS, because a man in the middle could use it to forge
      // replies from the server.
      throw new ProtocolViolation("plain bytes follow the acknowledgement of STARTTLS");
    }
    return reply;
  }

  /** Waits until the next reply begins to arrive. */
  void awaitReply() throws IOException {
    requireBytes(1, "next reply");
  }

  /** Sets a new deadline. This method is for connections that remain in the handshake phase. */
  void setDeadline(Deadline next) {
    deadline = next;
  }

  /** Sends an option, and returns the server's first reply to it. */
  Reply request(int option, byte... data) throws IOException {
    sendOption(option, data);
    return readReply(option);
  }

  /**
   * Requests an export with the legacy EXPORT_NAME option, and returns the export's size and
   * transmission flags.
   */
  ByteBuffer exportName(String name) throws IOException {
    sendOption(NbdProtocolConstants.OPT_EXPORT_NAME, name.getBytes(UTF_8));
    try {
      requireBytes(10, "answer to EXPORT_NAME");
    } catch (EOFException e) {
      throw new DeviceException(
              IoFailure.GONE,
              "the server closed the connection when export \"%s\" was requested; the export may not exist"
                  .formatted(name),
              e)
          .selfExplanatory();
    }
    ByteBuffer sizeAndFlags = ByteBuffer.allocate(10).putLong(in.getLong()).putShort(in.getShort());
    if (!noZeroes) {
      requireBytes(NbdProtocolConstants.EXPORT_NAME_PADDING, "answer to EXPORT_NAME");
      in.position(in.position() + NbdProtocolConstants.EXPORT_NAME_PADDING);
    }
    return sizeAndFlags.flip();
  }

  /** Notifies the server that this client disconnects without selecting an export. */
  void abort() throws IOException {
    sendOption(NbdProtocolConstants.OPT_ABORT, new byte[0]);
  }

  /** Returns whether the server has sent data that has not been consumed yet. */
  boolean hasBufferedInput() {
    return in.hasRemaining();
  }

  void sendOption(int option, byte[] data) throws IOException {
    ByteBuffer out = ByteBuffer.allocate(NbdProtocolConstants.OPTION_HEADER_BYTES + data.length);
    send(
        out.putLong(NbdProtocolConstants.OPTION_MAGIC)
            .putInt(option)
            .putInt(data.length)
            .put(data));
  }

  private void send(ByteBuffer filled) throws IOException {
    ByteBuffer[] out = {filled.flip()};
    while (!socket.write(out)) {
      socket.awaitWritable(deadline, "negotiating");
    }
  }

  /**
   * Reads the next reply to an option.
   *
   * @throws DeviceException if the server requires TLS first
   */
  Reply readReply(int option) throws IOException {
    String description = "answer to " + describe(option);
    requireBytes(NbdProtocolConstants.OPTION_REPLY_HEADER_BYTES, description);
    long magic = in.getLong();
    int repliedOption = in.getInt();
    int type = in.getInt();
    int length = in.getInt();
    if (magic != NbdProtocolConstants.OPTION_REPLY_MAGIC || repliedOption != option) {
      throw new ProtocolViolation("the %s has an invalid header".formatted(description));
    }
    if (length < 0 || length > maxReplyBytes) {
      throw new ProtocolViolation(
          "a length of %s bytes is too large for the %s"
              .formatted(Integer.toUnsignedString(length), description));
    }
    requireBytes(length, description);
    byte[] data = new byte[length];
    in.get(data);
    if (type == NbdProtocolConstants.REP_ERR_TLS_REQD
        && option != NbdProtocolConstants.OPT_STARTTLS) {
      throw unsupported("the server requires TLS; write nbds:// instead of nbd://");
    }
    return new Reply(type, ByteBuffer.wrap(data));
  }

  /** Names an option for an operator, to whom its number means nothing. */
  private static String describe(int option) {
    return switch (option) {
      case NbdProtocolConstants.OPT_STARTTLS -> "the request for TLS";
      case NbdProtocolConstants.OPT_GO, NbdProtocolConstants.OPT_INFO ->
          "the request for an export";
      case NbdProtocolConstants.OPT_FENCE -> "a fencing request";
      case NbdProtocolConstants.OPT_FAILOVER -> "a failover request";
      case NbdProtocolConstants.OPT_REPLICATE -> "a replication request";
      case PoolProtocol.OPT_POOL -> "a pool request";
      default -> "a handshake request";
    };
  }

  private void requireBytes(int bytes, String what) throws IOException {
    while (in.remaining() < bytes) {
      if (in.position() > 0) {
        in.compact();
      } else {
        in.position(in.limit()).limit(in.capacity()); // A large reply is not copied for each part.
      }
      int n;
      try {
        n = socket.read(in);
      } finally {
        in.flip();
      }
      if (n < 0) {
        throw new EOFException("the server closed the connection before sending its " + what);
      }
      if (n == 0) {
        socket.awaitReadable(deadline, "waiting for the server's " + what);
      }
    }
  }

  static DeviceException unsupported(String reason) {
    return new DeviceException(IoFailure.NOT_SUPPORTED, reason);
  }

  /**
   * Returns text from a server in a form that is safe to display. A text of legal length stays
   * whole, because its end has the advice, and shows whether a refusal is permanent.
   */
  static String printable(String text) {
    String clean =
        text.codePoints()
            .limit(NbdProtocolConstants.MAX_STRING)
            .map(c -> Character.isISOControl(c) ? ' ' : c)
            .collect(StringBuilder::new, StringBuilder::appendCodePoint, StringBuilder::append)
            .toString();
    return "\"" + clean.strip() + "\"";
  }

  /** A reply to an option. */
  record Reply(int type, ByteBuffer data) {

    boolean isError() {
      return (type & NbdProtocolConstants.REP_FLAG_ERROR) != 0;
    }

    /** Returns true if the server acknowledged the option, or false if it replied with an error. */
    boolean isAck() throws ProtocolViolation {
      if (!isError()) {
        requireAck();
      }
      return !isError();
    }

    void requireAck() throws ProtocolViolation {
      if (type != NbdProtocolConstants.REP_ACK) {
        throw new ProtocolViolation("unexpected option reply %d".formatted(type));
      }
    }

    /**
     * Returns the exception for this error reply. It includes the server's explanation, unless the
     * message already says the same.
     */
    DeviceException toException(IoFailure kind, String message) {
      var refusal =
          new DeviceException(kind, message.contains(text()) ? message : message + messageSuffix());
      return data.hasRemaining() ? refusal.selfExplanatory() : refusal;
    }

    /**
     * Returns the message that the server sent with an error, formatted to be appended to another
     * message.
     */
    String messageSuffix() {
      return data.hasRemaining() ? "; it says " + printable(text()) : "";
    }

    private String text() {
      return UTF_8.decode(data.duplicate()).toString();
    }
  }

  /** Returns a human-readable explanation of a failed TLS handshake. */
  private static String explain(SSLException e, NbdClientTls tls) {
    Throwable cause = Throwables.getRootCause(e);
    String message = String.valueOf(e.getMessage());
    if (cause instanceof CertPathBuilderException || cause instanceof CertPathValidatorException) {
      return "its certificate is not trusted: none of the authorities in %s has signed it (%s)"
              .formatted(
                  tls.authorities().map(Path::toString).orElse("the Java runtime"),
                  cause.getMessage())
          + "; name the PEM file of its authority with --disk-tls-ca";
    }
    if (cause instanceof CertificateExpiredException
        || cause instanceof CertificateNotYetValidException) {
      return "its certificate is not valid today (%s); renew it, or check the system clocks"
          .formatted(cause.getMessage());
    }
    if (cause instanceof CertificateException
        && (message.contains("name matching") || message.contains("ubject alternative"))) {
      return "its certificate is for another name (%s); if this is the correct server, give that name in the URL as tls-hostname=NAME"
          .formatted(cause.getMessage());
    }
    if (message.contains("Received fatal alert")) {
      return "it aborted the TLS handshake (%s); see the server's log".formatted(message);
    }
    return "the TLS handshake failed: " + message;
  }

  /** Creates a client TLS engine for a connection to the given URI. */
  static SSLEngine engine(NbdClientTls tls, NbdUri uri) throws IOException {
    SSLContext context = TlsContexts.client(tls.certificate(), tls.key(), tls.authorities());
    Optional<String> uriHost =
        switch (uri.address()) {
          case Endpoint.Tcp(String host, int _) -> Optional.of(host);
          case Endpoint.Unix _ -> Optional.empty();
        };
    Optional<String> expected = uri.tlsHostname().or(() -> uriHost);
    SSLEngine engine =
        expected.isPresent()
            ? context.createSSLEngine(expected.get(), NbdProtocolConstants.PORT)
            : context.createSSLEngine();
    engine.setUseClientMode(true);
    var parameters = engine.getSSLParameters();
    parameters.setProtocols(new String[] {"TLSv1.3", "TLSv1.2"});
    if (tls.verifyHostname() && expected.isPresent()) {
      parameters.setEndpointIdentificationAlgorithm("HTTPS");
    }
    engine.setSSLParameters(parameters);
    return engine;
  }
}
