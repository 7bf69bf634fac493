package io.mirrorctl.cluster;

import io.mirrorctl.cluster.DiskPathFailureDiagnoser.RetryDiagnosis;
import io.mirrorctl.core.Mirror;
import io.mirrorctl.core.array.ArrayControl;
import io.mirrorctl.core.array.ArrayStatus;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.Members;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.SearchTime;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.readd.DiskLocator;
import io.mirrorctl.core.resync.SyncThread;
import io.mirrorctl.dlm.lock.LeaveOutcome;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.lock.SlotState;
import io.mirrorctl.dlm.log.Slf4jLoggerBridge;
import io.mirrorctl.dlm.message.LockspaceChannel;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Consumer;

/**
 * An array that this node uses together with other nodes, as returned by {@link
 * ClusterNode#assemble}.
 *
 * <p>This class only coordinates; {@link MirrorArray} does the mirroring. The array calls the
 * cluster through a {@link ClusterPort}, and the cluster calls the array through its {@link
 * ArrayControl}.
 *
 * <p>Threading: may be called from any thread except the cluster's callbacks. When the node halts,
 * the array halts too. A halted array fails all requests and cannot be used again.
 */
public final class ClusterArray implements Mirror {
  private static final System.Logger LOG = Slf4jLoggerBridge.of(ClusterArray.class);

  /**
   * The timeout for stopping the array. If the timeout expires, the node leaves the cluster as if
   * it had died.
   */
  private static final Duration STOP_TIMEOUT = Duration.ofMinutes(2);

  /**
   * The time for which a stopping node waits for the cluster's resync lock. The node needs that
   * lock to store its checksums.
   */
  private static final Duration PERMIT_TIMEOUT = Duration.ofSeconds(10);

  private static final Duration POLL_INTERVAL = Duration.ofMillis(100);

  /** The components of a clustered array; see {@link ClusteredArrayJoiner}. */
  record Components(
      MirrorArray array,
      ArrayControl control,
      ClusterPort port,
      SyncThread sync,
      LockspaceChannel channel,
      BitmapSlotLocks slots,
      ArrayTokenLock token,
      MemberChangeCoordinator changes,
      DiskPathFailureDiagnoser diagnoser,
      PartitionResolver partitions,
      ClusterResyncPermitIssuer permits,
      DeadNodeTakeover takeover,
      SoleWriterLocks soleWriterLocks,
      SoleWriterPolicy soleWriterPolicy,
      ArrayMessageHandler messageHandler,
      NewDiskFencingGuard newDiskGuard,
      DiskServerNodeFencer fencer,
      Lockspace.Node context,
      Optional<ClusterRangeLockManager> ranges) {}

  private final Components components;
  private final ClusterArrayDevice device;
  private final BlockDevice clientDevice;
  private final Duration ioMargin;
  private final Env env;
  private final Consumer<String> halt;
  private Runnable onStop = () -> {};
  private final ReentrantLock stopLock = new ReentrantLock();
  private boolean stopped;
  private volatile Optional<String> diskWithOutstandingWrites = Optional.empty();
  private volatile Optional<String> haltReason = Optional.empty();

  /**
   * A future that completes when this node has stopped using the array. From then on, requests that
   * failed on this node can safely be retried on other nodes.
   */
  private final CompletableFuture<RetryDiagnosis> released = new CompletableFuture<>();

  private final CompletableFuture<DiskPathLossReason> pathLoss = new CompletableFuture<>();

  /**
   * Creates the array from its components.
   *
   * @param ioMargin the maximum time that the storage is assumed to need to complete a request
   *     after its node has been declared dead
   * @param halt halts this node immediately
   */
  ClusterArray(Components components, Duration ioMargin, Env env, Consumer<String> halt) {
    this.ioMargin = ioMargin;
    this.components = components;
    this.env = env;
    this.halt = halt;
    this.device =
        new ClusterArrayDevice(
            components.array().maintenanceDevice(),
            components.soleWriterPolicy(),
            components.ranges(),
            this::diagnoseFailure);
    this.clientDevice = components.array().incomplete().guard(device);
  }

  /**
   * Determines whether a failed request can be retried. If this node is abandoning the array, the
   * future completes once all member I/O has returned or the node halts.
   */
  private CompletableFuture<RetryDiagnosis> diagnoseFailure() {
    CompletableFuture<RetryDiagnosis> diagnosis =
        haltReason.isPresent() ? released : components.diagnoser().diagnose();
    return diagnosis.thenCompose(found ->
        haltReason.isPresent() || components.diagnoser().isAbandoned()
            ? released
            : CompletableFuture.completedFuture(found));
  }

  /** Returns the services of the node's incarnation that runs the array. */
  public Lockspace.Node lockspaceContext() {
    return components.context();
  }

  /**
   * Returns whether a write that has failed on this node might still reach a member that is in use.
   * A disk server can hold such a write until it accepts this node's next connection. This method
   * does not block.
   */
  public boolean hasWritesInDoubt() {
    ArrayControl control = components.control();
    return control.soleWriter().hasWritesInDoubt()
        || !LostConnectionHandler.disconnectedMembers(control).isEmpty();
  }

  /** Returns the name of the array on this node. */
  public String name() {
    return components.array().name();
  }

  /** Returns this node's slot. */
  public int slot() {
    return lockspace().slot();
  }

  @Override
  public MirrorArray array() {
    return components.array();
  }

  @Override
  public SyncThread sync() {
    return components.sync();
  }

  /**
   * Returns the block device through which this node's clients access the array. Closing the device
   * has no effect.
   */
  @Override
  public BlockDevice device() {
    return clientDevice;
  }

  @Override
  public BlockDevice maintenanceDevice() {
    return device;
  }

  /** Returns the lockspace of the nodes that use the array. */
  public Lockspace lockspace() {
    return components.channel().lockspace();
  }

  /**
   * Sets the source of information about this node's clients. They decide a partition, and keep
   * other nodes from displacing this node as the sole writer.
   */
  public void setClients(ArrayClients clients) {
    components.partitions().setClients(clients);
    components.soleWriterPolicy().setClients(clients);
  }

  /**
   * Returns whether this node is currently the only one that can write; see
   * docs/protocols/sole-writer.md.
   */
  public boolean isSoleWriter() {
    return haltReason.isEmpty() && components.control().soleWriter().isInPeriod();
  }

  /** Returns whether another node is also using the array, as far as this node knows. */
  public boolean isInUseElsewhere() {
    return !components.slots().peerSlots().isEmpty();
  }

  /**
   * Returns the node that is currently copying between the members or comparing them, according to
   * ZooKeeper.
   */
  public CompletableFuture<Optional<ResyncLockHolder>> resyncLockHolder() {
    return lockspace()
        .table(ClusterResyncPermitIssuer.RESOURCE)
        .thenApply(ResyncLockHolder::findIn);
  }

  /**
   * Waits until the {@link #lockspace} shows which nodes use the array. On return, the lockspace no
   * longer lists nodes that stopped the array before this call. If no other node uses the array,
   * this method first tries to take over the slots of departed nodes. Otherwise, it does not wait
   * for a takeover, because another node could delay the takeover.
   */
  public void catchUp() throws IOException {
    var _ =
        Await.uninterruptibly(
            lockspace().catchUp(), "querying which nodes have " + name() + " in use");
    if (components.slots().peerSlots().isEmpty()) {
      components.takeover().runPending();
    }
  }

  /**
   * Adds a disk on all nodes, like {@link Members#add(BlockDevice, boolean, SearchTime)}.
   *
   * @param disk the disk, opened for shared access
   */
  public void add(BlockDevice disk, boolean force, SearchTime searchTime) throws IOException {
    components.newDiskGuard().admit(disk, leased -> members().add(leased, force, searchTime));
  }

  /**
   * Re-adds a disk on all nodes, like {@link Members#reAdd(BlockDevice, SearchTime)}.
   *
   * @param disk the disk, opened for shared access
   */
  public void reAdd(BlockDevice disk, SearchTime searchTime) throws IOException {
    components.newDiskGuard().admit(disk, leased -> members().reAdd(leased, searchTime));
  }

  /**
   * Replaces a member on all nodes, like {@link Members#replace(String, BlockDevice, boolean,
   * SearchTime)}.
   *
   * @param replacement the new disk, opened for shared access
   */
  public void replace(String old, BlockDevice replacement, boolean force, SearchTime searchTime)
      throws IOException {
    components
        .newDiskGuard()
        .admit(replacement, leased -> members().replace(old, leased, force, searchTime));
  }

  /**
   * Wraps an open disk so that its I/O is subject to this node's lease and to fencing. The wrapped
   * disk is passed to the action.
   */
  public void admit(BlockDevice disk, DiskLocator.Action action) throws IOException {
    components.newDiskGuard().admit(disk, action::accept);
  }

  private Members members() {
    return components.array().members();
  }

  /**
   * Returns the reason why the array can no longer be used, if any. The array becomes unusable when
   * its node is no longer a cluster member or has abandoned the array.
   */
  public Optional<String> haltReason() {
    return haltReason;
  }

  /**
   * Returns the reason why this node's last takeover from a dead node failed, or empty if that
   * takeover did not fail.
   */
  public Optional<String> takeoverFailure() {
    return components.takeover().lastFailure();
  }

  /**
   * Returns whether the array has stopped on this node without losing client writes. Normally, this
   * requires all client writes to be on stable storage. If this node has abandoned the array to the
   * other nodes, the result is true as long as no disk has lost data.
   */
  public boolean stoppedWithoutLoss() {
    return pathLoss.isDone() ? !array().hasLost() : array().hasKeptAll();
  }

  /**
   * Returns a future that completes if this node abandons the array after losing its path to a
   * member. The node abandons the array only if other nodes can still reach the member. After the
   * future completes, requests fail, but the caller must still call {@link #stop stop}.
   */
  public CompletableFuture<DiskPathLossReason> whenAbandoned() {
    return pathLoss.copy();
  }

  /**
   * Stops the array on this node. Requests in flight end, new requests fail, and dirty chunks are
   * handed over to the other nodes.
   *
   * @throws IOException if the node halted before or during the call, or members failed; the array
   *     is stopped regardless
   */
  public void stop() throws IOException {
    stopLock.lock();
    try {
      if (stopped) {
        return;
      }
      stopped = true;
      components.array().aboutToClose();
      Future<?> timeoutTask =
          env.after(
              STOP_TIMEOUT,
              () ->
                  halt.accept(
                      name() + " could not be stopped in " + STOP_TIMEOUT.toSeconds() + " s"));
      try {
        if (pathLoss.isDone()) {
          leaveAfterAbandon();
        } else {
          leave();
        }
      } finally {
        timeoutTask.cancel(false);
        components.messageHandler().close();
        onStop.run();
      }
    } finally {
      stopLock.unlock();
    }
  }

  /** Stops the array; see {@link #stop}. */
  @Override
  public void close() throws IOException {
    stop();
  }

  private void leave() throws IOException {
    components.ranges().ifPresent(ranges -> ranges.close(name() + " is stopped"));
    device.drain("is stopped");
    finishChecksums();
    quiesce("is stopped");
    IOException failure;
    boolean clean;
    try (ArrayTokenLock.Handle held = components.token().acquire()) {
      components.changes().recoverInterruptedChange(held);
      components.soleWriterLocks().endAnyPeriod();
      failure = closeArray();
      clean =
          failure == null
              && components.array().status().dirtyChunks() == 0
              && !components.array().checksums().hasMarks();
      components.messageHandler().close();
      // If the stop is not clean, the slot counts as in use until it is marked for takeover.
      if (clean) {
        components.slots().publish(BitmapSlotLockValueBlock.EMPTY);
      }
    } finally {
      var _ = closeArray(); // Close the array even if the token could not be acquired.
    }
    LeaveOutcome outcome =
        leaveLockspace(clean ? Lockspace.Leaving.CLEAN : Lockspace.Leaving.NEEDS_TAKEOVER);
    LOG.log(
        Level.INFO,
        "{0}: released bitmap slot {1} ({2})",
        name(),
        slot(),
        clean ? "clean" : "with bits set");
    if (failure != null) {
      throw failure;
    }
    checkLeft(outcome);
  }

  private void finishChecksums() {
    if (haltReason.isEmpty() && components.array().checksums().hasMarks()) {
      Future<?> timeoutTask = env.after(PERMIT_TIMEOUT, components.permits()::stop);
      components.array().finishChecksums();
      timeoutTask.cancel(false);
    }
  }

  /**
   * Waits for client requests to end, and stops all other activity that sets bitmap bits or copies
   * data.
   */
  private void quiesce(String reason) {
    device.drain(reason);
    components.soleWriterLocks().stop();
    components.permits().stop();
    components.sync().close();
    // Stop takeovers, because bits adopted after this point would be recorded in no node's slot.
    components.takeover().stop();
  }

  private LeaveOutcome leaveLockspace(Lockspace.Leaving how) throws IOException {
    awaitWrites();
    Await.uninterruptibly(components.channel().channel().close(), "closing the broadcast channel");
    return Await.uninterruptibly(lockspace().leave(how), "releasing the slot");
  }

  /**
   * Waits until none of this node's writes to failed disks is still in flight. Without this wait,
   * an old write could take effect after the disk has been re-added. This node keeps its bitmap
   * slot during the wait, so the other nodes cannot reuse a failed disk without this node's
   * consent. The interrupt status is preserved.
   */
  private void awaitWrites() {
    diskWithOutstandingWrites = components.control().diskWithOutstandingRequests();
    diskWithOutstandingWrites.ifPresent(disk ->
        LOG.log(
            Level.WARNING,
            "{0}: this node keeps bitmap slot {1} until disk {2} has completed all writes",
            name(),
            slot(),
            disk));
    boolean interrupted = false;
    while (diskWithOutstandingWrites.isPresent() && !components.messageHandler().isHalted()) {
      try {
        env.sleep(POLL_INTERVAL);
      } catch (InterruptedException e) {
        interrupted = true;
      }
      diskWithOutstandingWrites = components.control().diskWithOutstandingRequests();
    }
    if (interrupted) {
      Thread.currentThread().interrupt();
    }
  }

  /**
   * Returns the failed disk that {@link #stop} is currently waiting for, if any. The disk still has
   * outstanding writes.
   */
  public Optional<String> diskWithOutstandingWrites() {
    return diskWithOutstandingWrites;
  }

  private void checkLeft(LeaveOutcome outcome) throws IOException {
    if (!(outcome instanceof LeaveOutcome.Done)) {
      throw new IOException(
          "slot %d of %s was not released: %s".formatted(slot(), name(), outcome));
    }
  }

  /**
   * Abandons the array on this node and begins to stop it. All I/O of the array has ended when this
   * method returns. Call this method only while holding the array's {@code token} lock, or while
   * the holder of that lock waits for this node's reply. At any other time, the other nodes might
   * not notice that this node has left, or might keep waiting for it.
   */
  void abandon(DiskPathFailureCheck.PathLoss loss) {
    Optional<String> disk =
        loss.number()
            .flatMap(number ->
                components.array().status().members().stream()
                    .filter(member -> member.devNumber() == number)
                    .map(ArrayStatus.MemberStatus::disk)
                    .findFirst());
    DiskPathLossReason reason =
        new DiskPathLossReason(
            disk, loss.reachedBy().map(this::nodeOf).orElse(OptionalInt.empty()), loss.cause());
    String text = reason.text(Integer::toString);
    LOG.log(
        Level.WARNING,
        "{0}: this node has abandoned the array and its bitmap slot {1}: {2}",
        name(),
        slot(),
        text);
    if (haltReason.isEmpty()) {
      haltReason = Optional.of(text);
    }
    components.control().halt("abandoned: " + text);
    components
        .ranges()
        .ifPresent(ranges -> ranges.close(name() + " was abandoned by this node: " + text));
    Future<?> timeoutTask =
        env.after(
            ClusteredArrayJoiner.REPLY_TIMEOUT,
            () -> halt.accept(name() + ": member I/O does not complete"));
    components.control().quiesce();
    components.control().flush(); // Flush the disks that are still reachable.
    timeoutTask.cancel(false);
    if (!components.control().withAbandonedWrites().isEmpty()) {
      halt.accept(
          name() + ": old writes could still reach a disk that the other nodes continue to use");
    }
    components.messageHandler().close();
    pathLoss.complete(reason);
    released.complete(RetryDiagnosis.RETRY_ELSEWHERE);
    env.ioWhenPossible(() -> {
      try {
        stop();
      } catch (IOException e) {
        LOG.log(Level.WARNING, "{0}: {1}", name(), e.getMessage());
      }
    });
  }

  private OptionalInt nodeOf(int slot) {
    return lockspace().view().slots().get(slot) instanceof SlotState.Member member
        ? OptionalInt.of(member.node())
        : OptionalInt.empty();
  }

  /** Leaves the array as a dead node would, so that other nodes take over the slot. */
  private void leaveAfterAbandon() throws IOException {
    quiesce("is abandoned: " + haltReason.orElseThrow());
    closeAndLogFailure();
    awaitIoMargin();
    checkLeft(leaveLockspace(Lockspace.Leaving.NEEDS_TAKEOVER));
  }

  /**
   * Waits for a fixed safety margin, so that the storage can complete outstanding requests. The
   * other nodes apply the same margin after a node's lease expires. The wait is needed because a
   * disk might still execute requests that were sent over a broken path. A write can still
   * overwrite newer data if the disk behind a disk server delays it for longer than the margin.
   */
  private void awaitIoMargin() {
    try {
      env.sleep(ioMargin);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  private void closeAndLogFailure() {
    IOException failure = closeArray();
    if (failure != null) {
      LOG.log(Level.INFO, "{0}: {1}", name(), failure.getMessage());
    }
  }

  private IOException closeArray() {
    try {
      components.array().close();
      return null;
    } catch (IOException e) {
      return e;
    }
  }

  /** Called when a slot has been taken over. */
  void onSlotTakenOver() {
    components.ranges().ifPresent(ClusterRangeLockManager::onSlotTakenOver);
  }

  /** Returns the interface through which the array calls the cluster. */
  ClusterPort port() {
    return components.port();
  }

  /** Sets the task that runs when the array is stopped. */
  void onStop(Runnable task) {
    onStop = task;
  }

  /** Halts the array, so that all further I/O fails. */
  void halt(String reason) {
    if (haltReason.isEmpty()) {
      haltReason = Optional.of(reason);
    }
    components.control().halt(reason);
    released.complete(RetryDiagnosis.RETRY_ELSEWHERE);
    components.messageHandler().halt();
    components.permits().stop();
    components.ranges().ifPresent(ranges -> ranges.close(reason));
  }

  /**
   * Closes the array after a halt. The future completes when all I/O has returned and the members
   * are closed.
   */
  CompletableFuture<Void> closeAfterHalt() {
    return CompletableFuture.runAsync(
        () -> {
          components.sync().close();
          closeAndLogFailure();
        },
        env::ioWhenPossible);
  }
}
