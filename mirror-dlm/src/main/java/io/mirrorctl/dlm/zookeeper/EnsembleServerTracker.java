package io.mirrorctl.dlm.zookeeper;

import static io.mirrorctl.dlm.zookeeper.EnsembleConfiguration.isLoopback;

import io.mirrorctl.dlm.log.Slf4jLoggerBridge;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.net.InetSocketAddress;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Stream;
import org.apache.zookeeper.KeeperException.Code;
import org.apache.zookeeper.WatchedEvent;
import org.apache.zookeeper.Watcher;
import org.apache.zookeeper.ZooKeeper;

/**
 * A tracker for the current servers of a ZooKeeper ensemble. The set of servers can change, because
 * dynamic reconfiguration can replace them one by one. The tracker starts with the locally
 * configured list of servers. A server that joins the ensemble is added only if it responds at its
 * configured address. An address that this host cannot reach is therefore never added. A server
 * that leaves the ensemble is removed.
 *
 * <p>Threading: safe to call from any thread.
 */
final class EnsembleServerTracker {
  private static final System.Logger LOG = Slf4jLoggerBridge.of(EnsembleServerTracker.class);

  /**
   * The known ensembles, keyed by the configured connect string. The map is process-wide because
   * new sessions need the current servers too.
   */
  private static final Map<String, EnsembleState> ENSEMBLES = new ConcurrentHashMap<>();

  /**
   * The known state of an ensemble.
   *
   * @param servers the servers to connect to
   * @param members the servers as named in the ensemble's configuration
   */
  private record EnsembleState(long version, List<String> servers, Set<String> members) {
    static EnsembleState initial(List<String> configured, EnsembleConfiguration configuration) {
      return new EnsembleState(configuration.version(), configured, configuration.members());
    }
  }

  private final String configured;
  private final ZooKeeper session;
  private final ZooKeeperOptions options;
  private final EnsembleDiagnosis diagnosis;
  private String sessionServers; // Guarded by KNOWN.

  EnsembleServerTracker(
      String configured, ZooKeeper session, ZooKeeperOptions options, EnsembleDiagnosis diagnosis) {
    this.configured = configured;
    this.session = session;
    this.options = options;
    this.diagnosis = diagnosis;
    this.sessionServers = options.connectString();
  }

  /**
   * Returns the current servers of the ensemble that was configured with the given connect string.
   */
  static String currentServers(String configured) {
    EnsembleState known = ENSEMBLES.get(configured);
    return known == null ? configured : String.join(",", known.servers);
  }

  /**
   * Returns whether the ensemble's configuration has been read, so that changes to it will be
   * detected.
   */
  static boolean isKnown(String configured) {
    return ENSEMBLES.containsKey(configured);
  }

  /**
   * Starts watching the ensemble's configuration, so that the session's list of servers is updated
   * when the configuration changes.
   */
  void watchConfiguration() {
    session.getConfig(
        (Watcher) this::onWatchEvent,
        (code, _, _, data, _) -> {
          if (code == Code.OK.intValue() && data != null && data.length > 0) {
            String text = new String(data, StandardCharsets.UTF_8);
            Thread.ofPlatform()
                .name("zookeeper-servers")
                .daemon(true)
                .start(() -> onConfiguration(text));
          } else if (code == Code.CONNECTIONLOSS.intValue() && session.getState().isAlive()) {
            // The retry waits for the next connection. Without a retry, no further configuration
            // change would be reported.
            watchConfiguration();
          }
        },
        null);
  }

  private void onWatchEvent(WatchedEvent event) {
    if (event.getType() == Watcher.Event.EventType.NodeDataChanged) {
      watchConfiguration();
    }
  }

  private void onConfiguration(String text) {
    boolean local = servers(configured).anyMatch(server -> isLoopback(host(server)));
    var configuration = EnsembleConfiguration.parse(text, securePort(), local);
    synchronized (ENSEMBLES) {
      EnsembleState before = ENSEMBLES.get(configured);
      if (before == null) {
        ENSEMBLES.put(
            configured, EnsembleState.initial(servers(configured).toList(), configuration));
      } else if (configuration.version() > before.version) {
        ENSEMBLES.put(configured, applyConfiguration(before, configuration));
      }
      updateSessionServers(currentServers(configured));
    }
  }

  /**
   * Returns the TLS port, if TLS is used. The servers whose TLS port the configuration does not
   * list are assumed to use the same one.
   */
  private Optional<String> securePort() {
    return options.tls().map(_ -> port(servers(configured).findFirst().orElseThrow()));
  }

  private EnsembleState applyConfiguration(
      EnsembleState before, EnsembleConfiguration configuration) {
    Set<String> members = new LinkedHashSet<>();
    List<String> servers = new ArrayList<>(before.servers);
    for (String member : configuration.members()) {
      if (before.members.contains(member) || diagnosis.isUp(member)) {
        members.add(member);
      } else {
        LOG.log(
            Level.WARNING, "ZooKeeper has a new server {0}, which this host cannot reach", member);
      }
    }
    for (String member : members) {
      if (!before.members.contains(member)
          && servers.stream().noneMatch(server -> isSame(server, member))) {
        servers.add(member);
      }
    }
    for (String member : before.members) {
      if (!configuration.members().contains(member)) {
        servers.removeIf(server -> isSame(server, member));
      }
    }
    return new EnsembleState(
        configuration.version(),
        servers.isEmpty() ? before.servers : List.copyOf(servers),
        members);
  }

  private void updateSessionServers(String servers) {
    if (!servers.equals(sessionServers)) {
      LOG.log(
          Level.WARNING,
          "the ZooKeeper servers have changed to {0}; before you restart this process,"
              + " update its configuration, which still lists {1}",
          servers,
          configured);
      try {
        session.updateServerList(servers);
        sessionServers = servers;
      } catch (IOException e) {
        LOG.log(
            Level.WARNING, "cannot switch to the new ZooKeeper servers %s".formatted(servers), e);
      }
    }
  }

  private static Stream<String> servers(String connectString) {
    return Stream.of(connectString.split(",", -1));
  }

  private static String host(String server) {
    return server.substring(0, server.lastIndexOf(':'));
  }

  private static String port(String server) {
    return server.substring(server.lastIndexOf(':') + 1);
  }

  private static boolean isSame(String server, String other) {
    return server.equals(other) || address(server).equals(address(other));
  }

  private static InetSocketAddress address(String server) {
    return new InetSocketAddress(host(server), Integer.parseInt(port(server)));
  }
}
