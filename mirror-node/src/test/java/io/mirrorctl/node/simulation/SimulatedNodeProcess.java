package io.mirrorctl.node.simulation;

import static java.util.Objects.requireNonNull;

import com.google.common.reflect.Reflection;
import io.mirrorctl.cluster.ClusterNode;
import io.mirrorctl.core.array.Scrubbing;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.simulation.SimulatedNode;
import io.mirrorctl.dlm.simulation.SimulatedStoreClient;
import io.mirrorctl.dlm.simulation.SimulatedStoreClient.CommitOutcome;
import io.mirrorctl.nbd.server.NbdExports;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.cluster.ClusterConfig;
import io.mirrorctl.node.cluster.ClusterMembership;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.PoolConfig;
import io.mirrorctl.node.daemon.ScanConfig;
import io.mirrorctl.node.daemon.VolumeChange;
import io.mirrorctl.node.daemon.VolumeConfig;
import io.mirrorctl.node.daemon.arrays.ArrayStatusReportBuilder;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import io.mirrorctl.node.daemon.arrays.SlotOwnerLookup;
import io.mirrorctl.node.daemon.events.EventFeed;
import io.mirrorctl.node.daemon.process.NodeCore;
import io.mirrorctl.volume.Volumes;
import io.mirrorctl.volume.state.VolumeHost;
import io.mirrorctl.volume.state.VolumeRecord;
import io.mirrorctl.volume.state.VolumeStore;
import java.io.IOException;
import java.lang.reflect.InvocationTargetException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Optional;
import java.util.SplittableRandom;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.function.Supplier;
import org.jspecify.annotations.Nullable;

/** One process that runs the product's {@link NodeCore} on the simulated host {@code hNUMBER}. */
public final class SimulatedNodeProcess {
  private static final Duration RESTART_DELAY = Duration.ofMillis(500);

  private final int number;
  private final SimulatedVolumes world;
  private final SimulatedNode process;
  private final Env env;
  private final NodeConfig config;
  private Optional<ClusterMembership> membership = Optional.empty();
  private @Nullable NodeCore core;
  private @Nullable Volumes volumes;
  private @Nullable VolumeHost host;
  private Optional<ClusterNode> firstIncarnation = Optional.empty();
  private boolean serving;

  SimulatedNodeProcess(int number, SimulatedVolumes world) {
    this.number = number;
    this.world = world;
    String name = "h" + number;
    process = world.simulation().node(name);
    if (world.isIsolated(name)) {
      process.cut();
    }
    env = process.threadedEnv();
    NodeConfig base =
        world.isClustered()
            ? NodeConfig.of(
                ClusterConfig.of("c", name, "zookeeper.invalid:2181")
                    .withSessionTimeout(world.timing().session()))
            : NodeConfig.of(name);
    config =
        base.withDiskTimeout(world.timing().disk())
            .withScan(ScanConfig.NONE.withLast(stateFile()))
            .withVolumes(
                VolumeConfig.of(
                    world.pools().stream()
                        .filter(pool -> pool.host().equals(name))
                        .map(SimulatedPool::config)
                        .toArray(PoolConfig[]::new)));
    env.io().execute(this::run);
  }

  private void run() {
    try {
      if (config.cluster().isPresent()) {
        membership = Optional.of(join(config.cluster().get()));
        firstIncarnation = incarnation();
      }
      var storage = new SimulatedStorageAccess(world, this);
      core =
          new NodeCore(
              config,
              Optional.empty(),
              membership,
              new NodeCore.Access(storage, storage, this::createVolumes),
              new EventFeed(env.wallClock()),
              env);
      core.arrays()
          .addStartListener(array -> {
            world.onServed(array.name(), array.uuid());
            array.sync().speed(world.syncSpeed());
          });
      core.start(() -> false);
      serving = true;
    } catch (IOException | InterruptedException e) {
      // The process exits, and its service manager starts another one.
      world.log("%s cannot start: %s", process, e.getMessage());
      sleep(RESTART_DELAY);
      process.kill();
      world.restart(number);
    }
  }

  private ClusterMembership join(ClusterConfig cluster) throws IOException {
    return ClusterMembership.join(
        cluster,
        ClusterMembership.newSelf(cluster),
        (servers, loop) -> world.zooKeeper().connectAsync(process, loop, servers.sessionTimeout()),
        env,
        _ -> {},
        () -> false);
  }

  private Volumes createVolumes(
      VolumeStore store, VolumeHost real, Supplier<Optional<Duration>> configured, Env tasks) {
    host = real;
    volumes =
        new Volumes(
            new RecordSteps(world, this).around(VolumeStore.class, store),
            withSimulatedLink(real),
            world::replaceAfter,
            tasks);
    return volumes;
  }

  private VolumeHost withSimulatedLink(VolumeHost real) {
    return Reflection.newProxy(
        VolumeHost.class,
        (_, method, arguments) -> {
          try {
            return method.getName().equals("connect")
                ? world.sites().connect(this, (String) arguments[0])
                : method.invoke(real, arguments);
          } catch (InvocationTargetException e) {
            throw e.getCause();
          }
        });
  }

  /** Stops the node as SIGTERM does. */
  void stop() {
    serving = false;
    var stopped =
        world.submit(
            this,
            _ -> {
              membership.ifPresent(ClusterMembership::prepareToLeave);
              core().prepareToStop();
              core().close();
              return true;
            });
    world.await(process + " has stopped", stopped::isDone);
    process.kill();
  }

  public int number() {
    return number;
  }

  public SimulatedNode process() {
    return process;
  }

  public Env env() {
    return env;
  }

  /** Returns the components of a node that has been a {@linkplain #isMember member}. */
  public NodeCore core() {
    return requireNonNull(core);
  }

  public Volumes volumes() {
    return requireNonNull(volumes);
  }

  /** Returns the path that the names of the node's state files begin with. */
  Path stateFile() {
    return world.stateDirectory(number).resolve("node");
  }

  /** Returns the current incarnation, if the node is in a cluster now. */
  public Optional<ClusterNode> incarnation() {
    try {
      return membership.isPresent() ? Optional.of(membership.get().node()) : Optional.empty();
    } catch (CommandException outOfCluster) {
      return Optional.empty();
    }
  }

  /** Returns whether the node has started, and believes that it is in its cluster. */
  public boolean isMember() {
    return serving
        && !process.isKilled()
        && (!world.isClustered()
            || incarnation().filter(node -> node.endReason().isEmpty()).isPresent());
  }

  /** Returns whether the node is a member, is not paused, has a session and knows the pools. */
  public boolean isLive() {
    return isMember()
        && process.isRunning()
        && session().map(world.zooKeeper()::isAlive).orElse(true)
        && host().mayAct();
  }

  public Optional<Long> session() {
    return incarnation().map(node -> node.membership().store().sessionId());
  }

  /** Makes ZooKeeper lose the response to one of the next few commits. */
  public void dropZooKeeperResponse() {
    SplittableRandom random = world.simulation().random();
    CommitOutcome[] outcomes = CommitOutcome.values();
    incarnation()
        .map(node -> (SimulatedStoreClient) node.membership().store())
        .ifPresent(store ->
            store.dropResponse(random.nextInt(1, 4), outcomes[random.nextInt(outcomes.length)]));
  }

  /** Returns the exports, once the node accepts clients. */
  public Optional<NbdExports> exports() {
    return serving ? Optional.of(core().nbd().exports()) : Optional.empty();
  }

  VolumeHost host() {
    return requireNonNull(host);
  }

  /** Returns whether the incarnation with which this process joined has ended. */
  boolean hasHalted() {
    return firstIncarnation.flatMap(ClusterNode::endReason).isPresent();
  }

  boolean hasSeenDeparture(long incarnation) {
    return host != null && host.hasDeparted(incarnation);
  }

  boolean knowsAsDeleted(UUID array) {
    return volumes != null
        && volumes.records().stream()
            .anyMatch(one -> one.uuid().equals(array) && one.state() == VolumeRecord.State.DELETED);
  }

  boolean isCoordinator() {
    return host != null && host.isCoordinator();
  }

  public Optional<RunningArray> running(String name) {
    return core == null ? Optional.empty() : core.arrays().state(name).running();
  }

  /** Executes a command as the control socket does. Call it on a thread of this node. */
  public Object execute(VolumeChange<?> request) throws IOException, InterruptedException {
    var slots = new SlotOwnerLookup(config.name(), membership);
    return core()
        .volumes()
        .commands()
        .execute(request, array -> ArrayStatusReportBuilder.detail(array, slots, Optional.empty()));
  }

  /** Stops a volume on this node, as {@code stop} does. */
  public void stopByOperator(String name) throws IOException, InterruptedException {
    core().arrays().stop(name);
  }

  /** Starts a volume from its available files, as {@code assemble --run} does. */
  public void startByOperator(String name, boolean force) throws IOException, InterruptedException {
    var _ = execute(new VolumeChange.Start(name, true, false, force, false));
  }

  /** Compares the copies with their checksums, as {@code check} does. */
  void check(String name) throws IOException {
    var _ =
        Await.uninterruptibly(
            core().arrays().find(name).sync().scrub(new Scrubbing.Correction.Off()), "checking");
  }

  public void sleep(Duration time) {
    var elapsed = new CompletableFuture<Boolean>();
    world.simulation().after(time, () -> elapsed.complete(true));
    elapsed.join();
  }

  /** Waits for as long as a message travels. */
  void delay() {
    sleep(Duration.ofNanos(world.simulation().randomBetween(50_000, 1_000_000)));
  }

  /** Reports a point at which a test can inject a fault. */
  void onStep(String what, Optional<SimulatedPool> pool) {
    world.onStep(new SimulatedVolumes.Step(this, what, pool));
    delay();
  }
}
