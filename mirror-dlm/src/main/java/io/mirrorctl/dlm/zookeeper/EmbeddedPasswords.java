package io.mirrorctl.dlm.zookeeper;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static java.util.Objects.requireNonNull;

import com.google.common.base.Splitter;
import com.google.common.net.InetAddresses;
import io.mirrorctl.core.block.PrivateFiles;
import io.mirrorctl.core.block.SizeLimitedFileIo;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.StateHome;
import io.mirrorctl.dlm.log.Slf4jLoggerBridge;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;

/**
 * The credentials of the running {@link EmbeddedZooKeeper} servers of this user, by address. Other
 * processes find them in the user's state directory, where each server has a file that identifies
 * its process and contains its {@code name:password}. The file of a process that has ended is
 * ignored, so that the next program to listen on the port does not receive the password.
 *
 * <p>Threading: thread-safe.
 */
final class EmbeddedPasswords {
  private static final System.Logger LOG = Slf4jLoggerBridge.of(EmbeddedPasswords.class);
  private static final Map<String, String> IN_PROCESS = new ConcurrentHashMap<>();

  /** The targets of the {@link TcpProxy} instances of this process, by their own address. */
  private static final Map<String, String> PROXIES = new ConcurrentHashMap<>();

  /**
   * The prefix of a placeholder, which cannot be mistaken for credentials because it has no colon.
   */
  private static final String STARTING = "starting ";

  private static final Path BOOT_ID = Path.of("/proc/sys/kernel/random/boot_id");
  private static final Duration POLL_INTERVAL = Duration.ofMillis(20);
  private static final long MAX_START_MILLIS = 60_000;

  private EmbeddedPasswords() {}

  /**
   * Returns the {@code name:password} of the server at {@code host:port}, if it is embedded. Blocks
   * while a server is {@linkplain #newPlaceholder starting} there.
   */
  static Optional<String> find(String server) throws InterruptedException {
    Env env = Env.system();
    long deadline = env.millis() + MAX_START_MILLIS;
    while (true) {
      Optional<String> found = lookUp(server);
      if (found.isEmpty() || !found.get().startsWith(STARTING)) {
        return found;
      }
      if (env.millis() > deadline) {
        return Optional.empty();
      }
      env.sleep(POLL_INTERVAL);
    }
  }

  /**
   * Returns what a server publishes until it has bound its port. If the port belongs to another
   * server, a node with the real password would lock that server's nodes out of their entries.
   */
  static String newPlaceholder() {
    return STARTING + Env.system().randomUuid();
  }

  /** Returns whether a server runs or is starting at the address. */
  static boolean isPublished(String server) {
    return lookUp(server).isPresent();
  }

  private static Optional<String> lookUp(String server) {
    String key = key(PROXIES.getOrDefault(server, server));
    return Optional.ofNullable(IN_PROCESS.get(key))
        .or(() -> file(key).flatMap(EmbeddedPasswords::read));
  }

  private static Optional<String> read(Path file) {
    try {
      List<String> lines = SizeLimitedFileIo.readText(file).lines().toList();
      return lines.size() == 3 && startOf(Long.parseLong(lines.getFirst())).equals(lines.get(1))
          ? Optional.of(lines.getLast())
          : Optional.empty();
    } catch (IOException | NumberFormatException _) {
      return Optional.empty();
    }
  }

  /**
   * Returns a line that distinguishes a running process from all others that have had its ID.
   *
   * @throws IOException if the process does not exist
   */
  static String startOf(long pid) throws IOException {
    if (!Files.exists(BOOT_ID)) {
      return ProcessHandle.of(pid)
          .flatMap(process -> process.info().startInstant())
          .orElseThrow(() -> new IOException("the start time of process " + pid + " is unknown"))
          .toString();
    }
    // On Linux, two JVMs disagree about startInstant if the clock was set between their starts.
    String stat = Files.readString(Path.of("/proc/" + pid + "/stat"), ISO_8859_1);
    // The start time is the 20th field after the program's name, which can contain any character.
    List<String> fields = Splitter.on(' ').splitToList(stat.substring(stat.lastIndexOf(')') + 2));
    return Files.readString(BOOT_ID).strip() + " " + fields.get(19);
  }

  /**
   * Announces a server's credentials.
   *
   * @param toOtherProcesses whether to write them to the state directory too
   */
  static void publish(String server, String credentials, boolean toOtherProcesses) {
    IN_PROCESS.put(key(server), credentials);
    Optional<Path> file = file(key(server));
    if (!toOtherProcesses || file.isEmpty()) {
      return;
    }
    try {
      Path directory = requireNonNull(file.get().getParent());
      PrivateFiles.createDirectories(directory);
      long pid = ProcessHandle.current().pid();
      String text = pid + "\n" + startOf(pid) + "\n" + credentials + "\n";
      Path temporary = Files.createTempFile(directory, null, null); // Its mode is 0600.
      Files.writeString(temporary, text);
      Files.move(temporary, file.get(), StandardCopyOption.ATOMIC_MOVE);
    } catch (IOException e) {
      LOG.log(
          Level.WARNING,
          "cannot store the password of the embedded ZooKeeper at {0}: {1}; nodes in other"
              + " processes need --zookeeper-user with the file {2} of its data directory",
          server,
          e,
          ZooKeeperDataDirectory.USER_FILE);
    }
  }

  /** Reverses {@link #publish}, unless another server has taken the address. */
  static void withdraw(String server, String credentials) {
    IN_PROCESS.remove(key(server), credentials);
    Optional<Path> own =
        file(key(server)).filter(file -> read(file).equals(Optional.of(credentials)));
    try {
      if (own.isPresent()) {
        Files.deleteIfExists(own.get());
      }
    } catch (IOException _) {
      // The file is ignored once this process has ended.
    }
  }

  static void addProxy(String proxy, String server) {
    PROXIES.put(proxy, server);
  }

  static void removeProxy(String proxy) {
    PROXIES.remove(proxy);
  }

  private static Optional<Path> file(String key) {
    // The name of a cluster, whose data may be in the same directory, cannot begin with a dot.
    return StateHome.ofCurrentUser()
        .filter(_ -> key.matches("[\\w.:-]+"))
        .map(home -> home.resolve("mirrorctl", ".zookeeper-passwords", key));
  }

  /** Returns the same text for all spellings of an address. */
  private static String key(String server) {
    int colon = server.lastIndexOf(':');
    String host = server.substring(0, colon).replaceAll("[\\[\\]]", "");
    if (InetAddresses.isInetAddress(host)) {
      host = InetAddresses.toAddrString(InetAddresses.forString(host));
    }
    return (host.equals("localhost") ? "127.0.0.1" : host) + server.substring(colon);
  }
}
