package io.mirrorctl.dlm.zookeeper;

import java.util.Optional;

/**
 * The state of one ZooKeeper server, as a client observes it.
 *
 * @param serving whether the server is part of a majority and accepts clients
 * @param fault why the server cannot store data. Only the servers of {@link EnsembleMember} report
 *     this, and they do not count as serving while they do.
 */
public record ServerStatus(boolean serving, Optional<StorageFault> fault) {
  /** The status of a server that works. */
  public static final ServerStatus SERVING = new ServerStatus(true, Optional.empty());

  /** The status of a server that is unreachable, or does not say why it serves no clients. */
  public static final ServerStatus DOWN = new ServerStatus(false, Optional.empty());
}
