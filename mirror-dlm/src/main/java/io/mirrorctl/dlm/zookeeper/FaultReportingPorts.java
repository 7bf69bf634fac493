package io.mirrorctl.dlm.zookeeper;

import java.io.IOException;
import java.net.InetSocketAddress;
import java.util.ArrayList;
import java.util.List;
import org.apache.zookeeper.server.ServerCnxnFactory;
import org.apache.zookeeper.server.quorum.QuorumPeerConfig;
import org.jspecify.annotations.Nullable;

/**
 * The client ports of a server that cannot start yet. They are opened by the first {@link #report}.
 *
 * <p>Threading: confined to one thread.
 */
final class FaultReportingPorts implements AutoCloseable {
  private final QuorumPeerConfig config;
  private final List<ServerCnxnFactory> ports = new ArrayList<>();
  private @Nullable StorageFault reported;

  FaultReportingPorts(QuorumPeerConfig config) {
    this.config = config;
  }

  /**
   * Reports the fault to every client that queries the server's status.
   *
   * @throws IOException if a port is in use, for example by another server with the same directory
   */
  void report(StorageFault fault) throws IOException {
    if (reported == null) {
      open(config.getClientPortAddress(), false);
      open(config.getSecureClientPortAddress(), true);
    }
    if (reported != fault) {
      reported = fault;
      var server = new FaultReportingServer(fault);
      ports.forEach(port -> port.setZooKeeperServer(server));
    }
  }

  private void open(@Nullable InetSocketAddress address, boolean secure) throws IOException {
    if (address != null) {
      ServerCnxnFactory port = ServerCnxnFactory.createFactory();
      port.configure(
          address, config.getMaxClientCnxns(), config.getClientPortListenBacklog(), secure);
      port.start();
      ports.add(port);
    }
  }

  @Override
  public void close() {
    ports.forEach(ServerCnxnFactory::shutdown);
  }
}
