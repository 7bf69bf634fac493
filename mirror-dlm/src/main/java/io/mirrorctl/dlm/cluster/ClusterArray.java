package io.mirrorctl.dlm.cluster;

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
import io.mirrorctl.core.readd.DiskFailureRecordStore;
import io.mirrorctl.core.readd.DiskLocator;
import io.mirrorctl.core.resync.SyncThread;
import io.mirrorctl.dlm.cluster.DiskPathFailureDiagnoser.Outlook;
import io.mirrorctl.dlm.lock.LeaveOutcome;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.lock.SlotState;
import io.mirrorctl.dlm.log.DlmLogger;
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
  private static final System.Logger LOG = DlmLogger.of(ClusterArray.class);

  /**
   * The timeout for stopping the array. A node that takes longer leaves the cluster as if it had
   * died.
   */
  private static final Duration STOP_LIMIT = Duration.ofMinutes(2);

  /**
   * How long a stopping node waits for the resync permit (the exclusive right to copy data), which
   * it needs in order to store its checksums.
   */
  private static final Duration PERMIT_TIMEOUT = Duration.ofSeconds(10);

  private static final Duration POLL_INTERVAL = Duration.ofMillis(100);

  /** The components of a clustered array; see {@link ClusteredArrayJoiner}. */
  record Parts(
      MirrorArray array,
      ArrayControl control,
      ClusterPort port,
      SyncThread sync,
      LockspaceChannel channel,
      BitmapSlotLocks slots,
      ArrayTokenLock token,
      MemberChangeCoordinator changes,
      DiskPathFailureDiagnoser looks,
      ClusterResyncPermitIssuer turns,
      DeadNodeTakeover takeover,
      ArrayMessageHandler inbox,
      NewDiskFencingGuard incoming,
      DiskFailureRecordStore failures,
      Optional<ClusterRangeLockManager> ranges) {}

  private final Parts parts;
  private final ClusterArrayDevice device;
  private final Duration margin;
  private final Env env;
  private final Consumer<String> halt;
  private Runnable onStop = () -> {};
  private final ReentrantLock stopping = new ReentrantLock();
  private boolean stopped;
  private volatile Optional<String> diskWithOutstandingWrites = Optional.empty();
  private volatile Optional<String> halted = Optional.empty();

  /**
   * Completes when this node has stopped using the array. From then on, requests that failed on
   * this node may be retried on other nodes.
   */
  private final CompletableFuture<Outlook> out = new CompletableFuture<>();

  private final CompletableFuture<DiskPathLossReason> lost = new CompletableFuture<>();

  /**
   * Creates the array from its components.
   *
   * @param margin how long the storage may take to complete a request after its node has been
   *     declared dead
   * @param halt halts this node immediately
   */
  ClusterArray(Parts parts, Duration margin, Env env, Consumer<String> halt) {
    this.margin = margin;
    this.parts = parts;
    this.env = env;
    this.halt = halt;
    this.device = new ClusterArrayDevice(parts.array().device(), parts.ranges(), this::outlook);
  }

  /**
   * Determines whether a failed request can be retried. If this node is abandoning the array, the
   * future completes once all member I/O has returned or the node halts.
   */
  private CompletableFuture<Outlook> outlook() {
    CompletableFuture<Outlook> looked = halted.isPresent() ? out : parts.looks().diagnose();
    return looked.thenCompose(found ->
        halted.isPresent() || parts.looks().isLost()
            ? out
            : CompletableFuture.completedFuture(found));
  }

  /** Returns the name of the array on this node. */
  public String name() {
    return parts.array().name();
  }

  /** Returns this node's slot. */
  public int slot() {
    return lockspace().slot();
  }

  @Override
  public MirrorArray array() {
    return parts.array();
  }

  @Override
  public SyncThread sync() {
    return parts.sync();
  }

  /** Returns the block device for the clients of this node. Closing the device has no effect. */
  @Override
  public BlockDevice device() {
    return device;
  }

  /** Returns the lockspace of the nodes that use the array. */
  public Lockspace lockspace() {
    return parts.channel().lockspace();
  }

  /** Returns whether another node is also using the array, as far as this node knows. */
  public boolean isInUseElsewhere() {
    return !parts.slots().members().isEmpty();
  }

  /**
   * Returns the node that is currently copying between the members or comparing them, according to
   * ZooKeeper.
   */
  public CompletableFuture<Optional<ResyncLockHolder>> copier() {
    return lockspace().table(ClusterResyncPermitIssuer.RESOURCE).thenApply(ResyncLockHolder::in);
  }

  /**
   * Waits until the {@link #lockspace} shows which nodes use the array. On return, the lockspace no
   * longer lists nodes that stopped the array before this call. If no other node uses the array,
   * this method first tries to take over the slots of departed nodes. If other nodes use the array,
   * this method does not wait for a takeover, because the takeover may depend on one of those
   * nodes.
   */
  public void catchUp() throws IOException {
    var _ = Await.done(lockspace().catchUp(), "querying which nodes have " + name() + " in use");
    if (parts.slots().members().isEmpty()) {
      parts.takeover().finish();
    }
  }

  /**
   * Adds a disk on all nodes, like {@link Members#add(BlockDevice, boolean, SearchTime)}.
   *
   * @param disk the disk, opened for shared access
   */
  public void add(BlockDevice disk, boolean force, SearchTime patience) throws IOException {
    parts.incoming().admit(disk, leased -> members().add(leased, force, patience));
  }

  /**
   * Re-adds a disk on all nodes, like {@link Members#reAdd(BlockDevice, SearchTime)}.
   *
   * @param disk the disk, opened for shared access
   */
  public void reAdd(BlockDevice disk, SearchTime patience) throws IOException {
    parts.incoming().admit(disk, leased -> members().reAdd(leased, patience));
  }

  /**
   * Replaces a member on all nodes, like {@link Members#replace(String, BlockDevice, boolean,
   * SearchTime)}.
   *
   * @param with the new disk, opened for shared access
   */
  public void replace(String old, BlockDevice with, boolean force, SearchTime patience)
      throws IOException {
    parts.incoming().admit(with, leased -> members().replace(old, leased, force, patience));
  }

  /**
   * Wraps an open disk so that its I/O is subject to this node's lease and to fencing. The wrapped
   * disk is passed to the action.
   */
  public void admit(BlockDevice disk, DiskLocator.Action action) throws IOException {
    parts.incoming().admit(disk, action::accept);
  }

  /** Returns the cluster's record of why the disks of this array failed. */
  public DiskFailureRecordStore failureStore() {
    return parts.failures();
  }

  private Members members() {
    return parts.array().members();
  }

  /**
   * Returns the reason why the array can no longer be used, if any. The array becomes unusable when
   * its node is no longer a cluster member or has abandoned the array.
   */
  public Optional<String> halted() {
    return halted;
  }

  /**
   * Returns why this node's last takeover from a dead node failed, or empty if it did not.
   */
  public Optional<String> takeoverFailure() {
    return parts.takeover().lastFailure();
  }

  /**
   * Returns whether the array has stopped on this node without losing client writes. Client writes
   * are safe if they are all on stable storage. If this node has abandoned the array but other
   * nodes still use it, the writes count as safe unless a disk has already lost data.
   */
  public boolean hasKeptAll() {
    return lost.isDone() ? !array().hasLost() : array().hasKeptAll();
  }

  /**
   * Returns a future that completes if this node abandons the array after losing its path to a
   * member. The node abandons the array only if other nodes can still reach the member. After the
   * future completes, requests fail, but the caller must still call {@link #stop stop}.
   */
  public CompletableFuture<DiskPathLossReason> lost() {
    return lost.copy();
  }

  /**
   * Stops the array on this node. Requests in flight end, new requests fail, and dirty chunks are
   * handed over to the other nodes.
   *
   * @throws IOException if the node halted before or during the call, or members failed; the array
   *     is stopped regardless
   */
  public void stop() throws IOException {
    stopping.lock();
    try {
      if (stopped) {
        return;
      }
      stopped = true;
      parts.array().aboutToClose();
      Future<?> limit =
          env.after(
              STOP_LIMIT,
              () ->
                  halt.accept(
                      name() + " could not be stopped in " + STOP_LIMIT.toSeconds() + " s"));
      try {
        if (lost.isDone()) {
          drop();
        } else {
          leave();
        }
      } finally {
        limit.cancel(false);
        parts.inbox().close();
        onStop.run();
      }
    } finally {
      stopping.unlock();
    }
  }

  /** Stops the array; see {@link #stop}. */
  @Override
  public void close() throws IOException {
    stop();
  }

  private void leave() throws IOException {
    parts.ranges().ifPresent(ranges -> ranges.end(name() + " is stopped"));
    device.drain("is stopped");
    finishChecksums();
    quiesce("is stopped");
    IOException failure;
    boolean clean;
    try (ArrayTokenLock.Held held = parts.token().take()) {
      parts.changes().settleIfInterrupted(held);
      failure = closeArray();
      clean =
          failure == null
              && parts.array().status().dirtyChunks() == 0
              && !parts.array().checksums().hasMarks();
      parts.inbox().close();
      // If the stop is not clean, the slot counts as in use until it is marked for takeover.
      if (clean) {
        parts.slots().publish(BitmapSlotLockValueBlock.EMPTY);
      }
    } finally {
      var _ = closeArray(); // Close the array even if the token could not be acquired.
    }
    LeaveOutcome outcome =
        leaveLockspace(clean ? Lockspace.Leaving.CLEAN : Lockspace.Leaving.NEEDS_TAKEOVER);
    LOG.log(
        Level.INFO,
        "{0}: released slot {1}, {2}",
        name(),
        slot(),
        clean ? "clean" : "with bits set");
    if (failure != null) {
      throw failure;
    }
    checkLeft(outcome);
  }

  private void finishChecksums() {
    if (halted.isEmpty() && parts.array().checksums().hasMarks()) {
      Future<?> limit = env.after(PERMIT_TIMEOUT, parts.turns()::stop);
      parts.array().finishChecksums();
      limit.cancel(false);
    }
  }

  /** Waits for client requests to end, and stops everything else that sets bits or copies data. */
  private void quiesce(String reason) {
    device.drain(reason);
    parts.turns().stop();
    parts.sync().close();
    // Stop takeovers, because bits adopted after this point would be recorded in no node's slot.
    parts.takeover().stop();
  }

  private LeaveOutcome leaveLockspace(Lockspace.Leaving how) throws IOException {
    awaitWrites();
    Await.done(parts.channel().channel().close(), "closing the broadcast channel");
    return Await.done(lockspace().leave(how), "releasing the slot");
  }

  /**
   * Waits until this node has no writes left in flight to failed disks. Without this wait, an old
   * write could take effect after the disk has been re-added. This node keeps its bitmap slot
   * during the wait, so the other nodes must ask it before they reuse a failed disk. The interrupt
   * status is preserved.
   */
  private void awaitWrites() {
    diskWithOutstandingWrites = parts.control().diskWithOutstandingRequests();
    diskWithOutstandingWrites.ifPresent(disk ->
        LOG.log(
            Level.WARNING,
            "{0}: bitmap slot {1} is kept until {2} has completed all writes",
            name(),
            slot(),
            disk));
    boolean interrupted = false;
    while (diskWithOutstandingWrites.isPresent() && !parts.inbox().isHalted()) {
      try {
        env.sleep(POLL_INTERVAL);
      } catch (InterruptedException e) {
        interrupted = true;
      }
      diskWithOutstandingWrites = parts.control().diskWithOutstandingRequests();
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
   * method returns. The caller must hold the array's {@code token} lock, or another node must have
   * suspended this node's I/O. At any other time, the other nodes might not notice that this node
   * has left, or might keep waiting for it.
   */
  void abandon(DiskPathFailureCheck.Loss loss) {
    Optional<String> disk =
        loss.number()
            .flatMap(number ->
                parts.array().status().members().stream()
                    .filter(member -> member.devNumber() == number)
                    .map(ArrayStatus.MemberStatus::disk)
                    .findFirst());
    DiskPathLossReason why =
        new DiskPathLossReason(
            disk, loss.reachedBy().map(this::nodeOf).orElse(OptionalInt.empty()), loss.cause());
    String text = why.text(Integer::toString);
    LOG.log(
        Level.WARNING,
        "{0}: this node has abandoned the array and its bitmap slot {1}: {2}",
        name(),
        slot(),
        text);
    if (halted.isEmpty()) {
      halted = Optional.of(text);
    }
    parts.control().halt("abandoned: " + text);
    parts.ranges().ifPresent(ranges -> ranges.end(name() + " was abandoned by this node: " + text));
    Future<?> limit =
        env.after(
            ClusteredArrayJoiner.ANSWER_LIMIT,
            () -> halt.accept(name() + ": member I/O does not complete"));
    parts.control().quiesce();
    parts.control().flush(); // Flush the disks that are still reachable.
    limit.cancel(false);
    if (!parts.control().withAbandonedWrites().isEmpty()) {
      halt.accept(
          name() + ": old writes could still reach a disk that the other nodes continue to use");
    }
    parts.inbox().close();
    lost.complete(why);
    out.complete(Outlook.ELSEWHERE);
    env.ioWhenPossible(() -> {
      try {
        stop();
      } catch (IOException e) {
        LOG.log(Level.WARNING, "{0}: {1}", name(), e.getMessage());
      }
    });
  }

  private OptionalInt nodeOf(int of) {
    return lockspace().view().slots().get(of) instanceof SlotState.Member member
        ? OptionalInt.of(member.node())
        : OptionalInt.empty();
  }

  /** Leaves the array as a dead node would, so that other nodes take over the slot. */
  private void drop() throws IOException {
    quiesce("is abandoned: " + halted.orElseThrow());
    closeLogged();
    awaitMargin();
    checkLeft(leaveLockspace(Lockspace.Leaving.NEEDS_TAKEOVER));
  }

  /**
   * Waits for the I/O margin, which is the time that the storage may need to complete outstanding
   * requests. The cluster waits for the same length of time after a lease expires. The wait is
   * needed because a disk may still execute requests that were sent over a broken path. If the disk behind a disk server delays a write for longer than the margin, that write can overwrite newer data.
   */
  private void awaitMargin() {
    try {
      env.sleep(margin);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  private void closeLogged() {
    IOException failure = closeArray();
    if (failure != null) {
      LOG.log(Level.INFO, "{0}: {1}", name(), failure.getMessage());
    }
  }

  private IOException closeArray() {
    try {
      parts.array().close();
      return null;
    } catch (IOException e) {
      return e;
    }
  }

  /** Called when a slot has been taken over. */
  void takenOver() {
    parts.ranges().ifPresent(ClusterRangeLockManager::takenOver);
  }

  /** Returns the port through which the array calls the cluster. */
  ClusterPort port() {
    return parts.port();
  }

  /** Sets the task that runs when the array is stopped. */
  void onStop(Runnable task) {
    onStop = task;
  }

  /** Halts the array, so that all further I/O fails. */
  void halt(String reason) {
    if (halted.isEmpty()) {
      halted = Optional.of(reason);
    }
    parts.control().halt(reason);
    out.complete(Outlook.ELSEWHERE);
    parts.inbox().halt();
    parts.turns().stop();
    parts.ranges().ifPresent(ranges -> ranges.end(reason));
  }

  /**
   * Closes the array after a halt. The future completes when all I/O has returned and the members
   * are closed.
   */
  CompletableFuture<Void> ended() {
    return CompletableFuture.runAsync(
        () -> {
          parts.sync().close();
          closeLogged();
        },
        env::ioWhenPossible);
  }
}
