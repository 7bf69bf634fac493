package io.mirrorctl.node.daemon.nbd;

import com.google.common.base.Joiner;
import com.google.common.io.Closer;
import io.mirrorctl.cluster.ClusterArray;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.NbdTls;
import io.mirrorctl.nbd.server.NbdExports;
import io.mirrorctl.nbd.server.NbdServer;
import io.mirrorctl.nbd.server.NbdServerConfig;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.Insecure;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.arrays.ProtocolFrontEnd;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import io.mirrorctl.node.daemon.sharing.AttachLocks;
import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.function.IntFunction;
import java.util.function.Supplier;

/**
 * The NBD front end of a node. Each running array is exported under the array's name.
 *
 * <p>Threading: safe to call from any thread.
 */
public final class NbdFrontEnd implements ProtocolFrontEnd {
  private final NodeConfig config;
  private final Optional<Path> controlSocket;
  private final Function<RunningArray, AttachLocks> attachLocks;
  private final IntFunction<String> nodeNames;
  private final Consumer<List<Endpoint>> onServing;
  private final Supplier<Map<String, List<Endpoint>>> nodeAddresses;
  private final Env env;
  private final NbdExports exports;
  private final LunNbdWriteGuard writeGuard;
  private final List<NbdServer> servers = new CopyOnWriteArrayList<>();
  private final LocalNbdSocket localSocket = new LocalNbdSocket();

  /**
   * Creates the front end.
   *
   * @param controlSocket the node's control socket, next to which it opens its {@link
   *     LocalNbdSocket}
   * @param attachLocks creates the locks that decide which hosts may attach an array
   * @param nodeNames returns the name of a node of the cluster
   * @param onServing receives the {@link #addresses} as soon as clients can connect
   * @param nodeAddresses reads the NBD addresses of the cluster's nodes, by node name
   */
  public NbdFrontEnd(
      NodeConfig config,
      Optional<Path> controlSocket,
      Function<RunningArray, AttachLocks> attachLocks,
      IntFunction<String> nodeNames,
      Consumer<List<Endpoint>> onServing,
      Supplier<Map<String, List<Endpoint>>> nodeAddresses,
      Env env) {
    this.nodeAddresses = nodeAddresses;
    this.config = config;
    this.controlSocket = controlSocket;
    this.attachLocks = attachLocks;
    this.nodeNames = nodeNames;
    this.onServing = onServing;
    this.env = env;
    this.exports = config.writeCache() ? new NbdExports() : NbdExports.writingThrough(env);
    this.writeGuard = new LunNbdWriteGuard(exports);
    if (requiresCertificates()) {
      exports.outsideClients().restrictHostsTo(config.allowed());
    }
  }

  private boolean requiresCertificates() {
    return config.tls().mode() == NbdTls.Mode.REQUIRE && config.tls().clientAuthority().isPresent();
  }

  /** Returns the exports, which all NBD servers of the node share. */
  public NbdExports exports() {
    return exports;
  }

  /** Returns the guard that keeps NBD clients from writing to arrays that are iSCSI LUNs. */
  public LunNbdWriteGuard writeGuard() {
    return writeGuard;
  }

  @Override
  public void serve(BooleanSupplier cancelled) throws IOException {
    // The local socket opens first and closes last, so that attachments never settle for TCP.
    controlSocket.ifPresent(path -> localSocket.open(path, exports, env));
    if (!config.nbd().isEmpty()) {
      var _ = listen(config.nbd().toArray(Endpoint[]::new));
    }
    onServing.accept(addresses());
  }

  /**
   * Starts an additional server for all arrays, and returns the addresses to which the server is
   * bound.
   */
  public List<Endpoint> listen(Endpoint... addresses) throws IOException {
    NbdServer server =
        NbdServer.start(
            NbdServerConfig.on(addresses)
                .withTls(config.tls())
                .withAllowed(requiresCertificates() ? List.of() : config.allowed())
                .withInsecure(config.insecure().contains(Insecure.NBD)),
            exports,
            env);
    servers.add(server);
    return server.addresses();
  }

  @Override
  public List<Endpoint> addresses() {
    return servers.stream().flatMap(server -> server.addresses().stream()).toList();
  }

  /**
   * Returns the {@link #addresses}, or the address of the {@link LocalNbdSocket} if there are none.
   */
  public List<Endpoint> attachAddresses() {
    return servers.isEmpty() ? localSocket.addresses() : addresses();
  }

  @Override
  public String readyLineFields() {
    return " nbd=" + Joiner.on(',').join(addresses());
  }

  @Override
  public void offer(RunningArray array) {
    exports.setArray(array.name(), array.uuid());
    exports.setAdmissionCheck(array.name(), array.mirror().incomplete()::clientRefusal);
    writeGuard.export(
        array.uuid(),
        array.name(),
        array.clientDevice(),
        array.mirror()::isNeverWritten,
        attachLocks.apply(array),
        array
            .shared()
            .map(shared -> new NbdIscsiExclusionLock(shared.lockspace(), nodeNames, env)));
  }

  @Override
  public void withdraw(String array) throws InterruptedException {
    exports.remove(array);
  }

  /**
   * Refuses to stop an array if a host has attached it, because the host might have data that it
   * has not written to the array yet.
   */
  @Override
  public void checkUnused(RunningArray array) throws IOException {
    String name = array.name();
    exports.awaitDisconnectedSessions(name);
    Optional<String> host = exports.connectedHost(name, env);
    if (host.isPresent() && !isInUseElsewhere(array)) {
      throw new CommandException(
          ExitCode.PROTECTED,
          ("%1$s cannot be stopped: %2$s has it attached, and a file system on that host"
                  + " would hang; first run on %2$s: mirrorctl detach %1$s. If %2$s is dead, try"
                  + " again in 10 s")
              .formatted(name, host.get()));
    }
  }

  /**
   * Returns whether another node has the array in use. This method refreshes the cluster view
   * first, because the other node might have stopped the array a moment ago.
   */
  private static boolean isInUseElsewhere(RunningArray array) throws IOException {
    Optional<ClusterArray> shared = array.shared();
    if (shared.filter(ClusterArray::isInUseElsewhere).isEmpty()) {
      return false;
    }
    shared.get().catchUp();
    return shared.get().isInUseElsewhere();
  }

  @Override
  public Optional<String> attachedBy(String array) throws IOException {
    exports.awaitDisconnectedSessions(array);
    return exports.attachedBy(array);
  }

  @Override
  public int clientCount(RunningArray array) {
    return exports.clients(array.name()).size();
  }

  @Override
  public boolean clientsCanUse(RunningArray array, int node) {
    return new FailoverCheck(nodeAddresses.get(), address -> FailoverCheck.mayConnect(env, address))
        .canUse(exports.clients(array.name()), nodeNames.apply(node));
  }

  @Override
  public void disconnectClients() throws IOException {
    try (Closer closer = Closer.create()) {
      closer.register(localSocket);
      servers.reversed().forEach(closer::register);
    }
  }
}
