package io.mirrorctl.kubernetes.node;

import io.mirrorctl.cli.attach.AttachNodeList;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.client.FailoverClient;
import io.mirrorctl.nbd.failover.FailoverCommands;
import io.mirrorctl.nbd.failover.FailoverRequest;
import io.mirrorctl.nbd.failover.FailoverView;
import java.io.IOException;
import java.util.List;

/** Connections through which the driver reads and changes failover records. */
public final class FailoverRecords implements AutoCloseable {
  private final List<FailoverClient> clients;

  public FailoverRecords(AttachNodeList nodes, Env env) {
    clients = nodes.forFailover().clients(env);
  }

  /** Executes a request. It fails unless a node has contact with ZooKeeper. */
  public FailoverView run(FailoverRequest request) throws IOException, InterruptedException {
    return FailoverCommands.run(clients, request);
  }

  @Override
  public void close() {
    clients.forEach(FailoverClient::close);
  }
}
