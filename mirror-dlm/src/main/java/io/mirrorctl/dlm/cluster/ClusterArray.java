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
import io.mirrorctl.core.readd.DiskLocator;
import io.mirrorctl.core.readd.FailureStore;
import io.mirrorctl.core.resync.SyncThread;
import io.mirrorctl.dlm.cluster.PathLooks.Outlook;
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
 * An array that this node has in use together with other nodes, from {@link ClusterNode#assemble}.
 *
 * <p>A conductor: the engine is {@link MirrorArray}, what it asks of the cluster goes through a
 * {@link ClusterPort}, what the cluster asks of it through its {@link ArrayControl}.
 *
 * <p>Threading: any thread but callbacks of the cluster. When the node halts, the array does: its
 * requests fail, and it is of no use any more.
 */
public final class ClusterArray implements Mirror {
  private static final System.Logger LOG = DlmLogger.of(ClusterArray.class);

  /** What keeps a node from stopping longer than that makes it leave as one that died. */
  private static final Duration STOP_LIMIT = Duration.ofMinutes(2);

  /** How long a stopping node waits for the permit to store its checksums. */
  private static final Duration PERMIT_TIMEOUT = Duration.ofSeconds(10);

  private static final Duration LOOK_AGAIN = Duration.ofMillis(100);

  /** What an array is made of; see {@link ArrayJoin}. */
  record Parts(
      MirrorArray array,
      ArrayControl control,
      ClusterPort port,
      SyncThread sync,
      LockspaceChannel channel,
      Slots slots,
      Token token,
      Changes changes,
      PathLooks looks,
      ResyncTurns turns,
      Takeover takeover,
      Inbox inbox,
      IncomingDisks incoming,
      FailureStore failures,
      Optional<CoherentRanges> ranges) {}

  private final Parts parts;
  private final ClientDevice device;
  private final Duration margin;
  private final Env env;
  private final Consumer<String> halt;
  private Runnable onStop = () -> {};
  private final ReentrantLock stopping = new ReentrantLock();
  private boolean stopped;
  private volatile Optional<String> owing = Optional.empty();
  private volatile Optional<String> halted = Optional.empty();

  /** Complete when this node is out: others may do what has failed here. */
  private final CompletableFuture<Outlook> out = new CompletableFuture<>();

  private final CompletableFuture<PathLost> lost = new CompletableFuture<>();

  /**
   * @param margin how long the storage may take for a request after its node was given up
   * @param halt ends the node's part in the cluster at once
   */
  ClusterArray(Parts parts, Duration margin, Env env, Consumer<String> halt) {
    this.margin = margin;
    this.parts = parts;
    this.env = env;
    this.halt = halt;
    this.device = new ClientDevice(parts.array().device(), parts.ranges(), this::outlook);
  }

  /**
   * Of a request that has failed. Once this node gives up the array, it is known when all member
   * I/O has returned, or at the halt.
   */
  private CompletableFuture<Outlook> outlook() {
    CompletableFuture<Outlook> looked = halted.isPresent() ? out : parts.looks().look();
    return looked.thenCompose(found ->
        halted.isPresent() || parts.looks().isLost()
            ? out
            : CompletableFuture.completedFuture(found));
  }

  /** The name under which this node knows the array. */
  public String name() {
    return parts.array().name();
  }

  /** This node's slot. */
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

  /** The array as clients of this node see it; closing it does nothing. */
  @Override
  public BlockDevice device() {
    return device;
  }

  /** The lockspace in which the nodes that have the array in use meet. */
  public Lockspace lockspace() {
    return parts.channel().lockspace();
  }

  /** Whether another node has it in use, too, as far as this one knows. */
  public boolean isInUseElsewhere() {
    return !parts.slots().members().isEmpty();
  }

  /**
   * The node that copies between the members at the moment, or compares them, as ZooKeeper has it.
   */
  public CompletableFuture<Optional<Copier>> copier() {
    return lockspace().table(ResyncTurns.RESOURCE).thenApply(Copier::in);
  }

  /**
   * Returns when the {@link #lockspace} shows which nodes use the array, without those that had
   * stopped it before this call. If nobody else has, what they left is taken over, unless that
   * fails; else that may have to wait for one of the others.
   */
  public void catchUp() throws IOException {
    var _ = Await.done(lockspace().catchUp(), "asking who has " + name() + " in use");
    if (parts.slots().members().isEmpty()) {
      parts.takeover().finish();
    }
  }

  /**
   * Adds a disk on all nodes, as {@link Members#add(BlockDevice, boolean, SearchTime)}.
   *
   * @param disk open for use with other nodes
   */
  public void add(BlockDevice disk, boolean force, SearchTime patience) throws IOException {
    parts.incoming().admit(disk, leased -> members().add(leased, force, patience));
  }

  /**
   * Takes a disk back on all nodes, as {@link Members#reAdd(BlockDevice, SearchTime)}.
   *
   * @param disk open for use with other nodes
   */
  public void reAdd(BlockDevice disk, SearchTime patience) throws IOException {
    parts.incoming().admit(disk, leased -> members().reAdd(leased, patience));
  }

  /**
   * Replaces a member on all nodes, as {@link Members#replace(String, BlockDevice, boolean,
   * SearchTime)}.
   *
   * @param with open for use with other nodes
   */
  public void replace(String old, BlockDevice with, boolean force, SearchTime patience)
      throws IOException {
    parts.incoming().admit(with, leased -> members().replace(old, leased, force, patience));
  }

  /** Puts an open disk under this node's lease and fences, and passes it to the action. */
  public void admit(BlockDevice disk, DiskLocator.Action action) throws IOException {
    parts.incoming().admit(disk, action::accept);
  }

  /** Returns the cluster's record of why the disks of this array failed. */
  public FailureStore failureStore() {
    return parts.failures();
  }

  private Members members() {
    return parts.array().members();
  }

  /**
   * Why the array is of no use any more, if it is: its node is no member of the cluster, or has
   * given the array up.
   */
  public Optional<String> halted() {
    return halted;
  }

  /** Why this node's last attempt to take over what a dead one left failed, if it did. */
  public Optional<String> takeoverTrouble() {
    return parts.takeover().trouble();
  }

  /**
   * Whether it has ended here with all that its clients had written on stable storage, or on disks
   * that others go on with and that had lost nothing until then.
   */
  public boolean hasKeptAll() {
    return lost.isDone() ? !array().hasLost() : array().hasKeptAll();
  }

  /**
   * Complete if this node has given the array up, as it does not reach a member that others do:
   * requests fail then, and it is still to be {@link #stop stopped}.
   */
  public CompletableFuture<PathLost> lost() {
    return lost.copy();
  }

  /**
   * Stops the array on this node: requests under way end, new ones fail, what is dirty is handed to
   * the other nodes.
   *
   * @throws IOException if the node halted before or meanwhile, or members failed; it is stopped
   *     all the same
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

  /** As {@link #stop}. */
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
    try (Token.Held held = parts.token().take()) {
      parts.changes().settleIfInterrupted(held);
      failure = closeArray();
      clean =
          failure == null
              && parts.array().status().dirtyChunks() == 0
              && !parts.array().checksums().hasMarks();
      parts.inbox().close();
      if (clean) { // else the slot counts as in use until it waits for its takeover
        parts.slots().tell(SlotBlock.EMPTY);
      }
    } finally {
      var _ = closeArray(); // if the token could not be had
    }
    LeaveOutcome outcome =
        leaveLockspace(clean ? Lockspace.Leaving.CLEAN : Lockspace.Leaving.NEEDS_TAKEOVER);
    LOG.log(
        Level.INFO,
        "{0}: slot {1} is given up, {2}",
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

  /** Requests of clients have ended, and so has all else that sets bits or copies. */
  private void quiesce(String reason) {
    device.drain(reason);
    parts.turns().stop();
    parts.sync().close();
    parts.takeover().stop(); // bits that came in later would be in nobody's slot
  }

  private LeaveOutcome leaveLockspace(Lockspace.Leaving how) throws IOException {
    awaitWrites();
    Await.done(parts.channel().channel().close(), "leaving the exchange of messages");
    return Await.done(lockspace().leave(how), "giving up the slot");
  }

  /**
   * What this node has sent to a disk that failed could land there when the disk is back: as long
   * as the node has its slot, it is asked before. An interrupt is kept for later.
   */
  private void awaitWrites() {
    owing = parts.control().stillOut();
    owing.ifPresent(disk ->
        LOG.log(
            Level.WARNING,
            "{0}: slot {1} is kept until {2} has answered all writes",
            name(),
            slot(),
            disk));
    boolean interrupted = false;
    while (owing.isPresent() && !parts.inbox().isHalted()) {
      try {
        env.sleep(LOOK_AGAIN);
      } catch (InterruptedException e) {
        interrupted = true;
      }
      owing = parts.control().stillOut();
    }
    if (interrupted) {
      Thread.currentThread().interrupt();
    }
  }

  /** The failed disk for whose answers to old writes {@link #stop} waits at the moment, if any. */
  public Optional<String> owing() {
    return owing;
  }

  private void checkLeft(LeaveOutcome outcome) throws IOException {
    if (!(outcome instanceof LeaveOutcome.Done)) {
      throw new IOException(
          "slot %d of %s was not given up: %s".formatted(slot(), name(), outcome));
    }
  }

  /**
   * This node does not use the array any more, and begins to stop it; all its I/O has ended when
   * this returns. By a thread with the token, or while its I/O is held for another node: so the
   * others can neither miss it nor wait for it.
   */
  void giveUp(DiskPaths.Loss loss) {
    Optional<String> disk =
        loss.number()
            .flatMap(number ->
                parts.array().status().members().stream()
                    .filter(member -> member.devNumber() == number)
                    .map(ArrayStatus.MemberStatus::disk)
                    .findFirst());
    PathLost why =
        new PathLost(
            disk, loss.reachedBy().map(this::nodeOf).orElse(OptionalInt.empty()), loss.cause());
    String text = why.text(Integer::toString);
    LOG.log(Level.WARNING, "{0}: given up, slot {1}: {2}", name(), slot(), text);
    if (halted.isEmpty()) {
      halted = Optional.of(text);
    }
    parts.control().halt("given up: " + text);
    parts.ranges().ifPresent(ranges -> ranges.end(name() + " is given up: " + text));
    Future<?> limit =
        env.after(
            ArrayJoin.ANSWER_LIMIT, () -> halt.accept(name() + ": member I/O does not return"));
    parts.control().rest();
    parts.control().flush(); // as far as it still reaches disks
    limit.cancel(false);
    if (!parts.control().withLeftWrites().isEmpty()) {
      halt.accept(name() + ": old writes could come to a disk that the others go on with");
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

  /** Leaves the array as one that died would: others take over what is in the slot. */
  private void drop() throws IOException {
    quiesce("is given up: " + halted.orElseThrow());
    closeLogged();
    awaitMargin();
    checkLeft(leaveLockspace(Lockspace.Leaving.NEEDS_TAKEOVER));
  }

  /**
   * Requests whose path broke may still be carried out: as long as after a lease. A disk server
   * whose disk takes longer can undo newer writes by them.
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

  /** A slot has been taken over. */
  void takenOver() {
    parts.ranges().ifPresent(CoherentRanges::takenOver);
  }

  /** What the array asks of the cluster. */
  ClusterPort port() {
    return parts.port();
  }

  /** Runs when the array is stopped. */
  void onStop(Runnable task) {
    onStop = task;
  }

  /** All I/O fails from now on. */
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

  /** After a halt; complete when all I/O has returned and the members are closed. */
  CompletableFuture<Void> ended() {
    return CompletableFuture.runAsync(
        () -> {
          parts.sync().close();
          closeLogged();
        },
        env::ioWhenPossible);
  }
}
