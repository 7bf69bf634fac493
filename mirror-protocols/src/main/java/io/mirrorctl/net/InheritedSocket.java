package io.mirrorctl.net;

import com.google.common.base.Throwables;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.lang.foreign.FunctionDescriptor;
import java.lang.foreign.Linker;
import java.lang.foreign.ValueLayout;
import java.lang.invoke.MethodHandle;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.SocketAddress;
import java.net.UnixDomainSocketAddress;
import java.nio.channels.ServerSocketChannel;
import java.nio.file.Path;
import java.util.Map;
import java.util.Optional;

/**
 * The listening socket that this process inherited from its parent, according to the protocol of
 * {@code sd_listen_fds(3)}. The parent process is either systemd (with a socket unit) or a client
 * that starts its own server. A process inherits at most one listening socket, because the JDK can
 * inherit a socket only through standard input.
 */
public final class InheritedSocket {
  private static final System.Logger LOG = System.getLogger(InheritedSocket.class.getName());
  private static final int LISTEN_FDS_START = 3;
  private static final int STDIN = 0;
  private static final int STDOUT = 1;
  private static final int STDERR = 2;
  private static final ValueLayout.OfInt INT = ValueLayout.JAVA_INT;
  private static final Optional<ServerSocketChannel> SOCKET =
      hasInheritedSocket(System.getenv(), ProcessHandle.current().pid())
          ? adopt()
          : Optional.empty();

  private InheritedSocket() {}

  /** Returns whether the environment indicates that the process inherited exactly one socket. */
  static boolean hasInheritedSocket(Map<String, String> environment, long pid) {
    if (!Long.toString(pid).equals(environment.get("LISTEN_PID"))) {
      return false;
    }
    String count = environment.getOrDefault("LISTEN_FDS", "0");
    if (!count.equals("1")) {
      LOG.log(
          Level.WARNING,
          "ignoring the {0} inherited sockets: socket activation supports exactly one",
          count);
    }
    return count.equals("1");
  }

  private static Optional<ServerSocketChannel> adopt() {
    try {
      dup2(LISTEN_FDS_START, STDIN);
      if (System.inheritedChannel() instanceof ServerSocketChannel socket) {
        return Optional.of(socket);
      }
      LOG.log(
          Level.WARNING, "the inherited descriptor is not a listening socket, so it is not used");
    } catch (IOException e) {
      LOG.log(Level.WARNING, "the inherited socket cannot be used: {0}", e.toString());
    }
    return Optional.empty();
  }

  /** Returns the address of the inherited socket, if there is one. */
  public static Optional<Endpoint> address() throws IOException {
    return SOCKET.isEmpty()
        ? Optional.empty()
        : Optional.of(toEndpoint(SOCKET.get().getLocalAddress()));
  }

  private static Endpoint toEndpoint(SocketAddress address) throws IOException {
    return switch (address) {
      case UnixDomainSocketAddress unix -> new Endpoint.Unix(unix.getPath());
      case InetSocketAddress tcp -> {
        InetAddress host = tcp.getAddress();
        yield new Endpoint.Tcp(
            host.isAnyLocalAddress() ? "" : host.getHostAddress(), tcp.getPort());
      }
      default -> throw new IOException("unknown kind of socket: " + address);
    };
  }

  /** Returns the inherited socket if it listens at the given address. */
  static Optional<ServerSocketChannel> boundTo(Endpoint wanted) throws IOException {
    Optional<Endpoint> address = address();
    return address.isPresent() && isSame(address.get(), wanted) ? SOCKET : Optional.empty();
  }

  private static boolean isSame(Endpoint given, Endpoint wanted) throws IOException {
    if (given instanceof Endpoint.Tcp tcp && wanted instanceof Endpoint.Tcp other) {
      return tcp.port() == other.port()
          && (tcp.host().isEmpty()
              ? other.host().isEmpty()
              : !other.host().isEmpty()
                  && InetAddress.getByName(tcp.host()).equals(InetAddress.getByName(other.host())));
    }
    return given instanceof Endpoint.Unix(Path path)
        && wanted instanceof Endpoint.Unix(Path other)
        && path.toAbsolutePath().normalize().equals(other.toAbsolutePath().normalize());
  }

  /**
   * Closes a socket and keeps the standard streams open. Normally, the JDK closes the standard
   * streams when it closes an inherited socket.
   */
  static void close(ServerSocketChannel socket) throws IOException {
    if (SOCKET.equals(Optional.of(socket)) && socket.isOpen()) {
      int output = dup(STDOUT);
      int errors = dup(STDERR);
      socket.close();
      dup2(output, STDOUT);
      dup2(errors, STDERR);
    } else {
      socket.close();
    }
  }

  private static int dup(int descriptor) {
    try {
      return (int) C.DUP.invokeExact(descriptor);
    } catch (Throwable e) {
      Throwables.throwIfUnchecked(e);
      throw new AssertionError(e);
    }
  }

  private static void dup2(int from, int to) {
    try {
      int _ = (int) C.DUP2.invokeExact(from, to);
    } catch (Throwable e) {
      Throwables.throwIfUnchecked(e);
      throw new AssertionError(e);
    }
  }

  /** C library functions, which are looked up only in processes that inherited a socket. */
  @SuppressWarnings("restricted") // Calls native functions.
  private static final class C {
    static final MethodHandle DUP = downcall("dup", FunctionDescriptor.of(INT, INT));
    static final MethodHandle DUP2 = downcall("dup2", FunctionDescriptor.of(INT, INT, INT));

    private static MethodHandle downcall(String name, FunctionDescriptor type) {
      Linker linker = Linker.nativeLinker();
      return linker.downcallHandle(linker.defaultLookup().findOrThrow(name), type);
    }
  }
}
