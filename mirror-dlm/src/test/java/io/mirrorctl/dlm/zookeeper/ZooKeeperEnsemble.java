package io.mirrorctl.dlm.zookeeper;

import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.FreePorts;
import io.mirrorctl.core.TestTimeout;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.InetAddress;
import java.net.Socket;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.stream.Collectors;
import java.util.stream.IntStream;

/**
 * Three real ZooKeeper servers in separate processes, numbered 0 to 2, that can be killed, paused
 * and restarted. They accept session timeouts from one second up to a test's own timeout.
 */
public final class ZooKeeperEnsemble implements AutoCloseable {
  private static final int SIZE = 3;
  private static final int PORTS_EACH = 3;
  private static final Duration TICK = Duration.ofMillis(500);
  private static final Duration TIMEOUT = TestTimeout.AFTER;
  private static final int SOCKET_MILLIS = 1000;
  private static final List<String> OPTIONS =
      List.of(
          "-Xms32m",
          "-Xmx96m",
          "-Dzookeeper.admin.enableServer=false",
          "-Dzookeeper.4lw.commands.whitelist=*",
          "-Dzookeeper.preAllocSize=1024");

  private final Path directory;
  private final Duration tick;
  private final List<Integer> ports;
  private final ChildJvm[] servers = new ChildJvm[SIZE];

  private ZooKeeperEnsemble(Path directory, Duration tick) {
    this.directory = directory;
    this.tick = tick;
    this.ports = IntStream.range(0, SIZE * PORTS_EACH).mapToObj(_ -> FreePorts.next()).toList();
  }

  /** Starts the servers and waits until all of them serve. */
  public static ZooKeeperEnsemble start(Path directory) {
    return start(directory, TICK);
  }

  /** Starts the servers with the given tick time, and waits until all of them serve. */
  public static ZooKeeperEnsemble start(Path directory, Duration tick) {
    var ensemble = new ZooKeeperEnsemble(directory, tick);
    boolean serving = false;
    try {
      for (int server = 0; server < SIZE; server++) {
        ensemble.configure(server);
        ensemble.start(server);
      }
      ensemble.awaitAll();
      serving = true;
      return ensemble;
    } finally {
      if (!serving) {
        ensemble.close();
      }
    }
  }

  private void configure(int server) {
    List<String> lines = new ArrayList<>();
    lines.add("tickTime=" + tick.toMillis());
    lines.add("maxSessionTimeout=" + TestTimeout.AFTER.toMillis());
    lines.add("initLimit=20");
    lines.add("syncLimit=5");
    lines.add("dataDir=" + home(server));
    lines.add("clientPortAddress=127.0.0.1");
    lines.add("clientPort=" + clientPort(server));
    lines.add("maxClientCnxns=0");
    for (int other = 0; other < SIZE; other++) {
      lines.add(
          "server.%d=127.0.0.1:%d:%d"
              .formatted(
                  other + 1, ports.get(PORTS_EACH * other + 1), ports.get(PORTS_EACH * other + 2)));
    }
    try {
      Files.createDirectories(home(server));
      Files.write(home(server).resolve("zoo.cfg"), lines);
      Files.writeString(home(server).resolve("myid"), Integer.toString(server + 1));
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  private Path home(int server) {
    return directory.resolve("server-" + server);
  }

  private int clientPort(int server) {
    return ports.get(PORTS_EACH * server);
  }

  /** Returns the connect string for all servers. */
  public String connectString() {
    return IntStream.range(0, SIZE).mapToObj(this::connectString).collect(Collectors.joining(","));
  }

  /** Returns the connect string for this server only. */
  public String connectString(int server) {
    return "127.0.0.1:" + clientPort(server);
  }

  /** Starts a server that was killed; see {@link #awaitServing}. */
  public void start(int server) {
    servers[server] =
        ChildJvm.start(
            home(server).resolve("output"),
            QuorumServer.class,
            OPTIONS,
            home(server).resolve("zoo.cfg").toString());
  }

  /** Sends SIGKILL to a server. */
  public void kill(int server) {
    servers[server].kill();
  }

  /** Sends SIGSTOP to a server. */
  public void pause(int server) {
    servers[server].pause();
  }

  /** Sends SIGCONT to a server. */
  public void resume(int server) {
    servers[server].resume();
  }

  public boolean isAlive(int server) {
    return servers[server].isAlive();
  }

  /** Waits until there is a leader, and returns its number. */
  public int leader() {
    return awaitMode("leader");
  }

  /** Waits until there is a follower, and returns its number. */
  public int follower() {
    return awaitMode("follower");
  }

  /** Waits until the server serves clients. */
  public void awaitServing(int server) {
    await().atMost(TIMEOUT).until(() -> mode(server).isPresent());
  }

  /** Waits until all servers serve clients. */
  public void awaitAll() {
    IntStream.range(0, SIZE).forEach(this::awaitServing);
  }

  private int awaitMode(String wanted) {
    return await()
        .atMost(TIMEOUT)
        .until(
            () ->
                IntStream.range(0, SIZE)
                    .filter(server -> mode(server).filter(wanted::equals).isPresent())
                    .findFirst(),
            found -> found.isPresent())
        .getAsInt();
  }

  /** Returns "leader" or "follower", or empty if the server is not serving. */
  private Optional<String> mode(int server) {
    if (!servers[server].isAlive()) {
      return Optional.empty();
    }
    try (var socket = new Socket(InetAddress.getLoopbackAddress(), clientPort(server))) {
      socket.setSoTimeout(SOCKET_MILLIS);
      socket.getOutputStream().write("srvr".getBytes(StandardCharsets.US_ASCII));
      String answer = new String(socket.getInputStream().readAllBytes(), StandardCharsets.US_ASCII);
      return answer
          .lines()
          .filter(line -> line.startsWith("Mode: "))
          .map(line -> line.substring("Mode: ".length()))
          .findFirst();
    } catch (IOException _) {
      return Optional.empty();
    }
  }

  @Override
  public void close() {
    for (ChildJvm server : servers) {
      if (server != null) {
        server.kill();
      }
    }
  }
}
