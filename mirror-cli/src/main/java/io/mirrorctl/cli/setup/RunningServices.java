package io.mirrorctl.cli.setup;

import io.mirrorctl.attach.AttachmentReloader;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.PlainClientQuery;
import io.mirrorctl.node.answer.ReportedState.OfMember;
import io.mirrorctl.node.daemon.ArraySummary;
import io.mirrorctl.node.daemon.AutostartNames;
import io.mirrorctl.node.daemon.ClusterVersions;
import io.mirrorctl.node.daemon.HostShutdownReadiness;
import io.mirrorctl.node.daemon.KnownServerAddresses;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.control.NodeClient;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.TreeSet;

/** The running nodes, disk servers and attachments of a cluster, as seen from this host. */
interface RunningServices {
  /** Returns the local node's answer to {@code ok-to-stop}. */
  HostShutdownReadiness readiness() throws IOException, InterruptedException;

  /**
   * Returns the arrays that an operator has stopped on the local node. They may still run on other
   * nodes, and {@link #readiness} does not cover them.
   */
  Set<String> stoppedArrays() throws IOException, InterruptedException;

  /** Returns the arrays that run on the local node with all of their copies in sync. */
  Set<String> redundantArrays() throws IOException, InterruptedException;

  /**
   * Returns the URLs of the other nodes, including those that are down, and of the disk servers
   * that the local node knows or uses. A server may be listed more than once.
   */
  List<NbdUri> servers() throws IOException, InterruptedException;

  /** Asks a server about its use of TLS. */
  PlainClientQuery.Report query(NbdUri server, NbdClientTls tls) throws IOException;

  /** Replaces the worker of each attachment on this host with the installed version. */
  void reloadAttachments() throws IOException, InterruptedException;

  /** Describes the outside clients whose files lack a key that this host accepts, with advice. */
  List<String> outdatedClients() throws IOException, InterruptedException;

  /** Returns the builds that the services of the cluster run. */
  ClusterVersions versions() throws IOException, InterruptedException;

  /** Returns the time of a monotonic clock. */
  long millis();

  /** Waits before a check is repeated. */
  void pause() throws InterruptedException;

  /** The real services. */
  record Live(NodeClient node, Env env) implements RunningServices {
    @Override
    public HostShutdownReadiness readiness() throws IOException, InterruptedException {
      return node.call(new NodeRequest.OkToStop());
    }

    @Override
    public Set<String> stoppedArrays() throws IOException, InterruptedException {
      AutostartNames autostart = node.call(new NodeRequest.Autostart());
      Set<String> names = new TreeSet<>(autostart.configured());
      names.addAll(autostart.remembered());
      node.status().forEach(array -> names.remove(array.name()));
      return names;
    }

    @Override
    public Set<String> redundantArrays() throws IOException, InterruptedException {
      Set<String> names = new TreeSet<>();
      node.status().stream()
          .filter(ArraySummary::hasAllMembers)
          .forEach(array -> names.add(array.name()));
      return names;
    }

    @Override
    public List<NbdUri> servers() throws IOException, InterruptedException {
      KnownServerAddresses known = node.call(new NodeRequest.Discover());
      List<String> urls = new ArrayList<>(known.peers());
      urls.addAll(known.disks().values());
      for (ArraySummary array : node.status()) {
        if (array.inSync() > 0) {
          node.call(new NodeRequest.Detail(array.name())).members().stream()
              .filter(member -> !OfMember.FAULTY.matches(member.state()))
              .forEach(member -> urls.add(member.path()));
        }
      }
      return urls.stream().filter(NbdUri::hasNbdScheme).map(NbdUri::parse).toList();
    }

    @Override
    public PlainClientQuery.Report query(NbdUri server, NbdClientTls tls) throws IOException {
      return PlainClientQuery.query(server, NbdClientConfig.DEFAULT.withTls(tls), env);
    }

    @Override
    public void reloadAttachments() throws IOException, InterruptedException {
      AttachmentReloader.reloadAll(env);
    }

    @Override
    public List<String> outdatedClients() throws IOException, InterruptedException {
      return node.call(new NodeRequest.Problems()).problems().stream()
          .filter(ProblemCode.CLIENT_OUTDATED::matches)
          .map(problem -> problem.headline() + " mirrorctl status shows how to issue new files.")
          .toList();
    }

    @Override
    public ClusterVersions versions() throws IOException, InterruptedException {
      return node.call(new NodeRequest.Versions());
    }

    @Override
    public long millis() {
      return env.millis();
    }

    @Override
    public void pause() throws InterruptedException {
      env.sleep(Duration.ofSeconds(1));
    }
  }
}
