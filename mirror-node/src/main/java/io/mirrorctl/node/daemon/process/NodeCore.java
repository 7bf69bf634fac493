package io.mirrorctl.node.daemon.process;

import com.google.common.io.Closer;
import io.mirrorctl.core.env.ClusterFeature;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.PendingTasks;
import io.mirrorctl.core.pool.Pool;
import io.mirrorctl.node.cluster.ClusterMembership;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.arrays.ArrayAssembler;
import io.mirrorctl.node.daemon.arrays.AutomaticReAddStarter;
import io.mirrorctl.node.daemon.arrays.DegradedStartPolicy;
import io.mirrorctl.node.daemon.arrays.DesiredArrays;
import io.mirrorctl.node.daemon.arrays.OverwrittenCopyFileStore;
import io.mirrorctl.node.daemon.arrays.PeerAddedDiskLocator;
import io.mirrorctl.node.daemon.arrays.ProtocolFrontEnd;
import io.mirrorctl.node.daemon.arrays.RestartStateRecorder;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import io.mirrorctl.node.daemon.arrays.RunningArrayRegistry;
import io.mirrorctl.node.daemon.disks.DiskCatalog;
import io.mirrorctl.node.daemon.disks.DiskConnector;
import io.mirrorctl.node.daemon.disks.DiskOpener;
import io.mirrorctl.node.daemon.disks.LastKnownDisks;
import io.mirrorctl.node.daemon.disks.MemberDiskScanner;
import io.mirrorctl.node.daemon.disks.PersistentDeviceNameResolver;
import io.mirrorctl.node.daemon.events.EventFeed;
import io.mirrorctl.node.daemon.failover.NodeFailover;
import io.mirrorctl.node.daemon.inventory.NodeAddressRegistry;
import io.mirrorctl.node.daemon.inventory.RememberedArrays;
import io.mirrorctl.node.daemon.iscsi.IscsiFrontEnd;
import io.mirrorctl.node.daemon.nbd.NbdFrontEnd;
import io.mirrorctl.node.daemon.pools.PoolCatalog;
import io.mirrorctl.node.daemon.pools.PoolConnector;
import io.mirrorctl.node.daemon.sharing.AttachLocks;
import io.mirrorctl.node.daemon.volumes.NodeVolumes;
import io.mirrorctl.node.daemon.volumes.VolumeRestarter;
import io.mirrorctl.node.daemon.volumes.VolumeUsers;
import io.mirrorctl.volume.Volumes;
import java.io.Closeable;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.lang.System.Logger.Level;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.function.BooleanSupplier;

/**
 * The components of a node that run its arrays and volumes and admit its clients, with the order in
 * which they start, rejoin and stop. {@link NodeDaemon} and the simulation both run this class.
 *
 * <p>Threading: one thread at a time starts or stops the components, and any thread may use them.
 */
public final class NodeCore implements Closeable {
  private static final System.Logger LOG = System.getLogger(NodeDaemon.class.getName());

  /** The maximum time that a stop waits for steps that may hang on a pool or a file system. */
  private static final Duration RECORD_TASKS_TIMEOUT = Duration.ofSeconds(3);

  /** A node's access to storage. Its access to ZooKeeper belongs to its membership. */
  public record Access(DiskConnector disks, PoolConnector pools, NodeVolumes.Factory volumes) {
    static Access of(NodeConfig config, Env env) {
      return new Access(DiskConnector.HOST, PoolConnector.of(config.diskTls(), env), Volumes::new);
    }
  }

  private final NodeConfig config;
  private final Optional<ClusterMembership> membership;
  private final DiskCatalog catalog;
  private final PeerAddedDiskLocator peerDiskLocator;
  private final DiskOpener disks;

  private final RunningArrayRegistry arrays;

  private final PendingTasks recordTasks;
  private final RememberedArrays remembered;
  private final NodeVolumes volumes;
  private final NodeAddressRegistry addressRegistry;
  private final Optional<NodeFailover> failover;
  private final NbdFrontEnd nbd;
  private final IscsiFrontEnd iscsi;

  /**
   * Creates the components in dependency order.
   *
   * @param socket the control socket, next to which the local NBD socket is opened
   */
  public NodeCore(
      NodeConfig config,
      Optional<Path> socket,
      Optional<ClusterMembership> membership,
      Access access,
      EventFeed events,
      Env env) {
    this.config = config;
    this.membership = membership;
    List<Pool> localPools =
        config.volumes().pools().stream()
            .filter(pool -> !pool.isServed())
            .map(pool -> access.pools().pool(pool, Optional.empty()))
            .toList();
    this.disks =
        new DiskOpener(config.diskTls(), "node " + config.name())
            .through(access.disks(), localPools);
    var scanner = new MemberDiskScanner(config.scan().disks(), disks, env);
    var startup = DesiredArrays.atStartup(config.arrays(), config.scan());
    var lastKnownDisks = new LastKnownDisks(config.scan().last());
    this.catalog =
        new DiskCatalog(
            scanner, startup, lastKnownDisks, PersistentDeviceNameResolver.HOST::blockDevices);
    this.peerDiskLocator = new PeerAddedDiskLocator(disks, scanner, events, env);
    var pools = new PoolCatalog(config, membership, access.pools(), env);
    var starter =
        new ArrayAssembler(
            config.name(),
            config.diskTimeout(),
            disks,
            membership,
            peerDiskLocator,
            new DegradedStartPolicy(config.scan(), membership, env),
            env);
    var restartState = new RestartStateRecorder(catalog, events, env);
    this.arrays = new RunningArrayRegistry(starter, catalog, restartState, events, env);
    arrays.addStartListener(array -> OverwrittenCopyFileStore.attach(config, array));
    var reAdd = new AutomaticReAddStarter(config, arrays, disks, scanner, env);
    arrays.addStartListener(reAdd::startFor);
    pools.addPollListener(new VolumeRestarter(arrays, env)::check);
    startup.forEach(arrays.reconciler()::declare);
    this.recordTasks = new PendingTasks(env);
    this.remembered = new RememberedArrays(config, membership, arrays, scanner, recordTasks.env());
    this.addressRegistry = new NodeAddressRegistry(config, membership);
    this.failover =
        membership.map(cluster ->
            new NodeFailover(
                cluster, arrays, () -> pools.earlierNodes(ClusterFeature.SERVICES), env));
    this.nbd =
        new NbdFrontEnd(
            config,
            socket,
            array ->
                AttachLocks.start(
                    array,
                    restartState.attachLock(array, uuid -> failover.orElseThrow().admission(uuid))),
            starter::nameOf,
            addressRegistry::publish,
            addressRegistry::nbdAddresses,
            env);
    failover.ifPresent(nbd.exports()::offerFailover);
    this.iscsi =
        new IscsiFrontEnd(
            config,
            arrays,
            nbd.writeGuard(),
            membership,
            () -> pools.earlierNodes(ClusterFeature.ACCESS),
            events,
            env);
    arrays.addFrontEnd(nbd);
    arrays.addFrontEnd(iscsi);
    var users = new VolumeUsers(config.name(), arrays, nbd.exports(), iscsi, failover);
    this.volumes =
        new NodeVolumes(
            config,
            membership,
            pools,
            arrays,
            remembered,
            reAdd,
            users,
            access.volumes(),
            events,
            recordTasks.env());
    nbd.exports().offerReplicas(volumes.replicaService(config.name()));
  }

  /** Starts the arrays and the front ends. From then on, the node rejoins its cluster by itself. */
  public void start(BooleanSupplier cancelled) throws IOException, InterruptedException {
    failover.ifPresent(NodeFailover::start);
    for (ProtocolFrontEnd frontEnd : arrays.frontEnds()) {
      frontEnd.load();
    }
    // The node does not start without these arrays, so they are not retried.
    for (NodeRequest.Assemble array : config.arrays()) {
      checkNotCancelled(cancelled);
      arrays.assemble(array, Optional.empty());
    }
    checkNotCancelled(cancelled);
    remembered.start();
    volumes.start();
    arrays.reconciler().begin();
    arrays.reconciler().awaitAttempts(cancelled);
    for (RunningArray array : arrays.all()) {
      remembered.onAssembled(array);
    }
    for (ProtocolFrontEnd frontEnd : arrays.frontEnds()) {
      frontEnd.configure();
    }
    checkNotCancelled(cancelled);
    for (ProtocolFrontEnd frontEnd : arrays.frontEnds()) {
      frontEnd.serve(cancelled);
    }
    membership.ifPresent(cluster -> {
      List<ClusterMembership.MembershipListener> tenants = new ArrayList<>();
      failover.ifPresent(tenants::add);
      tenants.addAll(iscsi.tenantsInOrder(arrays));
      cluster.startAutoRejoin(tenants);
    });
  }

  private void checkNotCancelled(BooleanSupplier cancelled) throws InterruptedIOException {
    if (cancelled.getAsBoolean()) {
      throw new InterruptedIOException("node %s was asked to stop".formatted(config.name()));
    }
  }

  public RunningArrayRegistry arrays() {
    return arrays;
  }

  public NodeVolumes volumes() {
    return volumes;
  }

  public NbdFrontEnd nbd() {
    return nbd;
  }

  public Optional<NodeFailover> failover() {
    return failover;
  }

  IscsiFrontEnd iscsi() {
    return iscsi;
  }

  DiskOpener disks() {
    return disks;
  }

  DiskCatalog catalog() {
    return catalog;
  }

  PeerAddedDiskLocator peerDiskLocator() {
    return peerDiskLocator;
  }

  RememberedArrays remembered() {
    return remembered;
  }

  NodeAddressRegistry addressRegistry() {
    return addressRegistry;
  }

  /** Ends the automatic changes of arrays and volumes. Call this method before {@link #close}. */
  public void prepareToStop() {
    remembered.close();
    volumes.close();
    arrays.prepareToStop();
  }

  /** Disconnects the clients, stops the arrays and leaves the cluster, even if a step fails. */
  @Override
  public void close() throws IOException {
    try (Closer closer = Closer.create()) {
      closer.register(this::awaitRecordTasks);
      failover.ifPresent(closer::register);
      membership.ifPresent(closer::register);
      arrays.frontEnds().forEach(closer::register);
      closer.register(arrays::shutDown);
      arrays.frontEnds().forEach(frontEnd -> closer.register(frontEnd::disconnectClients));
    }
  }

  /** Waits for the tasks that write to the state directory, which another node may use next. */
  private void awaitRecordTasks() {
    if (!recordTasks.awaitIdle(RECORD_TASKS_TIMEOUT)) {
      LOG.log(
          Level.INFO, "node {0} no longer waits for its unfinished work on volumes", config.name());
    }
  }
}
