package io.mirrorctl.node.daemon.control;

import static com.google.common.base.Strings.isNullOrEmpty;
import static java.nio.charset.StandardCharsets.UTF_8;

import io.mirrorctl.core.block.LockFile;
import io.mirrorctl.core.block.PrivateFiles;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.net.ListeningSocket;
import io.mirrorctl.net.PrivateSocket;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.CommandFailure;
import io.mirrorctl.node.answer.ExitCode;
import java.io.Closeable;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.StandardProtocolFamily;
import java.net.UnixDomainSocketAddress;
import java.nio.channels.ServerSocketChannel;
import java.nio.channels.SocketChannel;
import java.nio.file.FileSystemException;
import java.nio.file.Files;
import java.nio.file.LinkOption;
import java.nio.file.Path;
import java.nio.file.attribute.BasicFileAttributes;
import java.nio.file.attribute.UserPrincipal;
import java.util.Map;
import java.util.Optional;
import jdk.net.ExtendedSocketOptions;

/**
 * The Unix domain socket through which commands reach their node. Only root and the user that runs
 * the node may connect. A running node holds a {@link LockFile} on the socket, so that a second
 * node cannot use the same path.
 */
public final class ControlSocketFile implements Closeable {
  private static final int BACKLOG = 64;

  /** The control socket of a node that runs as a systemd service. */
  public static final Path SERVICE_PATH = Path.of("/run/mirrorctl/node.sock");

  /** The maximum length in bytes that the kernel accepts for the path of a Unix domain socket. */
  private static final int MAX_PATH_BYTES = 107;

  private final Path path;
  private final LockFile lock;
  private final ListeningSocket listener;

  private ControlSocketFile(Path path, LockFile lock, ServerSocketChannel channel) {
    this.path = path;
    this.lock = lock;
    this.listener = ListeningSocket.of(channel, new Endpoint.Unix(path));
  }

  /**
   * Returns the default path of a node's control socket.
   *
   * @param environment the environment of the process
   * @param root whether the process runs as root
   * @throws UncheckedIOException wrapping a {@link CommandException}, if the path would be in the
   *     home directory and the user has no home directory
   */
  public static Path defaultPath(Map<String, String> environment, boolean root, Path home) {
    String named = environment.get("MIRRORCTL_SOCKET");
    if (!isNullOrEmpty(named)) {
      return Path.of(named).toAbsolutePath().normalize();
    }
    String runtime = environment.get("XDG_RUNTIME_DIR");
    if (!isNullOrEmpty(runtime)) {
      return Path.of(runtime, "mirrorctl", "node.sock");
    }
    if (root) {
      return SERVICE_PATH;
    }
    if (!home.isAbsolute()) { // Java reports "?" if it finds no home directory.
      throw new UncheckedIOException(
          new CommandException(
              ExitCode.USAGE,
              "there is no default control socket: this user has no home directory;"
                  + " specify a socket with --socket or MIRRORCTL_SOCKET, or set HOME"));
    }
    return home.resolve(".mirrorctl").resolve("node.sock");
  }

  /** Returns the default socket path for a node that runs in this process. */
  public static Path defaultPath() {
    return defaultPath(System.getenv(), isRoot(), Path.of(System.getProperty("user.home")));
  }

  /** Returns the socket path at which commands look for their node by default. */
  public static Path defaultClientPath() {
    return defaultClientPath(defaultPath(), System.getenv(), isRoot());
  }

  /**
   * Returns the socket path that a command uses by default. For root, this method falls back to the
   * socket of the systemd service. The fallback is needed because root's login session and the
   * service use different runtime directories.
   */
  static Path defaultClientPath(Path userPath, Map<String, String> environment, boolean root) {
    boolean named = !isNullOrEmpty(environment.get("MIRRORCTL_SOCKET"));
    return !root || named || hasListener(userPath) ? userPath : SERVICE_PATH;
  }

  private static boolean isRoot() {
    return "root".equals(System.getProperty("user.name"));
  }

  /**
   * Locks the path and binds the socket for this process. Fails while another node uses the path.
   */
  public static ControlSocketFile open(Path path) throws IOException {
    checkLength(path);
    Optional<LockFile> acquired;
    try {
      PrivateFiles.createDirectories(path.getParent());
      if (hasListener(path)) {
        throw inUse(path);
      }
      acquired = LockFile.tryAcquire(path);
    } catch (FileSystemException e) {
      throw new CommandException(
          ExitCode.FAILED,
          "control socket %s: it cannot be created: %s; specify a path in a writable directory with --socket"
              .formatted(path, CommandFailure.of(e).text()),
          e);
    }
    LockFile lock = acquired.orElseThrow(() -> inUse(path));
    try {
      removeStale(path);
      return new ControlSocketFile(path, lock, bind(path));
    } catch (IOException | RuntimeException e) {
      lock.close();
      throw e;
    }
  }

  static void checkLength(Path path) throws CommandException {
    if (path.toString().getBytes(UTF_8).length > MAX_PATH_BYTES) {
      throw new CommandException(
          ExitCode.USAGE,
          ("control socket %s: its path is longer than the kernel limit of %d bytes;"
                  + " specify a shorter one with --socket")
              .formatted(path, MAX_PATH_BYTES));
    }
  }

  private static CommandException inUse(Path path) {
    return new CommandException(
        ExitCode.FAILED,
        "control socket %s: another node uses it; specify a different path with --socket"
            .formatted(path));
  }

  /** Returns whether a process is listening on the socket. */
  private static boolean hasListener(Path path) {
    try (var _ = SocketChannel.open(UnixDomainSocketAddress.of(path))) {
      return true;
    } catch (IOException e) {
      return false;
    }
  }

  private static void removeStale(Path path) throws IOException {
    if (!Files.exists(path, LinkOption.NOFOLLOW_LINKS)) {
      return;
    }
    if (!Files.readAttributes(path, BasicFileAttributes.class, LinkOption.NOFOLLOW_LINKS)
        .isOther()) {
      throw new CommandException(
          ExitCode.FAILED,
          "control socket %s: the path exists and is not a socket; choose another path with --socket, or move the existing file"
              .formatted(path));
    }
    Files.delete(path);
  }

  private static ServerSocketChannel bind(Path path) throws IOException {
    ServerSocketChannel channel = ServerSocketChannel.open(StandardProtocolFamily.UNIX);
    try {
      PrivateSocket.bind(channel, path, BACKLOG);
      return channel;
    } catch (IOException | RuntimeException e) {
      channel.close();
      throw new IOException("control socket %s: %s".formatted(path, e.getMessage()), e);
    }
  }

  public Path path() {
    return path;
  }

  /** Accepts clients until {@link #stopListening} is called. */
  void acceptAll(Env env, ListeningSocket.ConnectionHandler admission) {
    listener.acceptAll("control socket", env, admission);
  }

  /**
   * Returns whether the client runs as the owner of the socket or as root. The socket's file
   * permissions restrict access in the same way, but a client could connect after the socket is
   * created and before its permissions are set.
   */
  boolean isAuthorized(SocketChannel client) throws IOException {
    UserPrincipal user = client.getOption(ExtendedSocketOptions.SO_PEERCRED).user();
    return user.equals(Files.getOwner(path)) || user.getName().equals("root");
  }

  /** Makes {@link #acceptAll} return. The path stays locked until {@link #close}. */
  void stopListening() throws IOException {
    listener.close();
  }

  @Override
  public void close() throws IOException {
    listener.close();
    Files.deleteIfExists(path);
    lock.close();
  }
}
