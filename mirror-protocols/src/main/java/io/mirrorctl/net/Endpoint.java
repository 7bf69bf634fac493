package io.mirrorctl.net;

import com.google.common.net.HostAndPort;
import io.mirrorctl.core.env.Api;
import java.nio.file.Path;

/** The address at which a server listens or to which a client connects. */
@Api
public sealed interface Endpoint {

  /**
   * A TCP host and port.
   *
   * @param host a host name or address; empty means every address of this machine
   * @param port the port; 0 lets the system choose a free port
   */
  public record Tcp(String host, int port) implements Endpoint {
    public Tcp {
      if (port < 0 || port > 65535) {
        throw new IllegalArgumentException("port " + port + " is not in 0..65535");
      }
    }

    @Override
    public String toString() {
      return HostAndPort.fromParts(host, port).toString();
    }
  }

  /** A Unix socket. */
  public record Unix(Path path) implements Endpoint {
    @Override
    public Endpoint fromAnywhere() {
      return new Unix(path.toAbsolutePath());
    }

    @Override
    public String toString() {
      return "unix:" + path;
    }
  }

  /**
   * Returns an equivalent endpoint that is also valid for processes with a different working
   * directory.
   */
  default Endpoint fromAnywhere() {
    return this;
  }

  /**
   * Parses {@code host:port}, {@code [ipv6]:port}, {@code :port} (every address) or {@code
   * unix:PATH}.
   *
   * @throws IllegalArgumentException if the text is not a valid address; the message describes the
   *     problem
   */
  static Endpoint parse(String text) {
    if (text.startsWith("unix:")) {
      String path = text.substring("unix:".length());
      if (path.isEmpty()) {
        throw new IllegalArgumentException("address \"unix:\" lacks the path of the socket");
      }
      return new Unix(Path.of(path));
    }
    try {
      HostAndPort parsed = HostAndPort.fromString(text).requireBracketsForIPv6();
      if (parsed.hasPort()) {
        return new Tcp(parsed.getHost(), parsed.getPort());
      }
    } catch (IllegalArgumentException | IllegalStateException e) {
      throw new IllegalArgumentException(invalidAddressMessage(text), e);
    }
    throw new IllegalArgumentException(invalidAddressMessage(text));
  }

  private static String invalidAddressMessage(String text) {
    return "address \"%s\" must have the form host:port, [ipv6]:port, :port or unix:PATH"
        .formatted(text);
  }
}
