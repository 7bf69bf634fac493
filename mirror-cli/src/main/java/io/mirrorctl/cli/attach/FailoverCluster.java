package io.mirrorctl.cli.attach;

import io.mirrorctl.attach.failover.FailoverConfig;
import io.mirrorctl.attach.failover.FailoverConfig.Nodes;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.nbd.client.FailoverClient;
import io.mirrorctl.nbd.failover.FailoverCommands;
import io.mirrorctl.nbd.failover.FailoverRecord;
import io.mirrorctl.nbd.failover.FailoverRequest;
import io.mirrorctl.nbd.failover.FailoverView;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.control.NodeClient;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.UUID;

/** A command's access to the failover record of one array. */
final class FailoverCluster implements AutoCloseable {
  private static final Duration POLL_INTERVAL = Duration.ofMillis(200);

  /** How long a waiting command tolerates that no node responds, which covers an election. */
  private static final Duration OUTAGE_TIMEOUT = Duration.ofMinutes(1);

  /** How long a request is repeated while the nodes respond, but cannot reach ZooKeeper. */
  private static final Duration RECONNECTION_TIMEOUT = Duration.ofSeconds(20);

  private final UUID uuid;
  private final List<FailoverClient> clients;
  private final Env env;

  FailoverCluster(UUID uuid, Nodes nodes, Env env) {
    this.uuid = uuid;
    this.clients = nodes.clients(env);
    this.env = env;
  }

  /**
   * Connects through the local node. A candidate also knows the other nodes, so it does not depend
   * on a local one.
   */
  static FailoverCluster open(String array, NodeClient node, Env env)
      throws IOException, InterruptedException {
    try {
      UUID uuid = MdUuid.parse(node.call(new NodeRequest.Detail(array)).uuid());
      return new FailoverCluster(uuid, AttachNodeList.query(node, array).forFailover(), env);
    } catch (CommandException e) {
      Optional<FailoverConfig> config = new FailoverUnits(HostSystem.local(), array).config();
      return new FailoverCluster(
          config.orElseThrow(() -> e).uuid(), config.get().currentNodes(), env);
    }
  }

  UUID uuid() {
    return uuid;
  }

  /** Executes a request, and returns the record after it. */
  FailoverRecord run(FailoverRequest request) throws IOException, InterruptedException {
    return view(request).record();
  }

  private FailoverView view(FailoverRequest request) throws IOException, InterruptedException {
    long deadline = env.millis() + RECONNECTION_TIMEOUT.toMillis();
    while (true) {
      try {
        return FailoverCommands.run(clients, request);
      } catch (FailoverCommands.RefusedException e) {
        throw new CommandException(ExitCode.FAILED, String.valueOf(e.getMessage()), e);
      } catch (FailoverCommands.UnavailableException e) {
        if (env.millis() >= deadline) {
          throw e;
        }
        env.sleep(POLL_INTERVAL);
      }
    }
  }

  FailoverRecord read() throws IOException, InterruptedException {
    return run(new FailoverRequest.Read(uuid));
  }

  /** Checks that no node runs release 0.6. Those nodes do not even know this request. */
  void requireCurrentRelease() throws IOException, InterruptedException {
    try {
      var _ = run(new FailoverRequest.CheckRelease(uuid));
    } catch (CommandException | FailoverCommands.UnavailableException e) {
      throw e;
    } catch (IOException e) {
      var _ = read();
      throw new CommandException(
          ExitCode.FAILED,
          "the nodes run release 0.6, which does not support these failover settings; first run mirrorctl upgrade on all hosts",
          e);
    }
  }

  /** Waits briefly, and reads the record again. */
  FailoverView poll() throws IOException, InterruptedException {
    long deadline = env.millis() + OUTAGE_TIMEOUT.toMillis();
    while (true) {
      env.sleep(POLL_INTERVAL);
      try {
        return view(new FailoverRequest.Read(uuid));
      } catch (IOException e) {
        if (env.millis() > deadline) {
          throw e;
        }
      }
    }
  }

  @Override
  public void close() {
    clients.forEach(FailoverClient::close);
  }
}
