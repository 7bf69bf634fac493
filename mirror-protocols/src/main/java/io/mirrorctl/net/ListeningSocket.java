package io.mirrorctl.net;

import com.google.common.net.HostAndPort;
import com.google.common.net.InetAddresses;
import io.mirrorctl.core.env.Backoff;
import io.mirrorctl.core.env.Env;
import java.io.Closeable;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.net.BindException;
import java.net.ConnectException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.NetworkInterface;
import java.net.StandardProtocolFamily;
import java.net.StandardSocketOptions;
import java.net.UnixDomainSocketAddress;
import java.nio.channels.ClosedChannelException;
import java.nio.channels.ServerSocketChannel;
import java.nio.channels.SocketChannel;
import java.nio.file.Files;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.nio.file.attribute.BasicFileAttributes;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import jdk.net.ExtendedSocketOptions;
import org.jspecify.annotations.Nullable;

/** A listening socket, together with its file if it is a Unix socket. */
public final class ListeningSocket implements Closeable {
  private static final System.Logger LOG = System.getLogger(ListeningSocket.class.getName());

  private static final Backoff ACCEPT_BACKOFF =
      new Backoff(Duration.ofMillis(100), Duration.ofSeconds(1));

  /** The length of the accept queue. All attachments of a host may connect at the same moment. */
  private static final int BACKLOG = 512;

  private static final int SOCKET_BUFFER = 1 << 20;

  private final ServerSocketChannel socket;
  private final Object accepting = new Object();
  private final Endpoint address;
  private final List<AddressRange> allowed;
  private final boolean inherited;

  /**
   * The identity of the Unix socket file. The listener compares this key before deleting the file,
   * so that it does not delete a different file that now has the same path.
   */
  private final @Nullable Object fileKey;

  private ListeningSocket(
      ServerSocketChannel socket,
      Endpoint address,
      List<AddressRange> allowed,
      boolean inherited,
      @Nullable Object fileKey) {
    this.socket = socket;
    this.address = address;
    this.allowed = allowed;
    this.inherited = inherited;
    this.fileKey = fileKey;
  }

  /**
   * Wraps a socket that the caller has already bound. This method is for servers that have their
   * own rules for binding. Closing the listener closes the socket, but does not remove the file of
   * a Unix socket.
   */
  public static ListeningSocket of(ServerSocketChannel bound, Endpoint address) {
    return new ListeningSocket(bound, address, List.of(), false, null);
  }

  /**
   * Listens at an address, using the inherited socket if it is bound to that address.
   *
   * @throws IOException if listening fails; the message names the address
   */
  private static ListeningSocket open(Endpoint address, List<AddressRange> allowed)
      throws IOException {
    try {
      Optional<ServerSocketChannel> inherited = InheritedSocket.boundTo(address);
      if (inherited.isPresent()) {
        return new ListeningSocket(inherited.get(), address, allowed, true, null);
      }
      return switch (address) {
        case Endpoint.Tcp tcp -> openTcp(tcp, allowed);
        case Endpoint.Unix unix -> openUnix(unix);
      };
    } catch (IOException | IllegalArgumentException e) {
      throw new IOException(
          "cannot listen on %s: %s; give another address%s"
              .formatted(
                  address,
                  e.getMessage(),
                  isForeign(address)
                      ? ". If setup has configured this host and its address has changed, run mirrorctl setup for instructions"
                      : ""),
          e);
    }
  }

  /** Returns whether an endpoint has a numeric address that this host does not have. */
  private static boolean isForeign(Endpoint endpoint) throws IOException {
    if (!(endpoint instanceof Endpoint.Tcp tcp) || !InetAddresses.isInetAddress(tcp.host())) {
      return false;
    }
    InetAddress address = InetAddresses.forString(tcp.host());
    return !address.isAnyLocalAddress()
        && !address.isLoopbackAddress()
        && NetworkInterface.getByInetAddress(address) == null;
  }

  /**
   * Listens at all of the given addresses. If listening fails at any address, no socket is left
   * open.
   *
   * @param allowed the address ranges from which TCP connections are accepted; if empty, any
   *     address is allowed
   */
  public static List<ListeningSocket> openAll(
      List<? extends Endpoint> addresses, List<AddressRange> allowed) throws IOException {
    List<ListeningSocket> listeners = new ArrayList<>();
    try {
      for (Endpoint address : addresses) {
        listeners.add(open(address, List.copyOf(allowed)));
      }
    } catch (IOException e) {
      for (ListeningSocket listener : listeners) {
        listener.close();
      }
      throw e;
    }
    return List.copyOf(listeners);
  }

  private static ListeningSocket openTcp(Endpoint.Tcp tcp, List<AddressRange> allowed)
      throws IOException {
    InetSocketAddress wanted =
        tcp.host().isEmpty()
            ? new InetSocketAddress(tcp.port())
            : new InetSocketAddress(InetAddress.getByName(tcp.host()), tcp.port());
    ServerSocketChannel socket = ServerSocketChannel.open();
    try {
      socket.setOption(StandardSocketOptions.SO_REUSEADDR, true);
      socket.bind(wanted, BACKLOG);
      int port = ((InetSocketAddress) socket.getLocalAddress()).getPort();
      return new ListeningSocket(socket, new Endpoint.Tcp(tcp.host(), port), allowed, false, null);
    } catch (IOException | RuntimeException e) {
      socket.close();
      throw e;
    }
  }

  private static ListeningSocket openUnix(Endpoint.Unix unix) throws IOException {
    Path path = unix.path();
    ServerSocketChannel socket = ServerSocketChannel.open(StandardProtocolFamily.UNIX);
    try {
      try {
        PrivateSocket.bind(socket, path, BACKLOG);
      } catch (BindException e) {
        if (!removeStale(path)) {
          throw e;
        }
        PrivateSocket.bind(socket, path, BACKLOG);
      }
      return new ListeningSocket(socket, unix, List.of(), false, fileKey(path));
    } catch (IOException | RuntimeException e) {
      socket.close();
      throw e;
    }
  }

  /** Removes a socket file on which no process listens. Returns false if there is no such file. */
  private static boolean removeStale(Path path) throws IOException {
    BasicFileAttributes file;
    try {
      file = Files.readAttributes(path, BasicFileAttributes.class);
    } catch (NoSuchFileException e) {
      return false;
    }
    if (!file.isOther()) {
      throw new IOException("the path exists but is not a socket");
    }
    try {
      SocketChannel.open(UnixDomainSocketAddress.of(path)).close();
    } catch (ConnectException e) {
      Files.deleteIfExists(path);
      return true;
    }
    throw new IOException("another process listens there");
  }

  private static @Nullable Object fileKey(Path path) throws IOException {
    return Files.readAttributes(path, BasicFileAttributes.class).fileKey();
  }

  /** Returns the actual listening address, whose port is never 0. */
  public Endpoint address() {
    return address;
  }

  public boolean isOpen() {
    return socket.isOpen();
  }

  /** A handler for accepted connections. */
  public interface ConnectionHandler {
    /** Takes ownership of the socket, even if this method fails. */
    void admit(SocketChannel socket) throws IOException;
  }

  /**
   * Accepts connections until this listener is closed. The failure of an individual connection does
   * not stop this method.
   *
   * @param protocol the protocol name for log messages
   */
  public void acceptAll(String protocol, Env env, ConnectionHandler handler) {
    Duration delay = Duration.ZERO;
    while (socket.isOpen()) {
      try {
        SocketChannel accepted = accept();
        if (isAllowed(accepted, allowed)) {
          handler.admit(accepted);
        } else {
          LOG.log(
              Level.WARNING,
              "{0} {1}: connection closed because --allow does not include this address (for iSCSI, --iscsi-allow takes precedence)",
              protocol,
              peer(accepted));
          accepted.close();
        }
        delay = Duration.ZERO;
      } catch (ClosedChannelException e) {
        // Either this listener was closed, or the new connection was closed immediately.
      } catch (IOException e) {
        LOG.log(
            Level.WARNING,
            "{0} {1}: cannot accept a connection: {2}",
            protocol,
            address,
            e.toString());
        delay = backOff(env, delay);
      } catch (RuntimeException | Error e) {
        LOG.log(Level.ERROR, protocol + " " + address, e);
        delay = backOff(env, delay);
      }
    }
  }

  static boolean isAllowed(SocketChannel accepted, List<AddressRange> allowed) throws IOException {
    if (allowed.isEmpty() || !(accepted.getRemoteAddress() instanceof InetSocketAddress peer)) {
      return true;
    }
    // A program on this host may connect from any of the host's addresses, and could as well have
    // chosen the one that it connects to.
    InetAddress source = peer.getAddress();
    return isListed(source, allowed)
        || (!source.isLoopbackAddress()
            && isListed(accepted.socket().getLocalAddress(), allowed)
            && NetworkInterface.getByInetAddress(source) != null);
  }

  private static boolean isListed(InetAddress client, List<AddressRange> allowed) {
    return allowed.stream().anyMatch(range -> range.contains(client));
  }

  /** Waits after a failure, and returns the delay that it used. */
  private static Duration backOff(Env env, Duration previous) {
    Duration delay = ACCEPT_BACKOFF.after(previous);
    try {
      env.sleep(delay);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
    return delay;
  }

  /** Waits for the next connection. */
  private SocketChannel accept() throws IOException {
    SocketChannel accepted;
    synchronized (accepting) {
      accepted = socket.accept();
    }
    try {
      if (address instanceof Endpoint.Tcp) {
        accepted.setOption(StandardSocketOptions.TCP_NODELAY, true);
      } else {
        accepted.setOption(StandardSocketOptions.SO_SNDBUF, SOCKET_BUFFER);
      }
    } catch (IOException | UnsupportedOperationException e) {
      LOG.log(Level.DEBUG, "cannot set socket options: {0}", e.toString());
    }
    return accepted;
  }

  /** Returns a human-readable name of the peer. */
  public String peer(SocketChannel accepted) {
    try {
      if (accepted.getRemoteAddress() instanceof InetSocketAddress inet) {
        return HostAndPort.fromParts(inet.getAddress().getHostAddress(), inet.getPort()).toString();
      }
      return "user "
          + accepted.getOption(ExtendedSocketOptions.SO_PEERCRED).user().getName()
          + " at "
          + address;
    } catch (IOException | UnsupportedOperationException e) {
      return "an unknown client at " + address;
    }
  }

  @Override
  public void close() throws IOException {
    if (inherited) {
      InheritedSocket.close(socket);
    } else {
      socket.close(); // InheritedSocket would warn about descriptors that have other purposes.
      synchronized (accepting) {
        // The kernel keeps listening until a thread that was blocked in accept has returned.
      }
    }
    if (address instanceof Endpoint.Unix unix && fileKey != null) {
      try {
        if (Objects.equals(fileKey, fileKey(unix.path()))) {
          Files.deleteIfExists(unix.path());
        }
      } catch (NoSuchFileException e) {
        // Another process has already removed the file.
      }
    }
  }
}
