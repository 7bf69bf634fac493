package io.mirrorctl.cli.attach;

import io.mirrorctl.attach.failover.FailoverConfig;
import io.mirrorctl.cli.command.base.WaitReasonPrinter;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.CommandFailure;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.KnownServerAddresses;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.control.NodeClient;
import io.mirrorctl.node.daemon.nbd.LocalNbdSocket;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.function.Supplier;

/**
 * The nodes through which an array can be attached, as reported by the local node.
 *
 * @param nodes the local node, followed by the other nodes of its cluster if the array is shared
 * @param tls the local node's client certificates
 */
public record AttachNodeList(List<NbdUri> nodes, NbdClientTls tls) {
  private static final Duration RETRY_INTERVAL = Duration.ofSeconds(1);

  /**
   * Returns the nodes that the user has listed with {@code --nbd}, or else those that the local
   * node reports; see {@link #discover}.
   *
   * @param tls the certificates on the command line, which replace those of the local node
   */
  static AttachNodeList of(
      List<String> addresses,
      NbdClientTls tls,
      Supplier<NodeClient> local,
      String array,
      boolean wait,
      Console console)
      throws IOException, InterruptedException {
    if (addresses.isEmpty()) {
      AttachNodeList found = discover(local, array, wait, console);
      return tls.equals(NbdClientTls.DEFAULT) ? found : new AttachNodeList(found.nodes(), tls);
    }
    try {
      return new AttachNodeList(
          addresses.stream().map(address -> uri(address, array)).toList(), tls);
    } catch (IllegalArgumentException e) {
      throw new CommandException(ExitCode.USAGE, "--nbd: " + e.getMessage(), e);
    }
  }

  /**
   * Queries the local node.
   *
   * @param wait whether to retry until the node is running and has joined its cluster
   */
  static AttachNodeList discover(
      Supplier<NodeClient> local, String array, boolean wait, Console console)
      throws IOException, InterruptedException {
    boolean reported = false;
    while (true) {
      NodeClient node = local.get();
      try (var _ =
          WaitReasonPrinter.start(console, node)) { // A starting node replies when it is ready.
        return query(node, array);
      } catch (CommandException | NodeClient.NodeDisconnectedException e) {
        ExitCode code = CommandFailure.of(e).code();
        String reason =
            e.getMessage()
                + (code == ExitCode.NO_NODE ? ", or the address of a node with --nbd" : "");
        if (!wait || code == ExitCode.USAGE) {
          throw new CommandException(code, reason, e);
        }
        if (!reported) {
          console.note("%s: waits for a node: %s", array, reason);
          reported = true;
        }
      }
      Env.system().sleep(RETRY_INTERVAL);
    }
  }

  /** Queries a node once. */
  public static AttachNodeList query(NodeClient node, String array)
      throws IOException, InterruptedException {
    List<String> localAddresses = node.call(new NodeRequest.NbdAddresses());
    if (localAddresses.isEmpty()) {
      throw new CommandException(
          ExitCode.FAILED,
          "the node serves no arrays over NBD; restart it with --nbd ADDR, or pass"
              + " the address of another node to this command with --nbd");
    }
    Optional<KnownServerAddresses> topology = topology(node, array);
    boolean tls = topology.filter(KnownServerAddresses::requiresTls).isPresent();
    List<NbdUri> nodes = new ArrayList<>();
    Path socket = LocalNbdSocket.pathFor(node.socket().toAbsolutePath());
    for (String address : localAddresses) {
      NbdUri uri = uri(address, array).withTls(tls);
      nodes.add(
          uri.address().equals(new Endpoint.Unix(socket)) ? uri : uri.withLocalSocket(socket));
    }
    // On another node, the name of an array that is not shared would refer to different data.
    topology
        .filter(known -> known.sharedArrays().contains(array))
        .ifPresent(known -> known.peers().forEach(peer -> nodes.add(uri(peer, array))));
    return new AttachNodeList(
        nodes, topology.map(KnownServerAddresses::clientTls).orElse(NbdClientTls.DEFAULT));
  }

  /**
   * Returns the cluster topology that the node reports. The result is empty if the array is not
   * clustered and the node is currently not a member of its cluster.
   */
  private static Optional<KnownServerAddresses> topology(NodeClient node, String array)
      throws IOException, InterruptedException {
    try {
      return Optional.of(node.call(new NodeRequest.Discover()));
    } catch (CommandException e) {
      if (node.call(new NodeRequest.Detail(array)).bitmap().kind().equals("clustered")) {
        throw e;
      }
      return Optional.empty();
    }
  }

  /** Returns this list as the failover supervisor stores it. */
  public FailoverConfig.Nodes forFailover() {
    return new FailoverConfig.Nodes(nodes, tls);
  }

  /**
   * Returns the URI of an array at a node's address or URL. The path of a socket becomes absolute,
   * because the attachment runs in another directory.
   */
  static NbdUri uri(String address, String array) {
    if (NbdUri.hasNbdScheme(address)) {
      NbdUri uri = NbdUri.parse(address);
      return new NbdUri(
          uri.tls(),
          uri.address().fromAnywhere(),
          array,
          uri.tlsHostname(),
          false,
          uri.localSocket());
    }
    Endpoint endpoint = Endpoint.parse(address).fromAnywhere();
    if (endpoint instanceof Endpoint.Tcp(String host, int port) && host.isEmpty()) {
      endpoint = new Endpoint.Tcp("localhost", port);
    }
    return new NbdUri(false, endpoint, array, Optional.empty());
  }
}
