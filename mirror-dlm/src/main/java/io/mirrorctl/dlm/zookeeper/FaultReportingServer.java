package io.mirrorctl.dlm.zookeeper;

import java.io.IOException;
import org.apache.zookeeper.proto.ConnectRequest;
import org.apache.zookeeper.server.ServerCnxn;
import org.apache.zookeeper.server.ServerStats;
import org.apache.zookeeper.server.ZKDatabase;
import org.apache.zookeeper.server.ZooKeeperServer;
import org.apache.zookeeper.server.command.AbstractFourLetterCommand;

/**
 * A stand-in that takes the new connections on the client ports of a server that cannot store data.
 * It refuses sessions, and adds the fault to the response to ZooKeeper's status command, {@code
 * srvr}. That response also contains ZooKeeper's sentence for a server that does not serve, so that
 * nodes of earlier releases do not count the server either.
 */
final class FaultReportingServer extends ZooKeeperServer {
  /** The text that precedes the name of the {@link StorageFault} in the response. */
  static final String FAULT_PREFIX = "Storage fault: ";

  private final ServerStats status;

  FaultReportingServer(StorageFault fault) {
    setZKDatabase(new ZKDatabase(null));
    status =
        new ServerStats(this) {
          @Override
          public String toString() {
            return AbstractFourLetterCommand.ZK_NOT_SERVING + "\n" + FAULT_PREFIX + fault + "\n";
          }
        };
  }

  /** Returns true, because ZooKeeper prints the status only of a running server. */
  @Override
  public boolean isRunning() {
    return true;
  }

  @Override
  public ServerStats serverStats() {
    return status;
  }

  @Override
  public void processConnectRequest(ServerCnxn connection, ConnectRequest request)
      throws IOException {
    throw new IOException("this server cannot store data, so it accepts no sessions");
  }
}
