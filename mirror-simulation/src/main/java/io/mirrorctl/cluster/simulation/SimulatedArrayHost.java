package io.mirrorctl.cluster.simulation;

import io.mirrorctl.cluster.ClusterArray;
import io.mirrorctl.cluster.reconcile.ArrayHost;
import io.mirrorctl.cluster.reconcile.ArrayReconciler;
import io.mirrorctl.cluster.reconcile.ArrayState;
import io.mirrorctl.cluster.reconcile.DesiredArray;
import io.mirrorctl.cluster.reconcile.DesiredArray.Source;
import io.mirrorctl.cluster.reconcile.ReconcilerTiming;
import io.mirrorctl.cluster.reconcile.StartPermission;
import io.mirrorctl.cluster.reconcile.StartedArray;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Backoff;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Invariant;
import java.io.IOException;
import java.time.Duration;
import java.util.Collections;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;

/**
 * The {@link ArrayHost} of one process of a {@link SimulatedHost}, with the production reconciler
 * and a simulated operator. The host checks invariant I16 whenever the reconciler starts the array.
 *
 * <p>The process also declares an array whose assembly never ends, as if its disk had hung. Every
 * run therefore checks that a blocked array does not hold up another one.
 */
final class SimulatedArrayHost implements ArrayHost<SimulatedArrayHost.Started> {
  private static final String NAME = "vol";
  private static final String BLOCKED = "blocked";

  /** Like the session timeout, the delays are short so that a run covers many restarts. */
  private static final Backoff BACKOFF =
      new Backoff(Duration.ofMillis(200), Duration.ofMillis(400));

  private static final ReconcilerTiming TIMING =
      new ReconcilerTiming(
          ReconcilerTiming.DEFAULT.gracePeriod(),
          BACKOFF,
          BACKOFF,
          BACKOFF,
          ReconcilerTiming.DEFAULT.backoffReset(),
          Duration.ofMillis(100));

  /** The array as one incarnation has assembled it. */
  record Started(ClusterArray array, UUID uuid, SimulatedHost.Incarnation incarnation)
      implements StartedArray {
    @Override
    public boolean isShared() {
      return true;
    }

    @Override
    public DesiredArray restartRequest() {
      return desired(NAME, Source.RESTART, List.of());
    }
  }

  private final SimulatedHost host;
  private final SimulatedCluster cluster;
  private final Env env;
  private final ArrayReconciler<Started> reconciler;
  private boolean begun;

  /** The only disk that this process can see, or null if it sees all disks. */
  private @Nullable SimulatedSharedDisk onlyDisk;

  /**
   * Whether the operator's next start uses {@code --run}. Even with all disks available, a node can
   * refuse a normal start and recommend a degraded start. The operator follows that advice.
   */
  private boolean isRunAdvised;

  private boolean stoppedByOperator;
  private boolean starting;
  private @Nullable String refusal;

  SimulatedArrayHost(SimulatedHost host, SimulatedCluster cluster, Env env) {
    this.host = host;
    this.cluster = cluster;
    this.env = env;
    this.reconciler = new ArrayReconciler<>(this, TIMING, env);
  }

  private static DesiredArray desired(String name, Source source, List<String> disks) {
    return new DesiredArray(
        name, source, Optional.empty(), disks, new DesiredArray.Settings(false, false));
  }

  /** Hides the other disks. The operator starts the array from this disk with {@code --run}. */
  void useOnly(SimulatedSharedDisk disk) {
    onlyDisk = disk;
  }

  /** Returns the reason why this process last refused to assemble the array. */
  Optional<String> refusal() {
    return Optional.ofNullable(refusal);
  }

  /** Returns whether the array is being assembled, or is assembled but not offered yet. */
  boolean isStarting() {
    return starting;
  }

  /** Called when an incarnation of the process has joined the cluster. */
  void onJoined() {
    if (begun) {
      reconciler.onRejoined();
      return;
    }
    begun = true;
    reconciler.declare(desired(BLOCKED, Source.CONFIGURATION, List.of()));
    if (onlyDisk == null && host.isArrayWanted()) {
      reconciler.declare(desired(NAME, Source.CONFIGURATION, List.of()));
    }
    reconciler.begin();
  }

  void onHalted(String reason) {
    reconciler.onHalted(reason);
  }

  /** Lets the operator give a command, if the array is not in the state that the run wants. */
  void operate() throws InterruptedException {
    boolean isStopped = reconciler.state(NAME) instanceof ArrayState.Stopped;
    try {
      if (!host.isArrayWanted()) {
        if (!isStopped) {
          stop();
        }
      } else if (isStopped || isRunAdvised) {
        stoppedByOperator = false;
        boolean run = isRunAdvised || onlyDisk != null;
        isRunAdvised = false;
        Started _ =
            reconciler.start(
                desired(NAME, Source.COMMAND, visibleDisks()),
                run && host.needsSafetyCheck()
                    ? StartPermission.IF_PROVEN
                    : StartPermission.of(run, false));
      }
    } catch (IOException e) {
      cluster.trace().log("%s: the operator's command fails: %s", host, e.getMessage());
    }
  }

  private void stop() throws IOException, InterruptedException {
    try {
      boolean _ = reconciler.stop(NAME);
      cluster.trace().log("%s has stopped the array", host);
    } finally {
      stoppedByOperator = true;
    }
  }

  private List<String> visibleDisks() {
    return cluster.disks().stream()
        .filter(disk -> !host.connectivity().isCut(disk))
        .filter(disk -> cluster.bitmapChecker().wasEverMember(disk))
        .filter(disk -> onlyDisk == null || disk.equals(onlyDisk))
        .map(SimulatedSharedDisk::name)
        .toList();
  }

  @Override
  public List<String> findDisks(DesiredArray array) {
    return array.name().equals(BLOCKED) ? List.of(BLOCKED) : visibleDisks();
  }

  @Override
  public boolean haveCommonDisk(List<String> first, List<String> second) {
    return !Collections.disjoint(first, second);
  }

  @Override
  public boolean voteOnCurrentDisks(DesiredArray array) throws IOException {
    Optional<UUID> uuid = host.recordedArray();
    if (uuid.isEmpty() || !isClusterMember()) {
      return false;
    }
    host.safetyCheck(uuid.get()).vote();
    return true;
  }

  @Override
  public boolean proveCurrentDisks(DesiredArray array) throws IOException {
    return isClusterMember()
        && !host.safetyCheck(host.recordedArray().orElseThrow()).currentDisks().isEmpty();
  }

  @Override
  public Started assemble(DesiredArray array, List<String> disks, StartPermission permission)
      throws IOException {
    if (array.name().equals(BLOCKED)) {
      return new CompletableFuture<Started>().join();
    }
    Invariant.check(
        array.source() == Source.COMMAND
            || (permission.degraded() != StartPermission.Degraded.ALLOWED && !permission.force()),
        "I16: %s repeats an operator's --run or --force",
        host);
    Invariant.check(
        !starting && host.array().isEmpty(), "I16: %s starts the array a second time", host);
    if (!isClusterMember()) {
      throw new IOException("the node is not in the cluster");
    }
    SimulatedHost.Incarnation incarnation = host.incarnation().orElseThrow();
    starting = true;
    try {
      ClusterArray assembled = incarnation.assemble(NAME, disks, permission);
      isRunAdvised = false;
      return new Started(assembled, assembled.array().status().uuid(), incarnation);
    } catch (IOException e) {
      starting = false;
      cluster.trace().log("%s cannot use the array: %s", host, e.getMessage());
      if (e instanceof ArrayException) {
        refusal = e.getMessage();
      }
      isRunAdvised |=
          cluster.needsOperator()
              && ArrayException.remedyOf(e) == ArrayException.Remedy.DEGRADED_START
              && permission.degraded() == StartPermission.Degraded.REFUSED;
      throw e;
    }
  }

  @Override
  public void offer(Started started) {
    Invariant.check(
        !stoppedByOperator, "I16: %s serves the array although an operator has stopped it", host);
    Invariant.check(
        host.incarnation().equals(Optional.of(started.incarnation())),
        "I16: %s serves an array of an earlier incarnation",
        host);
    started.incarnation().serve(started.array(), started.uuid());
    starting = false;
  }

  @Override
  public void checkUnused(Started array) {
    // The simulated clients move to other nodes, so they never prevent a stop.
  }

  @Override
  public void withdraw(Started started) {
    started.incarnation().withdraw();
  }

  @Override
  public void close(Started started, CloseCause cause) throws IOException {
    try {
      started.array().stop();
    } finally {
      starting = false;
    }
  }

  @Override
  public boolean isClusterMember() {
    return host.incarnation().filter(SimulatedHost.Incarnation::isMember).isPresent();
  }

  @Override
  public void onStateChanged(String name, ArrayState<Started> before, ArrayState<Started> after) {
    cluster.trace().log("%s: %s is %s", host, name, after.getClass().getSimpleName());
    after
        .running()
        .ifPresent(started ->
            BackgroundTasks.onSuccess(
                started.array().whenAbandoned(),
                why ->
                    env.ioWhenPossible(
                        () -> reconciler.onPathLost(name, started, why.text(String::valueOf)))));
  }

  @Override
  public void onStartCancelled(DesiredArray array) {
    cluster.trace().log("%s no longer tries to start %s", host, array.name());
  }
}
