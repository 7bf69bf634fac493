package io.mirrorctl.node.daemon.process;

import static java.util.stream.Collectors.joining;

import com.google.common.io.Closer;
import io.mirrorctl.core.array.ArrayCreation;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.NewArray;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.HostName;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.net.TlsKeys;
import io.mirrorctl.node.answer.CommandFailure;
import io.mirrorctl.node.cluster.ClusterMembership;
import io.mirrorctl.node.daemon.ArrayNameValidator;
import io.mirrorctl.node.daemon.FileSystemUsage;
import io.mirrorctl.node.daemon.HttpAddress;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.NodeEvent;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.Problem;
import io.mirrorctl.node.daemon.arrays.ArrayScanCommand;
import io.mirrorctl.node.daemon.arrays.PeerAddedDiskLocator;
import io.mirrorctl.node.daemon.arrays.ProtocolFrontEnd;
import io.mirrorctl.node.daemon.arrays.RestartTolerantArrayDevice;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import io.mirrorctl.node.daemon.arrays.RunningArrayRegistry;
import io.mirrorctl.node.daemon.arrays.SlotOwnerLookup;
import io.mirrorctl.node.daemon.commands.NodeRequestDispatcher;
import io.mirrorctl.node.daemon.control.ControlServer;
import io.mirrorctl.node.daemon.control.ControlSocketFile;
import io.mirrorctl.node.daemon.disks.AutoAssemblyDecision;
import io.mirrorctl.node.daemon.disks.ConcurrentDiskAccessCheck;
import io.mirrorctl.node.daemon.disks.DiskOpener;
import io.mirrorctl.node.daemon.disks.OpenDiskSet;
import io.mirrorctl.node.daemon.events.EventFeed;
import io.mirrorctl.node.daemon.health.ArrayHolderMonitor;
import io.mirrorctl.node.daemon.health.NodeHealthMonitor;
import io.mirrorctl.node.daemon.inventory.ClientRegistry;
import io.mirrorctl.node.daemon.inventory.NodeAddressRegistry;
import io.mirrorctl.node.daemon.inventory.RememberedArrays;
import io.mirrorctl.node.daemon.inventory.RememberedSyncLimits;
import io.mirrorctl.node.daemon.inventory.ShortDiskNameReader;
import io.mirrorctl.node.daemon.iscsi.IscsiFrontEnd;
import io.mirrorctl.node.daemon.nbd.NbdFrontEnd;
import io.mirrorctl.node.daemon.nbd.SnapshotExports;
import io.mirrorctl.node.daemon.status.HttpEndpoint;
import io.mirrorctl.node.daemon.status.NodeStatusPublisher;
import io.mirrorctl.node.daemon.sync.ClientLoadMonitor;
import io.mirrorctl.node.daemon.traffic.TrafficMonitor;
import io.mirrorctl.node.daemon.volumes.NodeVolumes;
import io.mirrorctl.node.daemon.why.LockAndWaitReportCollector;
import java.io.Closeable;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.lang.System.Logger.Level;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;

/**
 * A running mirrorctl node. A node runs arrays, alone or together with the other nodes of its
 * cluster. It exports the arrays over NBD, and executes the commands that arrive over the control
 * socket.
 *
 * <p>Threading: thread-safe. Failure: if {@link #start} fails, it releases everything that it has
 * acquired.
 */
public final class NodeDaemon implements Closeable {
  private static final System.Logger LOG = System.getLogger(NodeDaemon.class.getName());

  private final NodeConfig config;
  private final Optional<ControlSocketFile> socket;
  private final Optional<HttpEndpoint> http;
  private final Optional<ClusterMembership> membership;
  private final EventFeed events;
  private final Env env;
  private final NodeCore core;
  private final RunningArrayRegistry arrays;
  private final NodeVolumes volumes;
  private final NbdFrontEnd nbd;
  private final SnapshotExports snapshotExports;
  private final IscsiFrontEnd iscsi;
  private final LockAndWaitReportCollector waitReports;
  private final NodeHealthMonitor health;
  private final NodeStatusPublisher status;
  private final RememberedSyncLimits syncLimits;
  private final ClientLoadMonitor clientLoad;
  private final ClientRegistry clients;
  private final NodeRequestDispatcher dispatcher;
  private final Optional<ControlServer> control;
  private boolean closed;

  /** Creates the node's components in dependency order. */
  NodeDaemon(
      NodeConfig config,
      Optional<ControlSocketFile> socket,
      Optional<HttpEndpoint> http,
      Optional<ClusterMembership> membership,
      EventFeed events,
      Env env) {
    this.config = config;
    this.socket = socket;
    this.http = http;
    this.membership = membership;
    this.events = events;
    this.env = env;
    this.core =
        new NodeCore(config, socket(), membership, NodeCore.Access.of(config, env), events, env);
    this.arrays = core.arrays();
    this.volumes = core.volumes();
    this.nbd = core.nbd();
    this.snapshotExports = new SnapshotExports(config, socket(), env);
    this.iscsi = core.iscsi();
    RememberedArrays remembered = core.remembered();
    NodeAddressRegistry addressRegistry = core.addressRegistry();
    PeerAddedDiskLocator peerDiskLocator = core.peerDiskLocator();
    var scanningNode =
        new AutoAssemblyDecision.ScanningNode(
            membership.map(ClusterMembership::cluster), HostName.local());
    var slots = new SlotOwnerLookup(config.name(), membership);
    this.waitReports =
        new LockAndWaitReportCollector(
            slots, arrays, peerDiskLocator, iscsi::forwardedCommands, env);
    this.health =
        new NodeHealthMonitor(
            config,
            membership,
            arrays,
            iscsi,
            new ShortDiskNameReader(addressRegistry, membership),
            new ArrayHolderMonitor(
                arrays,
                nbd.exports(),
                array -> core.failover().flatMap(records -> records.view(array)),
                env),
            addressRegistry::nbdAddresses,
            events,
            env);
    health.watchPools(volumes::report);
    this.clients =
        new ClientRegistry(config, membership, arrays, nbd.exports(), nbd::addresses, env);
    health.watchClients(clients::outdated);
    var traffic = new TrafficMonitor(config.name(), membership, arrays, health, env);
    this.status =
        new NodeStatusPublisher(
            config, slots, arrays, remembered, iscsi, waitReports, health, traffic, events, env);
    this.syncLimits = new RememberedSyncLimits(config, membership, arrays, env);
    this.clientLoad = new ClientLoadMonitor(membership, arrays, volumes::poolsOf, env);
    this.dispatcher =
        new NodeRequestDispatcher(
            config,
            slots,
            arrays,
            new ArrayScanCommand(
                config.name(), config.scan(), core.catalog(), scanningNode, arrays, env),
            iscsi,
            waitReports,
            health,
            traffic,
            peerDiskLocator,
            remembered,
            syncLimits,
            volumes,
            addressRegistry,
            nbd::attachAddresses,
            snapshotExports,
            clients,
            events,
            env);
    this.control = socket.map(open -> new ControlServer(open, dispatcher::serve, env));
  }

  /** Starts a node. The node is serving when this method returns. */
  public static NodeDaemon start(NodeConfig config, Env env)
      throws IOException, InterruptedException {
    return start(config, env, () -> false);
  }

  /**
   * Starts a node like {@link #start(NodeConfig, Env)}, but allows the caller to cancel the
   * startup. If the startup is cancelled, this method stops assembling arrays and throws an
   * exception.
   *
   * <p>If the node loses its session or is ejected during startup, this method tries again. It
   * retries only if it was able to clean up the failed attempt completely. This method fails if the
   * node is not in its cluster after two minutes.
   *
   * @param cancelled returns whether the startup is cancelled; polled while arrays are assembled,
   *     and during the wait to join the cluster
   */
  public static NodeDaemon start(NodeConfig config, Env env, BooleanSupplier cancelled)
      throws IOException, InterruptedException {
    check(config);
    TlsKeys.keep(); // ZooKeeper's client may be the first component to use TLS.
    return new NodeStarter(config, env, cancelled).run();
  }

  /** Refuses a configuration with which a node cannot start, without starting anything. */
  public static void check(NodeConfig config) throws IOException {
    IscsiFrontEnd.check(config);
    ZooKeeperAccessCheck.check(config);
  }

  void serve(BooleanSupplier cancelled) throws IOException, InterruptedException {
    http.ifPresent(endpoint -> endpoint.setSource(status));
    syncLimits.start();
    clients.load();
    core.start(cancelled);
    clients.start();
    clientLoad.start();
    waitReports.start();
    status.start();
    control.ifPresent(ControlServer::start);
  }

  Optional<ClusterMembership> membership() {
    return membership;
  }

  /**
   * Handles the loss of cluster membership during startup. This method blocks until all I/O to the
   * node's clustered arrays has ended.
   */
  void awaitHalted(String reason) throws IOException {
    arrays.onHalted(reason);
    membership.orElseThrow().awaitIoQuiesced();
  }

  public String name() {
    return config.name();
  }

  /** Returns the path of the control socket, if the node has one. */
  public Optional<Path> socket() {
    return socket.map(ControlSocketFile::path);
  }

  /** Executes a request as if it had arrived over the control socket. */
  public <A> A execute(NodeRequest<A> request) throws IOException {
    return execute(request, ControlServer.Listener.NO_OP);
  }

  /** Works like {@link #execute(NodeRequest)}, for a client that follows the request. */
  public <A> A execute(NodeRequest<A> request, ControlServer.Listener client) throws IOException {
    try {
      return dispatcher.serve(request, client);
    } catch (DeviceException e) {
      throw withAdvice(e);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw (IOException) new InterruptedIOException("interrupted").initCause(e);
    }
  }

  /**
   * Creates an array and starts it.
   *
   * @param erase whether to zero the disks first
   * @throws IOException if the array was not created, or was created but not started; the message
   *     says which
   */
  public void create(NewArray spec, boolean erase) throws IOException {
    NewArray named = spec.withNames(DiskOpener::canonicalName);
    arrays.checkNameAvailable(named.name());
    try {
      createOnDisks(named, erase);
    } catch (DeviceException e) {
      throw withAdvice(e);
    }
    try {
      var _ = execute(NodeRequest.Assemble.of(named.name(), named.allDisks()));
    } catch (IOException e) {
      throw new IOException(
          "%s was created but is not running yet: %s".formatted(named.name(), e.getMessage()), e);
    }
  }

  /**
   * Creates an array. The array belongs to the node's cluster, or to the host if the node is
   * standalone.
   *
   * @param spec the array, with its disks given by their {@linkplain DiskOpener#canonicalName
   *     names}
   */
  private void createOnDisks(NewArray spec, boolean erase) throws IOException {
    Optional<String> cluster =
        spec.nodes() == 1 ? Optional.empty() : membership.map(ClusterMembership::cluster);
    try (OpenDiskSet open = OpenDiskSet.openForOverwrite(core.disks(), spec.allDisks())) {
      if (cluster.isPresent() && !spec.force()) {
        ConcurrentDiskAccessCheck.check(open.devices());
      }
      ArrayCreation.create(spec.on(open.devices(), cluster), erase, env);
    }
  }

  private static DeviceException withAdvice(DeviceException e) {
    return new DeviceException(e.failure(), CommandFailure.of(e).text(), e).selfExplanatory();
  }

  /**
   * Returns a block device through which code in this process can access an array. Closing the
   * device only allows a volume to be deleted. Requests fail while the array is offline. If the
   * array restarts with unflushed writes, the first flush after the restart fails.
   */
  public BlockDevice device(String array) throws IOException {
    RunningArray running = arrays.find(array);
    running.mirror().incomplete().admitClient();
    return RestartTolerantArrayDevice.of(running, arrays, volumes.holdOpen(running)::close);
  }

  /** Waits until a volume runs on this node, and fails if it does not start. */
  public void awaitVolume(String name) throws IOException {
    try {
      volumes.awaitRunning(ArrayNameValidator.check(name));
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw (IOException) new InterruptedIOException("interrupted").initCause(e);
    }
  }

  /**
   * Calls a listener for each future event, in order and on a dedicated thread.
   *
   * @return a handle that unregisters the listener when it is closed; stopping the node also
   *     unregisters the listener
   */
  public Closeable listen(Consumer<NodeEvent> listener) {
    return events.listen(listener, env.io());
  }

  /**
   * Registers a query that returns the problems of the block devices attached on this host. The
   * node includes the returned problems in its health report. The query is allowed to block.
   */
  public void watchAttachments(Await.Task<List<Problem>> query) {
    health.watchAttachments(query);
  }

  /**
   * Registers a query for the usage of the file systems on this host's attached devices. The query
   * must not access those file systems.
   */
  public void watchFileSystems(Await.Task<List<FileSystemUsage>> query) {
    health.watchFileSystems(query);
  }

  /** Returns the UUID of an array if it is running, without waiting for I/O. */
  public Optional<UUID> uuidOf(String array) {
    return arrays.all().stream()
        .filter(one -> one.name().equals(array))
        .map(RunningArray::uuid)
        .findFirst();
  }

  /**
   * Exports all current and future arrays over NBD.
   *
   * @return the listening addresses, including any port numbers that the operating system assigned
   */
  public synchronized List<Endpoint> export(Endpoint... addresses) throws IOException {
    if (closed) {
      throw ArrayException.failed("node %s has stopped".formatted(name()));
    }
    return nbd.listen(addresses);
  }

  /**
   * Returns the addresses at which NBD clients connect, including any port numbers that the
   * operating system assigned.
   */
  public List<Endpoint> nbdAddresses() {
    return nbd.addresses();
  }

  /**
   * Returns the addresses at which iSCSI initiators connect, including any port numbers that the
   * operating system assigned. The list is empty if another node of the cluster currently serves
   * the initiators.
   */
  public List<Endpoint> iscsiAddresses() {
    return iscsi.addresses();
  }

  /**
   * Returns the address of the HTTP status server, including the port number if the operating
   * system assigned it.
   */
  public Optional<HttpAddress> httpAddress() {
    return http.map(HttpEndpoint::address);
  }

  /** Returns the line that the process prints when it is ready to serve. */
  public String readyLine() {
    return "ready name=%s socket=%s%s%s%s"
        .formatted(
            name(),
            socket().map(Path::toString).orElse(""),
            arrays.frontEnds().stream().map(ProtocolFrontEnd::readyLineFields).collect(joining()),
            httpAddress().map(address -> " http=" + address).orElse(""),
            membership.map(s -> " zookeeper=" + s.zookeeper()).orElse(""));
  }

  /**
   * Stops the node. The node first completes the requests of clients and initiators. It then stops
   * the arrays and records the stop in their superblocks. Finally, it leaves its cluster and closes
   * all components. If ZooKeeper is unreachable, the attempt to leave delays this method by at most
   * about a minute.
   */
  @Override
  public synchronized void close() throws IOException {
    if (closed) {
      return;
    }
    closed = true;
    status.close();
    dispatcher.announceStop();
    waitReports.close();
    membership.ifPresent(ClusterMembership::prepareToLeave);
    closeComponents();
    LOG.log(Level.INFO, "node {0} has stopped", name());
  }

  /**
   * Terminates the node without leaving the cluster. For the other nodes and for the disks of
   * clustered arrays, the effect is the same as if the process had been killed. The node's I/O has
   * ended when this method returns. Arrays that are not shared with other nodes are stopped
   * normally.
   */
  public synchronized void kill() {
    if (closed) {
      return;
    }
    closed = true;
    status.close();
    waitReports.close();
    membership.ifPresent(ClusterMembership::kill);
    arrays.onHalted("the node was killed");
    try {
      closeComponents();
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "node {0} was killed: {1}", name(), e.getMessage());
    }
  }

  /** Closes all components. The arrays are stopped even if another component fails to close. */
  private void closeComponents() throws IOException {
    try (Closer closer = Closer.create()) {
      http.ifPresent(closer::register);
      closer.register(events::close);
      socket.ifPresent(closer::register);
      closer.register(core);
      closer.register(snapshotExports);
      closer.register(clients);
      control.ifPresent(closer::register);
      clientLoad.close();
      syncLimits.close();
      core.prepareToStop();
    }
  }
}
