package io.mirrorctl.node.daemon.control;

import static com.google.common.base.Strings.isNullOrEmpty;
import static java.nio.charset.StandardCharsets.UTF_8;

import io.mirrorctl.core.block.LockFile;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.net.Listener;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.answer.Failure;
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
import java.nio.file.attribute.PosixFilePermissions;
import java.nio.file.attribute.UserPrincipal;
import java.util.Map;
import java.util.Optional;
import jdk.net.ExtendedSocketOptions;

/**
 * The Unix socket by which commands find their node; only for the user that runs the node, and
 * root. A node has it locked ({@link LockFile}) as long as it lives, so that of two nodes one is
 * refused.
 */
public final class ControlSocket implements Closeable {
  private static final int BACKLOG = 64;

  /** The socket of the node that systemd runs. */
  public static final Path OF_SERVICE = Path.of("/run/mirrorctl/node.sock");

  /** What the kernel takes as the path of a Unix socket. */
  private static final int LONGEST_PATH = 107;

  private final Path path;
  private final LockFile lock;
  private final Listener listener;

  private ControlSocket(Path path, LockFile lock, ServerSocketChannel channel) {
    this.path = path;
    this.lock = lock;
    this.listener = Listener.of(channel, new Endpoint.Unix(path));
  }

  /**
   * The socket of a node that has none configured.
   *
   * @param environment of the process
   * @param root whether the process may do anything
   * @throws UncheckedIOException with a {@link CommandException}, if it would be in the home of a
   *     user that has none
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
      return OF_SERVICE;
    }
    if (!home.isAbsolute()) { // Java says "?" if it knows none
      throw new UncheckedIOException(
          new CommandException(
              ExitCode.USAGE,
              "there is no default control socket: this user has no home directory;"
                  + " specify a socket with --socket or MIRRORCTL_SOCKET, or set HOME"));
    }
    return home.resolve(".mirrorctl").resolve("node.sock");
  }

  /** The socket of this process, as a node that has none configured. */
  public static Path defaultPath() {
    return defaultPath(System.getenv(), isRoot(), Path.of(System.getProperty("user.home")));
  }

  /** Where commands look for their node by default. */
  public static Path ofNode() {
    return ofNode(defaultPath(), System.getenv(), isRoot());
  }

  /** Root's login session has a directory of its own, and the service has none. */
  static Path ofNode(Path own, Map<String, String> environment, boolean root) {
    boolean named = !isNullOrEmpty(environment.get("MIRRORCTL_SOCKET"));
    return !root || named || isAnswered(own) ? own : OF_SERVICE;
  }

  private static boolean isRoot() {
    return "root".equals(System.getProperty("user.name"));
  }

  /** Takes the path for this process; refused while another node has it. */
  public static ControlSocket open(Path path) throws IOException {
    checkLength(path);
    Optional<LockFile> taken;
    try {
      Files.createDirectories(
          path.getParent(),
          PosixFilePermissions.asFileAttribute(PosixFilePermissions.fromString("rwx------")));
      if (isAnswered(path)) {
        throw inUse(path);
      }
      taken =
          LockFile.take(
              path,
              PosixFilePermissions.asFileAttribute(PosixFilePermissions.fromString("rw-------")));
    } catch (FileSystemException e) {
      throw new CommandException(
          ExitCode.FAILED,
          "control socket %s: it cannot be made: %s; name a path in a directory you may write with --socket"
              .formatted(path, Failure.of(e).text()),
          e);
    }
    LockFile lock = taken.orElseThrow(() -> inUse(path));
    try {
      removeStale(path);
      return new ControlSocket(path, lock, bind(path));
    } catch (IOException | RuntimeException e) {
      lock.close();
      throw e;
    }
  }

  static void checkLength(Path path) throws CommandException {
    if (path.toString().getBytes(UTF_8).length > LONGEST_PATH) {
      throw new CommandException(
          ExitCode.USAGE,
          ("control socket %s: its path is longer than the kernel limit of %d bytes;"
                  + " specify a shorter one with --socket")
              .formatted(path, LONGEST_PATH));
    }
  }

  private static CommandException inUse(Path path) {
    return new CommandException(
        ExitCode.FAILED,
        "control socket %s: another node uses it; give this one its own with --socket"
            .formatted(path));
  }

  /** Whether somebody listens at the socket. */
  private static boolean isAnswered(Path path) {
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
      channel.bind(UnixDomainSocketAddress.of(path), BACKLOG);
      Files.setPosixFilePermissions(path, PosixFilePermissions.fromString("rw-------"));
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
  void acceptAll(Env env, Listener.Admission admission) {
    listener.acceptAll("control socket", env, admission);
  }

  /**
   * Whether the client runs as the user whose socket this is, or as root. The mode of the file says
   * the same, but for a moment after it was made.
   */
  boolean isForUs(SocketChannel client) throws IOException {
    UserPrincipal user = client.getOption(ExtendedSocketOptions.SO_PEERCRED).user();
    return user.equals(Files.getOwner(path)) || user.getName().equals("root");
  }

  /** Ends {@link #acceptAll}; the path stays taken until {@link #close}. */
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
