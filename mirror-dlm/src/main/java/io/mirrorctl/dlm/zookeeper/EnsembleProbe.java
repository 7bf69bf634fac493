package io.mirrorctl.dlm.zookeeper;

import io.mirrorctl.dlm.store.StoreException;
import java.io.IOException;
import java.time.Duration;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/** Queries each server of a ZooKeeper ensemble directly, without the session of a store. */
public final class EnsembleProbe {
  /** The time for an election, and for a client to reconnect afterwards. */
  private static final Duration ELECTION_TIME = Duration.ofSeconds(2);

  /** A client needs a second server to survive the loss of the first. */
  private static final int MIN_FAILOVER_SERVERS = 2;

  private EnsembleProbe() {}

  /**
   * Returns the status of each server, keyed by the server's {@code host:port}. This method can
   * block for several seconds.
   */
  public static Map<String, ServerStatus> statuses(ZooKeeperOptions options) throws IOException {
    EnsembleDiagnosis diagnosis = diagnosis(options);
    Map<String, ServerStatus> statuses = new LinkedHashMap<>();
    servers(options).forEach(server -> statuses.put(server, diagnosis.status(server)));
    return statuses;
  }

  /**
   * Returns the build of a server, or empty if it does not serve clients. This method can block for
   * several seconds.
   */
  public static Optional<ServerBuild> build(ZooKeeperOptions options, String server)
      throws IOException {
    return diagnosis(options).build(server);
  }

  /**
   * Returns the approximate time that the ensemble needs to replace a silent leader, if a session
   * with the given timeout may not survive it. This method can block for several seconds.
   */
  public static Optional<Duration> failoverExceeding(Duration session, ZooKeeperOptions options)
      throws IOException {
    List<String> servers = servers(options);
    if (servers.size() < MIN_FAILOVER_SERVERS) {
      return Optional.empty();
    }
    EnsembleDiagnosis diagnosis = diagnosis(options);
    return servers.stream()
        .flatMap(server -> diagnosis.leaderTimeout(server).stream())
        .findFirst()
        .map(ELECTION_TIME::plus)
        .filter(failover -> failover.compareTo(session) > 0);
  }

  /** Returns the {@code host:port} of each current server. */
  public static List<String> servers(ZooKeeperOptions options) {
    return List.of(EnsembleServerTracker.currentServers(options.connectString()).split(",", -1));
  }

  private static EnsembleDiagnosis diagnosis(ZooKeeperOptions options) throws IOException {
    try {
      return new EnsembleDiagnosis(options, ZooKeeperConnector.config(options));
    } catch (StoreException e) {
      throw new IOException(e.getMessage(), e);
    }
  }
}
