package io.mirrorctl.nbd;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.mirrorctl.net.Endpoint;
import java.io.ByteArrayOutputStream;
import java.net.URI;
import java.net.URISyntaxException;
import java.nio.ByteBuffer;
import java.nio.charset.CharacterCodingException;
import java.nio.file.InvalidPathException;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import java.util.Set;

/**
 * The URI of an NBD export: {@code nbd://host:port/export} or {@code
 * nbd+unix:///export?socket=PATH}, or either form with {@code nbds} for TLS.
 *
 * <p>Source: doc/uri.md of the NBD reference implementation. The NBD URI specification allows the
 * {@code nbd} scheme to use TLS if the server agrees. This implementation never uses TLS with the
 * {@code nbd} scheme, so the scheme alone determines whether the connection is encrypted. Unknown
 * parameters are rejected unless they begin with {@code x-}.
 *
 * @param tls whether the connection must be encrypted
 * @param address the address at which the server listens
 * @param export the export's name, which may be empty
 * @param tlsHostname the name that the server's certificate must contain, if it differs from the
 *     host
 * @param multiConn whether the user asserts ({@code x-multi-conn=1}) that all connections see the
 *     same data, although the server does not advertise this
 * @param localSocket a private Unix socket ({@code x-local-socket=PATH}) at which the same server
 *     may also listen. If it does, the client connects there instead, without TLS. The address
 *     still identifies the server. Earlier releases ignore this parameter
 */
public record NbdUri(
    boolean tls,
    Endpoint address,
    String export,
    Optional<String> tlsHostname,
    boolean multiConn,
    Optional<Path> localSocket) {

  private static final String MULTI_CONN = "x-multi-conn";
  private static final String LOCAL_SOCKET = "x-local-socket";

  private static final Set<String> SCHEMES = Set.of("nbd", "nbds", "nbd+unix", "nbds+unix");

  /**
   * Creates a URI without the {@code x-multi-conn} parameter. That parameter declares that all
   * connections see the same data.
   */
  public NbdUri(boolean tls, Endpoint address, String export, Optional<String> tlsHostname) {
    this(tls, address, export, tlsHostname, false, Optional.empty());
  }

  /**
   * Returns a copy of this URI with the {@code x-multi-conn} parameter, which declares that all
   * connections see the same data.
   */
  public NbdUri withMultiConn() {
    return new NbdUri(tls, address, export, tlsHostname, true, localSocket);
  }

  /** Returns a copy of this URI with the given {@link #localSocket}. */
  public NbdUri withLocalSocket(Path socket) {
    return new NbdUri(tls, address, export, tlsHostname, multiConn, Optional.of(socket));
  }

  /** Returns a copy of this URI without a {@link #localSocket}, as users know it. */
  public NbdUri withoutLocalSocket() {
    return new NbdUri(tls, address, export, tlsHostname, multiConn, Optional.empty());
  }

  /** Returns a copy of this URI that does or does not require TLS. */
  public NbdUri withTls(boolean required) {
    return new NbdUri(
        required, address, export, tlsHostname.filter(_ -> required), multiConn, localSocket);
  }

  /** Returns whether the text begins with an NBD scheme, and therefore is not a file name. */
  public static boolean hasNbdScheme(String text) {
    int colon = text.indexOf("://");
    return colon > 0 && SCHEMES.contains(text.substring(0, colon).toLowerCase(Locale.ROOT));
  }

  /**
   * Parses a URI.
   *
   * @throws IllegalArgumentException if the text is invalid; the message quotes the text and names
   *     the problem
   */
  public static NbdUri parse(String text) {
    return new Parser(text).uri();
  }

  /** Returns the URI in a form that {@link #parse} accepts. */
  @Override
  public String toString() {
    var text = new StringBuilder(tls ? "nbds" : "nbd");
    char separator = '?';
    switch (address) {
      case Endpoint.Tcp(String host, int port) -> {
        text.append("://");
        text.append(host.contains(":") ? "[" + encode(host, ":") + "]" : encode(host, ""));
        if (port != NbdProtocolConstants.PORT) {
          text.append(':').append(port);
        }
        text.append('/').append(encode(export, "/:@"));
      }
      case Endpoint.Unix(Path socket) -> {
        text.append("+unix:///").append(encode(export, "/:@"));
        text.append("?socket=").append(encode(socket.toString(), "/:@"));
        separator = '&';
      }
    }
    if (tlsHostname.isPresent()) {
      text.append(separator).append("tls-hostname=").append(encode(tlsHostname.get(), ":"));
      separator = '&';
    }
    if (multiConn) {
      text.append(separator).append(MULTI_CONN).append("=1");
      separator = '&';
    }
    if (localSocket.isPresent()) {
      text.append(separator).append(LOCAL_SOCKET).append('=');
      text.append(encode(localSocket.get().toString(), "/:@"));
    }
    return text.toString();
  }

  private static String encode(String text, String extraSafeChars) {
    var encoded = new StringBuilder();
    for (byte b : text.getBytes(UTF_8)) {
      char c = (char) (b & 0xff);
      boolean plain =
          (c >= 'a' && c <= 'z')
              || (c >= 'A' && c <= 'Z')
              || (c >= '0' && c <= '9')
              || "-._~".indexOf(c) >= 0
              || extraSafeChars.indexOf(c) >= 0;
      if (plain) {
        encoded.append(c);
      } else {
        encoded.append("%%%02X".formatted((int) c));
      }
    }
    return encoded.toString();
  }

  /** A parser for a single URI string. */
  private static final class Parser {
    private final String text;
    private final URI uri;

    Parser(String text) {
      this.text = text;
      try {
        this.uri = new URI(text);
      } catch (URISyntaxException e) {
        throw invalid(e.getReason() + " at character " + (e.getIndex() + 1));
      }
    }

    NbdUri uri() {
      String scheme = uri.getScheme() == null ? "" : uri.getScheme().toLowerCase(Locale.ROOT);
      if (!SCHEMES.contains(scheme)) {
        throw invalid("the scheme must be nbd, nbds, nbd+unix or nbds+unix");
      }
      if (uri.isOpaque() || !text.startsWith("//", scheme.length() + 1)) {
        throw invalid("\"//\" must follow the scheme");
      }
      if (uri.getRawFragment() != null) {
        throw invalid("\"#\" has no meaning here; write %23 if it belongs to the name");
      }
      boolean tls = scheme.startsWith("nbds");
      Map<String, String> parameters = parameters();
      Endpoint address = scheme.endsWith("+unix") ? unix(parameters) : tcp(parameters);
      return new NbdUri(
          tls,
          address,
          export(),
          tlsHostname(tls, parameters),
          multiConn(parameters),
          localSocket(parameters));
    }

    private Optional<Path> localSocket(Map<String, String> parameters) {
      String value = parameters.get(LOCAL_SOCKET);
      if (value != null && (!value.startsWith("/") || value.contains("\0"))) {
        throw invalid(LOCAL_SOCKET + " must be an absolute path");
      }
      return Optional.ofNullable(value).map(Path::of);
    }

    private boolean multiConn(Map<String, String> parameters) {
      String value = parameters.get(MULTI_CONN);
      if (value != null && !value.equals("1")) {
        throw invalid(MULTI_CONN + " must be 1 or be left out");
      }
      return value != null;
    }

    private Map<String, String> parameters() {
      var parameters = new HashMap<String, String>();
      String query = uri.getRawQuery();
      if (query == null || query.isEmpty()) {
        return parameters;
      }
      for (String pair : query.split("&", -1)) {
        int equals = pair.indexOf('=');
        String key = decode("a parameter's name", equals < 0 ? pair : pair.substring(0, equals));
        String value = equals < 0 ? "" : decode("parameter " + key, pair.substring(equals + 1));
        boolean known =
            Set.of("socket", "tls-type", "tls-hostname", "tls-verify-peer").contains(key);
        if (!known && !key.startsWith("x-")) {
          throw invalid("unknown parameter \"" + key + "\"");
        }
        if (parameters.put(key, value) != null) {
          throw invalid("parameter " + key + " is given twice");
        }
      }
      return parameters;
    }

    private Endpoint unix(Map<String, String> parameters) {
      String authority = uri.getRawAuthority();
      if (authority != null && !authority.isEmpty()) {
        throw invalid("a Unix socket has no host; write three slashes before the export's name");
      }
      String socket = parameters.getOrDefault("socket", "");
      if (socket.isEmpty()) {
        throw invalid("the parameter socket=PATH is missing");
      }
      if (socket.startsWith("\0")) {
        throw invalid("sockets in the abstract namespace are not supported");
      }
      try {
        return new Endpoint.Unix(Path.of(socket));
      } catch (InvalidPathException e) {
        throw invalid("the socket is not a path: " + e.getReason());
      }
    }

    private Endpoint tcp(Map<String, String> parameters) {
      if (parameters.containsKey("socket")) {
        throw invalid("socket=PATH needs the scheme nbd+unix or nbds+unix");
      }
      String authority = uri.getRawAuthority();
      if (authority == null || authority.isEmpty()) {
        throw invalid("the host is missing");
      }
      if (authority.contains("@")) {
        throw invalid("user names are not supported");
      }
      int portColon = authority.indexOf(':', authority.lastIndexOf(']') + 1);
      String host = portColon < 0 ? authority : authority.substring(0, portColon);
      int port =
          portColon < 0 ? NbdProtocolConstants.PORT : port(authority.substring(portColon + 1));
      if (host.startsWith("[") && host.endsWith("]")) {
        // The zone of a link-local address may be written as fe80::1%25eth0 or, in practice, with
        // %eth0.
        host = host.substring(1, host.length() - 1).replace("%25", "%");
      } else {
        host = decode("the host", host);
      }
      if (host.isEmpty()) {
        throw invalid("the host is missing");
      }
      return new Endpoint.Tcp(host, port);
    }

    private int port(String digits) {
      if (digits.isEmpty()) {
        return NbdProtocolConstants.PORT;
      }
      boolean number = digits.length() <= 5 && digits.chars().allMatch(c -> c >= '0' && c <= '9');
      int port = number ? Integer.parseInt(digits) : -1;
      if (port < 1 || port > 65_535) {
        throw invalid("the port \"" + digits + "\" is not a number from 1 to 65535");
      }
      return port;
    }

    private String export() {
      String path = uri.getRawPath();
      String export =
          path == null || path.isEmpty() ? "" : decode("the export's name", path.substring(1));
      if (export.indexOf('\0') >= 0) {
        throw invalid("the export's name contains a NUL");
      }
      if (export.getBytes(UTF_8).length > NbdProtocolConstants.MAX_STRING) {
        throw invalid(
            "the export's name is longer than " + NbdProtocolConstants.MAX_STRING + " bytes");
      }
      return export;
    }

    private Optional<String> tlsHostname(boolean tls, Map<String, String> parameters) {
      for (String key : parameters.keySet()) {
        if (key.startsWith("tls-") && !tls) {
          throw invalid(key + " needs the scheme nbds or nbds+unix");
        }
      }
      if (!parameters.getOrDefault("tls-type", "x509").equals("x509")) {
        throw invalid("the only supported tls-type is x509");
      }
      if (!parameters.getOrDefault("tls-verify-peer", "1").equals("1")) {
        throw invalid("the server's certificate is always verified; remove tls-verify-peer");
      }
      String hostname = parameters.get("tls-hostname");
      if (hostname != null && hostname.isEmpty()) {
        throw invalid("tls-hostname is empty");
      }
      return Optional.ofNullable(hostname);
    }

    private String decode(String what, String encoded) {
      var bytes = new ByteArrayOutputStream();
      for (int i = 0; i < encoded.length(); ) {
        if (encoded.charAt(i) == '%') {
          // java.net.URI has already verified that two hexadecimal digits follow.
          bytes.write(Integer.parseInt(encoded, i + 1, i + 3, 16));
          i += 3;
        } else {
          int end = encoded.offsetByCodePoints(i, 1);
          bytes.writeBytes(encoded.substring(i, end).getBytes(UTF_8));
          i = end;
        }
      }
      try {
        return UTF_8.newDecoder().decode(ByteBuffer.wrap(bytes.toByteArray())).toString();
      } catch (CharacterCodingException e) {
        throw invalid(what + " is not UTF-8");
      }
    }

    private IllegalArgumentException invalid(String reason) {
      return new IllegalArgumentException("not an NBD disk: " + text + ": " + reason);
    }
  }
}
