package io.mirrorctl.nbd.client;

import com.google.common.net.InetAddresses;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.net.BlockingByteStream;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.net.MovedHosts;
import io.mirrorctl.net.PeerSocket.Keepalive;
import io.mirrorctl.net.TcpRetransmissionCounter;
import io.mirrorctl.net.TlsStream;
import java.io.Closeable;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.SocketAddress;
import java.net.StandardProtocolFamily;
import java.net.StandardSocketOptions;
import java.net.UnixDomainSocketAddress;
import java.net.UnknownHostException;
import java.nio.ByteBuffer;
import java.nio.channels.CancelledKeyException;
import java.nio.channels.ClosedChannelException;
import java.nio.channels.ClosedSelectorException;
import java.nio.channels.SelectionKey;
import java.nio.channels.Selector;
import java.nio.channels.SocketChannel;
import java.nio.channels.UnsupportedAddressTypeException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.UserPrincipal;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeoutException;
import javax.net.ssl.SSLEngine;
import jdk.net.ExtendedSocketOptions;

/**
 * A plain or TLS connection to a server. The connection is always in non-blocking mode.
 *
 * <p>A thread interrupt closes a Java channel only if the channel is in blocking mode. Any thread
 * can therefore safely write to this socket, even a thread that is being interrupted.
 *
 * <p>Threading: one thread reads and waits, and one thread at a time writes. Any thread may call
 * {@link #wakeup}, {@link #setWriteInterest} and {@link #close}.
 */
final class ClientSocket implements Closeable {
  /**
   * The default keepalive settings, which detect a dead host after 20 seconds, even on an idle
   * connection.
   */
  private static final Keepalive DEFAULT_KEEPALIVE = new Keepalive(5, 5, 3);

  /**
   * The keepalive settings that apply while a reply is overdue. These settings detect a dead host
   * after four seconds.
   */
  private static final Keepalive URGENT_KEEPALIVE = new Keepalive(1, 1, 3);

  /**
   * The timeout of one connection attempt. If a host does not respond, the kernel retransmits the
   * connection request after 1, 3 and 7 seconds. The timeout is short because a new attempt reaches
   * a recovered host sooner than the kernel's next retransmission would.
   */
  private static final Duration ATTEMPT_TIMEOUT = Duration.ofSeconds(2);

  /** The send buffer of a local socket, which, unlike that of TCP, does not grow automatically. */
  private static final int LOCAL_SEND_BUFFER_BYTES = 1 << 20;

  private final SocketChannel channel;
  private final Selector selector;
  private final SelectionKey key;
  private TlsStream tls;
  private boolean usesLocalSocket;

  private ClientSocket(SocketChannel channel, Selector selector, SelectionKey key) {
    this.channel = channel;
    this.selector = selector;
    this.key = key;
  }

  // ---- connecting  --------------------------------------------------------------------------

  /**
   * Connects to the server of an export, through its {@linkplain NbdUri#localSocket local socket}
   * if possible.
   *
   * @throws DeviceException of kind {@link IoFailure#TIMEOUT} if the deadline has passed
   */
  static ClientSocket connect(NbdUri uri, Deadline deadline) throws IOException {
    Optional<ClientSocket> local =
        uri.localSocket().flatMap(path -> connectLocally(path, deadline));
    return local.isPresent() ? local.get() : connect(uri.address(), deadline);
  }

  /**
   * Connects to a local socket. The result is empty if no trusted server listens there, for example
   * because the server runs an earlier release.
   */
  static Optional<ClientSocket> connectLocally(Path path, Deadline deadline) {
    ClientSocket socket = null;
    try {
      socket = connect(new Endpoint.Unix(path), deadline);
      if (mayServeAt(path, socket.channel.getOption(ExtendedSocketOptions.SO_PEERCRED).user())) {
        socket.usesLocalSocket = true;
        socket.channel.setOption(StandardSocketOptions.SO_SNDBUF, LOCAL_SEND_BUFFER_BYTES);
        return Optional.of(socket);
      }
    } catch (IOException e) {
      // The attempt at the server's address reports any real fault.
    }
    if (socket != null) {
      socket.abort();
    }
    return Optional.empty();
  }

  /**
   * Returns whether a user is trusted to serve at a local socket, where no certificate
   * authenticates the server. The owner of the directory that contains the socket's private
   * directory could replace the server's control socket anyway.
   */
  static boolean mayServeAt(Path socket, UserPrincipal user) throws IOException {
    // In a directory such as /tmp, anyone can put a link in the place of a stopped server's private
    // directory, so the kernel must not resolve "..".
    return user.getName().equals("root")
        || user.equals(Files.getOwner(socket.resolveSibling("..").normalize()));
  }

  /**
   * Returns whether this connection uses a local socket whose server runs as the same user as this
   * process. Such a server gains nothing by making this process open a file.
   */
  boolean hasServerOfSameUser() throws IOException {
    return usesLocalSocket
        && channel
            .getOption(ExtendedSocketOptions.SO_PEERCRED)
            .user()
            .equals(Files.getOwner(Path.of("/proc/self")));
  }

  /** Returns whether this connection, which leads to the given export, must start TLS. */
  boolean needsTls(NbdUri uri) {
    return uri.tls() && !usesLocalSocket;
  }

  /** Returns this connection's own TCP port if it uses TLS although its peer is on this host. */
  OptionalInt portIfEncryptedWithinHost() throws IOException {
    return tls != null
            && channel.getLocalAddress() instanceof InetSocketAddress own
            && channel.getRemoteAddress() instanceof InetSocketAddress peer
            && (peer.getAddress().isLoopbackAddress() || peer.getAddress().equals(own.getAddress()))
        ? OptionalInt.of(own.getPort())
        : OptionalInt.empty();
  }

  /** Returns whether this connection uses a Unix socket. */
  boolean isUnixSocket() {
    return !channel.supportedOptions().contains(StandardSocketOptions.TCP_NODELAY);
  }

  /**
   * Connects to a server, trying each address of its host in turn.
   *
   * @throws DeviceException of kind {@link IoFailure#TIMEOUT} if the deadline has passed
   */
  static ClientSocket connect(Endpoint server, Deadline deadline) throws IOException {
    return switch (server) {
      case Endpoint.Unix(var path) -> {
        SocketAddress address;
        try {
          address = UnixDomainSocketAddress.of(path);
        } catch (IllegalArgumentException e) {
          throw new IOException("this is not a valid Unix socket path: " + e.getMessage(), e);
        }
        yield connect(
            SocketChannel.open(StandardProtocolFamily.UNIX), Optional.empty(), address, deadline);
      }
      case Endpoint.Tcp(String host, int port) ->
          connectToAny(resolve(host, deadline), port, deadline);
    };
  }

  /**
   * Resolves a host name on another thread, because an unresponsive name server would block the
   * caller for half a minute.
   */
  private static InetAddress[] resolve(String host, Deadline deadline) throws IOException {
    if (InetAddresses.isInetAddress(host)) {
      return MovedHosts.resolve(host);
    }
    var found = new FutureTask<>(() -> InetAddress.getAllByName(host));
    Env.runOrHere(Thread.ofPlatform().name("mirror-look-up").daemon()::start, found);
    String unknown = "the host " + host + " is not known";
    try {
      return Await.within(found, Duration.ofMillis(deadline.millisLeft()), unknown);
    } catch (TimeoutException e) {
      throw new IOException(unknown + ": no name server answers", new UnknownHostException(host));
    } catch (IOException e) {
      throw e.getCause() instanceof UnknownHostException
          ? new IOException(unknown, e.getCause())
          : e;
    }
  }

  /** An operation that runs on a dedicated connection. */
  @FunctionalInterface
  interface Call {
    void run(ClientSocket socket) throws IOException;
  }

  /** Connects, runs the operation, and closes the connection. */
  static void call(Endpoint server, Deadline deadline, Call call) throws IOException {
    ClientSocket socket = connect(server, deadline);
    try {
      call.run(socket);
    } finally {
      socket.abort();
    }
  }

  private static ClientSocket connectToAny(InetAddress[] addresses, int port, Deadline deadline)
      throws IOException {
    IOException first = null;
    for (int i = 0; i < addresses.length; i++) {
      // An address that silently drops packets must not use up the time of the remaining addresses.
      var share =
          new Deadline(
              deadline.ticker(),
              deadline.ticker().read()
                  + deadline.millisLeft() * 1_000_000L / (addresses.length - i));
      try {
        return connectTo(new InetSocketAddress(addresses[i], port), share);
      } catch (InterruptedIOException e) {
        throw e;
      } catch (IOException e) {
        if (first == null) {
          first = e;
        } else {
          first.addSuppressed(e);
        }
      }
    }
    throw first;
  }

  /**
   * Connects to one address of a server. If the server hangs up before its greeting, as it does for
   * an address that it does not allow, the other {@link SourceAddresses} of this host are tried.
   */
  private static ClientSocket connectTo(InetSocketAddress server, Deadline deadline)
      throws IOException {
    Optional<InetAddress> source = SourceAddresses.lastAcceptedBy(server);
    ClientSocket first;
    try {
      first = connectFrom(source, server, deadline);
    } catch (IOException e) {
      SourceAddresses.forget(server);
      throw e;
    }
    Optional<ClientSocket> better;
    try {
      better = first.replaceIfRejected(server, deadline);
    } catch (IOException | RuntimeException e) {
      first.abort();
      throw e;
    }
    if (better.isPresent()) {
      first.abort();
    }
    // If every address was rejected, the handshake reports that the server has hung up.
    return better.orElse(first);
  }

  private Optional<ClientSocket> replaceIfRejected(InetSocketAddress server, Deadline deadline)
      throws IOException {
    List<InetAddress> others = SourceAddresses.alternativesTo(channel.socket().getLocalAddress());
    if (others.isEmpty() || !isRejected(deadline)) {
      return Optional.empty();
    }
    for (InetAddress source : others) {
      try {
        ClientSocket socket = connectFrom(Optional.of(source), server, attempt(deadline));
        if (!socket.isRejected(deadline)) {
          SourceAddresses.recordAccepted(server, source);
          return Optional.of(socket);
        }
        socket.abort();
      } catch (InterruptedIOException e) {
        throw e;
      } catch (IOException e) {
        // The server is not reachable from this address.
      }
    }
    return Optional.empty();
  }

  /** Waits for the server's greeting without reading it, and returns whether the server hung up. */
  private boolean isRejected(Deadline deadline) {
    try {
      boolean readable = await(Math.max(1, deadline.millisLeft())) != 0;
      return readable && channel.socket().getInputStream().available() == 0;
    } catch (IOException e) {
      return true;
    }
  }

  private static Deadline attempt(Deadline deadline) {
    return Deadline.in(ATTEMPT_TIMEOUT, deadline.ticker()).orEarlier(deadline);
  }

  private static ClientSocket connectFrom(
      Optional<InetAddress> source, InetSocketAddress server, Deadline deadline)
      throws IOException {
    while (true) {
      try {
        return connect(SocketChannel.open(), source, server, attempt(deadline));
      } catch (DeviceException e) {
        if (e.failure() != IoFailure.TIMEOUT || deadline.isExpired()) {
          throw e;
        }
      }
    }
  }

  /**
   * Connects the channel, and closes it on failure.
   *
   * @param source the local address; if empty, the kernel chooses one
   */
  private static ClientSocket connect(
      SocketChannel channel, Optional<InetAddress> source, SocketAddress address, Deadline deadline)
      throws IOException {
    Selector selector = null;
    boolean ready = false;
    try {
      selector = Selector.open();
      channel.configureBlocking(false);
      if (source.isPresent()) {
        channel.bind(new InetSocketAddress(source.get(), 0));
      }
      boolean connected = startConnect(channel, address);
      SelectionKey key = channel.register(selector, SelectionKey.OP_CONNECT);
      while (!connected) {
        select(selector, deadline, "connecting to " + address);
        connected = finishConnect(channel, address);
      }
      key.interestOps(SelectionKey.OP_READ);
      if (address instanceof InetSocketAddress) {
        channel.setOption(StandardSocketOptions.TCP_NODELAY, true);
        DEFAULT_KEEPALIVE.applyTo(channel);
      }
      ready = true;
      return new ClientSocket(channel, selector, key);
    } finally {
      if (!ready) {
        closeBoth(channel, selector);
      }
    }
  }

  private static boolean startConnect(SocketChannel channel, SocketAddress address)
      throws IOException {
    try {
      return channel.connect(address);
    } catch (UnsupportedAddressTypeException e) {
      throw new IOException("this machine has no IPv6, so it cannot connect to " + address, e);
    } catch (IOException e) {
      throw cannotConnect(address, e);
    }
  }

  private static boolean finishConnect(SocketChannel channel, SocketAddress address)
      throws IOException {
    try {
      return channel.finishConnect();
    } catch (IOException e) {
      throw cannotConnect(address, e);
    }
  }

  private static IOException cannotConnect(SocketAddress address, IOException cause) {
    return new IOException(
        "cannot connect to %s: %s".formatted(address, cause.getMessage()), cause);
  }

  private static void select(Selector selector, Deadline deadline, String activity)
      throws IOException {
    if (deadline.isExpired()) {
      throw new DeviceException(IoFailure.TIMEOUT, "no answer in time while " + activity);
    }
    try {
      selector.select(Math.max(1, deadline.millisLeft()));
      selector.selectedKeys().clear();
    } catch (ClosedSelectorException e) {
      throw closedException();
    }
    if (Thread.currentThread().isInterrupted()) {
      throw new InterruptedIOException("interrupted while connecting");
    }
  }

  /** Waits during connection setup until data might be available to read. */
  void awaitReadable(Deadline deadline, String activity) throws IOException {
    select(selector, deadline, activity);
  }

  /** Waits during connection setup until the socket is writable. */
  void awaitWritable(Deadline deadline, String activity) throws IOException {
    setWriteInterest(true);
    select(selector, deadline, activity);
    setWriteInterest(false);
  }

  /** Performs the TLS handshake, after which all data goes through TLS. */
  void startTls(SSLEngine engine, Deadline deadline) throws IOException {
    tls = TlsStream.connect(new PlainStream(deadline), engine);
  }

  /** The stream below TLS. It waits for the socket only during the TLS handshake. */
  private final class PlainStream extends BlockingByteStream {
    private final Deadline handshakeDeadline;

    PlainStream(Deadline handshakeDeadline) {
      this.handshakeDeadline = handshakeDeadline;
    }

    @Override
    public int read(ByteBuffer into) throws IOException {
      int count;
      while ((count = channel.read(into)) == 0) {
        awaitReadable(handshakeDeadline, "starting TLS");
      }
      return count;
    }

    @Override
    public int readNow(ByteBuffer into) throws IOException {
      return channel.read(into);
    }

    @Override
    public void write(ByteBuffer from) throws IOException {
      while (!writePlain(new ByteBuffer[] {from})) {
        if (tls != null) {
          throw new IOException("the socket is too full to end TLS cleanly");
        }
        awaitWritable(handshakeDeadline, "starting TLS");
      }
    }

    @Override
    public boolean writeNow(ByteBuffer[] from, int count) throws IOException {
      return writePlain(Arrays.copyOf(from, count));
    }

    @Override
    public void abort() {
      closeQuietly(channel);
    }

    @Override
    public void close() {
      closeQuietly(channel);
    }
  }

  // ---- reading and writing -----------------------------------------------------------------

  /**
   * Reads the available data. Returns the number of bytes read, 0 if no data is available, or -1 at
   * the end of the stream.
   */
  int read(ByteBuffer into) throws IOException {
    if (tls == null) {
      return channel.read(into);
    }
    int count = tls.readNow(into);
    return count == 0 && tls.isAtEndOfStream() ? -1 : count;
  }

  /** Returns whether the TLS layer may have buffered input that {@link #await} cannot detect. */
  boolean mayHaveBufferedInput() throws IOException {
    return tls != null && tls.mayHaveBufferedInput();
  }

  /**
   * Writes as much data as the socket accepts.
   *
   * @return whether all data was written; if not, call this method again once the socket is
   *     writable
   */
  boolean write(ByteBuffer[] from) throws IOException {
    if (tls == null) {
      return writePlain(from);
    }
    synchronized (this) { // Another thread may be closing the socket, which also writes.
      return tls.writeUntilFull(from, from.length);
    }
  }

  private boolean writePlain(ByteBuffer[] from) throws IOException {
    while (anyRemaining(from)) {
      if (channel.write(from) == 0) {
        return false;
      }
    }
    return true;
  }

  private static boolean anyRemaining(ByteBuffer[] buffers) {
    for (ByteBuffer buffer : buffers) {
      if (buffer.hasRemaining()) {
        return true;
      }
    }
    return false;
  }

  /**
   * Waits until the socket is ready, another thread calls {@link #wakeup}, or the timeout expires.
   *
   * @param millis the timeout, or zero to wait indefinitely
   * @return the set of ready {@link SelectionKey} operations
   */
  int await(long millis) throws IOException {
    try {
      return ready(selector.select(millis));
    } catch (ClosedSelectorException | CancelledKeyException e) {
      throw closedException();
    }
  }

  /** Like {@link #await}, but returns immediately. */
  int poll() throws IOException {
    try {
      return ready(selector.selectNow());
    } catch (ClosedSelectorException | CancelledKeyException e) {
      throw closedException();
    }
  }

  private int ready(int selected) {
    if (selected == 0) {
      return 0;
    }
    selector.selectedKeys().clear();
    return key.readyOps();
  }

  private static IOException closedException() {
    return new ClosedChannelException();
  }

  /** Sets whether {@link #await} returns when the socket becomes writable. */
  void setWriteInterest(boolean wanted) throws IOException {
    try {
      if (wanted) {
        key.interestOpsOr(SelectionKey.OP_WRITE);
        selector.wakeup();
      } else {
        key.interestOpsAnd(~SelectionKey.OP_WRITE);
      }
    } catch (CancelledKeyException e) {
      throw closedException();
    }
  }

  SocketChannel channel() {
    return channel;
  }

  void wakeup() {
    selector.wakeup();
  }

  /**
   * Switches between aggressive and default TCP keepalive settings. The settings determine how
   * quickly the kernel detects a dead host.
   */
  void setUrgentKeepalive(boolean urgent) {
    (urgent ? URGENT_KEEPALIVE : DEFAULT_KEEPALIVE).applyTo(channel);
  }

  /**
   * Returns how many times the kernel has retransmitted the same data since it last received a
   * response from the server's host.
   */
  int retransmissions() {
    return TcpRetransmissionCounter.of(channel);
  }

  // ---- closing -----------------------------------------------------------------------------

  /**
   * Closes the socket immediately. On a TCP connection, unsent data is discarded, so that the
   * server receives as little of it as possible.
   */
  void abort() {
    try {
      if (!(channel.getRemoteAddress() instanceof UnixDomainSocketAddress)) {
        channel.setOption(StandardSocketOptions.SO_LINGER, 0);
      }
    } catch (IOException e) {
      // The channel is already closed.
    }
    closeBoth(channel, selector);
  }

  /** Closes the socket cleanly, shutting down TLS first if it is in use. */
  @Override
  public void close() {
    if (tls != null) {
      synchronized (this) {
        tls.close();
      }
    }
    closeBoth(channel, selector);
  }

  private static void closeBoth(Closeable channel, Closeable selector) {
    // Close the selector last, because closing it is what releases a registered channel.
    closeQuietly(channel);
    closeQuietly(selector);
  }

  private static void closeQuietly(Closeable closeable) {
    if (closeable != null) {
      try {
        closeable.close();
      } catch (IOException e) {
        // The resource is no longer needed, so the error is irrelevant.
      }
    }
  }
}
