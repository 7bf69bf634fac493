package io.mirrorctl.node.daemon.arrays;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.common.util.concurrent.Uninterruptibles;
import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.lock.Grant;
import io.mirrorctl.dlm.lock.Lock;
import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.lock.LockOutcome;
import io.mirrorctl.dlm.lock.LockRequest;
import io.mirrorctl.dlm.lock.LockValueReader;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.lock.ValueBlock;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.SharedAttachLock;
import io.mirrorctl.nbd.failover.FailoverAdmission;
import io.mirrorctl.nbd.failover.FailoverRecord;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.Arrays;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.BooleanSupplier;
import java.util.function.Function;

/**
 * The lock that determines which client has attached a clustered array. The lock is named {@code
 * attached} in the array's lockspace. While a client has the array attached, the node that serves
 * the client holds the lock in protected write (PW) mode. Before switching to PW mode, a node
 * acquires the lock in exclusive (EX) mode. EX mode is granted only when the previous client's node
 * has released the lock or can no longer write. The lock's value block records the last client: its
 * ID (16 bytes), its name, and the sequence number of its claim on the array (8 bytes). If a node
 * dies while holding the lock in PW mode, the lockspace marks the value block as invalid. This
 * class reads the value block anyway, because it still contains the last value that the dead node
 * wrote.
 *
 * <p>While it holds EX, the node also confirms the failover record. A failover client is therefore
 * never admitted after its successor, however long it was delayed (docs/protocols/failover.md).
 *
 * <p>A node that serves shared attachments holds the lock in concurrent read (CR) mode, which
 * blocks EX mode. It converts to PW mode to write the claim of the sharers' group
 * (docs/protocols/shared.md).
 *
 * <p>A node whose unattached clients write holds the lock in protected read (PR) mode, which blocks
 * every change of the claim, also on nodes of earlier releases. It keeps that mode only if the
 * claim has no active holder and the array has no failover candidates, so it never delays a
 * reconnection or a takeover. Without such writers, it keeps the mode until an attachment needs the
 * lock.
 */
public final class ClusterWideAttachmentLock implements ExclusiveClientAttachLock {
  /** The refusal of a node that can no longer use the array's locks. */
  public static final String LEAVING = "the node is about to leave the array";

  private static final String RESOURCE = "attached";
  private static final String WRITTEN_ELSEWHERE =
      WRITTEN_BY_OTHERS
          + " (to find its node, look for the mode PR in the output of mirrorctl locks)";
  private static final String NO_ZOOKEEPER = "ZooKeeper does not answer";
  private static final int NAME_BYTES = ValueBlock.BYTES - 3 * Long.BYTES;
  private static final Duration SHARER_WAIT = Duration.ofMillis(250);
  private static final Duration ZOOKEEPER_WAIT = Duration.ofSeconds(5);
  private static final Duration RETRY_DELAY = Duration.ofMillis(50);

  private final Lockspace array;
  private final Lock lock;
  private final FailoverAdmission failover;
  private final BooleanSupplier hasWritesInDoubt;
  private final Env env;
  private final ReentrantLock state = new ReentrantLock();

  /** The callback that notifies the attached client when another node requests the lock. */
  @GuardedBy("state")
  private Optional<Runnable> contentionCallback = Optional.empty();

  /** The number of sharing hosts that this node serves. */
  @GuardedBy("state")
  private int sharers;

  /** Identifies the client that holds the lock, or held it last. */
  @GuardedBy("state")
  private Claim ownClaim = Claim.NONE;

  /**
   * The result of the most recent request for the cluster lock. Only one such request can be in
   * progress at a time.
   */
  @GuardedBy("state")
  private CompletableFuture<LockOutcome> lastRequest =
      CompletableFuture.completedFuture(new LockOutcome.Released());

  /** Whether the lock is kept after its client has left, because writes are in doubt. */
  @GuardedBy("state")
  private boolean retained;

  /** Whether the lock is held in PR mode. Only a thread that holds {@link #state} changes this. */
  private volatile boolean heldForUnattached;

  @GuardedBy("state")
  private int unattachedWriters;

  /** Whether another node has waited for the lock since PR mode was granted. */
  @GuardedBy("state")
  private boolean blocksAttachment;

  /** Creates the lock of an array whose failed writes never take effect later. */
  public ClusterWideAttachmentLock(Lockspace array, FailoverAdmission failover, Env env) {
    this(array, failover, () -> false, env);
  }

  /**
   * Creates the lock.
   *
   * @param hasWritesInDoubt returns whether a write that has failed might still reach a member. It
   *     must not block, and is called by one thread at a time
   */
  public ClusterWideAttachmentLock(
      Lockspace array, FailoverAdmission failover, BooleanSupplier hasWritesInDoubt, Env env) {
    this.hasWritesInDoubt = hasWritesInDoubt;
    this.failover = failover;
    this.env = env;
    this.array = array;
    this.lock = array.lock(RESOURCE, _ -> env.ioWhenPossible(this::onBlockingRequest));
  }

  @Override
  public Optional<String> acquire(
      Client client,
      boolean reconnecting,
      Duration timeout,
      Function<Claim, Optional<String>> standing,
      Runnable onContention)
      throws InterruptedException {
    long deadline = env.ticker().read() + timeout.toNanos();
    Duration left = timeout;
    while (true) {
      boolean isWritten;
      state.lock();
      try {
        isWritten = !releaseForAttachment();
        if (!isWritten && sharers == 0 && !isSharedElsewhere()) {
          return acquireOrRelease(client, reconnecting, left, standing, onContention);
        }
      } catch (TimeoutException e) {
        release(false);
        return Optional.of(NO_ZOOKEEPER);
      } finally {
        state.unlock();
      }
      if (env.ticker().read() - deadline >= 0) {
        return Optional.of(
            isWritten
                ? WRITTEN_BY_OTHERS
                : "it is attached with --shared; add that option, or first detach it on the hosts that"
                    + " mirrorctl status lists");
      }
      env.sleep(RETRY_DELAY.multipliedBy(4));
      left = Duration.ofNanos(Math.max(0, deadline - env.ticker().read()));
    }
  }

  /**
   * Returns whether other nodes serve sharing hosts. An exclusive client does not queue for the
   * lock then, because this node could admit no sharer while the request waits.
   */
  @GuardedBy("state")
  private boolean isSharedElsewhere() throws InterruptedException, TimeoutException {
    try {
      Claim claim = TimedLockWait.within(readClaim(), ZOOKEEPER_WAIT, env);
      if (!claim.hasActiveHolder() || !claim.holder().standsForGroup()) {
        return false;
      }
      lastRequest =
          lastRequest.thenCompose(_ -> lock.convert(LockRequest.to(LockMode.EX).orBusy()));
      return TimedLockWait.within(lastRequest, ZOOKEEPER_WAIT, env) instanceof LockOutcome.Busy;
    } catch (InterruptedException e) {
      release(false);
      throw e;
    } catch (ExecutionException e) {
      return false; // The request for the lock reports the failure.
    }
  }

  @GuardedBy("state")
  private Optional<String> acquireOrRelease(
      Client client,
      boolean reconnecting,
      Duration timeout,
      Function<Claim, Optional<String>> standing,
      Runnable onContention)
      throws InterruptedException {
    boolean acquired = false;
    try {
      Optional<String> refusal = acquire(client, reconnecting, timeout, standing);
      acquired = refusal.isEmpty();
      return refusal;
    } catch (ExecutionException e) {
      return Optional.of("cannot query the cluster: " + e.getCause().getMessage());
    } catch (TimeoutException e) {
      return Optional.of(NO_ZOOKEEPER);
    } finally {
      if (acquired) {
        contentionCallback = Optional.of(onContention);
        retained = false;
      } else {
        release(false);
      }
    }
  }

  @GuardedBy("state")
  private Optional<String> acquire(
      Client client,
      boolean reconnecting,
      Duration timeout,
      Function<Claim, Optional<String>> standing)
      throws InterruptedException, ExecutionException, TimeoutException {
    var _ = TimedLockWait.within(lastRequest, timeout, env);
    lastRequest = lock.convert(LockMode.EX);
    LockOutcome outcome = TimedLockWait.outcome(lock, lastRequest, timeout, env);
    if (!(outcome instanceof LockOutcome.Granted(Grant grant))) {
      return Optional.of(outcome instanceof LockOutcome.Cancelled ? describeOtherNode() : LEAVING);
    }
    Claim before = decodeClaim(grant.value().content());
    // The lease of a replaced failover client has taken the place of the grace period.
    boolean skipsGrace = client.usesFailover() && before.holder().usesFailover();
    Optional<String> refusal =
        failoverRefusal(client, before)
            .or(() ->
                before.refusalReason(
                    client, reconnecting, skipsGrace ? _ -> Optional.empty() : standing));
    if (refusal.isEmpty()) {
      ownClaim = before.next(client);
      lastRequest = lock.convert(LockRequest.to(LockMode.PW).writing(encodeClaim(ownClaim)));
      return lastRequest.get() instanceof LockOutcome.Granted
          ? Optional.empty()
          : Optional.of(LEAVING);
    }
    return refusal;
  }

  private Optional<String> failoverRefusal(Client client, Claim before)
      throws InterruptedException, ExecutionException {
    // An ordinary client keeps its attachment if failover is set up or resumed meanwhile.
    boolean isKept = !client.usesFailover() && before.holder().id().equals(client.id());
    return isKept ? Optional.empty() : FailoverAdmission.refusal(failover.confirm().get(), client);
  }

  @Override
  public boolean hasLostLease(Client client) throws InterruptedException {
    try {
      return client.usesFailover()
          && failover.confirm().get().filter(record -> !record.heldBy(client.id())).isPresent();
    } catch (ExecutionException e) {
      return false;
    }
  }

  /** Returns why the array's failover record keeps hosts from starting to share it, if it does. */
  public Optional<String> failoverRefusalOfSharing(Client client) throws IOException {
    return FailoverAdmission.refusal(
        Await.uninterruptibly(failover.confirm(), "cannot query the cluster"), client);
  }

  /** A decision about the claim, which no other node can change in the meantime. */
  @FunctionalInterface
  public interface ClaimChange {
    /**
     * Returns the next claim.
     *
     * @throws IOException to leave the claim as it is
     */
    Claim apply(Claim current) throws IOException;
  }

  /**
   * Changes the claim for a sharing host, and then keeps the lock in CR mode until {@link
   * #removeSharer} is called.
   *
   * @param timeout how long to wait for an exclusive client to leave
   */
  public void addSharer(Duration timeout, ClaimChange change)
      throws IOException, InterruptedException {
    changeClaim(1, timeout, change);
  }

  /** Changes the claim like {@link #addSharer}, but admits no host. */
  public void changeSharedClaim(Duration timeout, ClaimChange change)
      throws IOException, InterruptedException {
    changeClaim(0, timeout, change);
  }

  /** Reverses {@link #addSharer}, once the host has no more requests in flight on this node. */
  public void removeSharer() {
    state.lock();
    try {
      sharers--;
      convertForSharers(Optional.empty());
    } finally {
      state.unlock();
    }
  }

  private void changeClaim(int newSharers, Duration timeout, ClaimChange change)
      throws IOException, InterruptedException {
    long deadline = env.ticker().read() + timeout.toNanos();
    state.lock();
    try {
      contentionCallback.ifPresent(env::ioWhenPossible);
    } finally {
      state.unlock();
    }
    try {
      while (!tryChangeClaim(newSharers, change)) {
        if (env.ticker().read() - deadline >= 0) {
          Claim claim = readClaim().get();
          if (!claim.hasActiveHolder()) {
            throw new SharedAttachLock.RefusedException(WRITTEN_ELSEWHERE);
          }
          throw new SharedAttachLock.RefusedException(
              !claim.holder().standsForGroup()
                  ? claim.holder().name() + " has it attached exclusively; detach it there first"
                  : "another client is currently being admitted");
        }
        env.sleep(RETRY_DELAY);
      }
    } catch (ExecutionException e) {
      throw new IOException("cannot query the cluster: " + e.getCause().getMessage(), e);
    }
  }

  /**
   * Makes one attempt to change the claim in PW mode. The request waits only briefly, because it
   * could otherwise stay queued behind an exclusive client that waits for the other sharers. A new
   * conversion overtakes that client, and even a failed attempt leaves a mode to convert from.
   */
  private boolean tryChangeClaim(int newSharers, ClaimChange change)
      throws IOException, InterruptedException, ExecutionException {
    state.lock();
    try {
      if (contentionCallback.isPresent() || retained) {
        return false;
      }
      if (!releaseForAttachment()) {
        return false;
      }
      Optional<Claim> next = Optional.empty();
      try {
        var _ = lastRequest.get();
        lastRequest = lock.convert(LockMode.PW);
        switch (TimedLockWait.outcome(lock, lastRequest, SHARER_WAIT, env)) {
          case LockOutcome.Granted(Grant grant) ->
              next = Optional.of(change.apply(decodeClaim(grant.value().content())));
          case LockOutcome.Cancelled _, LockOutcome.Deadlock _, LockOutcome.Busy _ -> {
            return false;
          }
          case LockOutcome.Left _, LockOutcome.Halted _, LockOutcome.Released _ ->
              throw new IOException(LEAVING);
        }
        sharers += newSharers;
      } finally {
        convertForSharers(next);
      }
      if (!(Uninterruptibles.getUninterruptibly(lastRequest) instanceof LockOutcome.Granted)) {
        sharers -= newSharers;
        throw new IOException(LEAVING);
      }
      return true;
    } finally {
      state.unlock();
    }
  }

  /** Converts the lock to CR mode if this node has sharers, and otherwise to NL mode. */
  @GuardedBy("state")
  private void convertForSharers(Optional<Claim> written) {
    LockRequest plain = LockRequest.to(sharers > 0 ? LockMode.CR : LockMode.NL);
    LockRequest request = written.map(claim -> plain.writing(encodeClaim(claim))).orElse(plain);
    lastRequest = lastRequest.thenCompose(_ -> lock.convert(request));
  }

  /** Returns whether a claim belongs to an exclusive attachment of the named host. */
  public static boolean isHeldExclusivelyBy(Claim claim, String host) {
    // The claim stores only the beginning of a long name.
    return claim.hasActiveHolder()
        && claim.holder().name().equals(host.substring(0, Math.min(host.length(), NAME_BYTES)));
  }

  private String describeOtherNode() throws InterruptedException, ExecutionException {
    Claim claim = readClaim().get();
    return claim.hasActiveHolder()
        ? claim.holder().name() + " has it attached through another node"
        : WRITTEN_ELSEWHERE;
  }

  @Override
  public UnattachedAccess unattachedAccess(Duration timeout) throws InterruptedException {
    return admitUnattached(0, timeout);
  }

  @Override
  public UnattachedAccess addUnattachedWriter(Duration timeout) throws InterruptedException {
    return admitUnattached(1, timeout);
  }

  private UnattachedAccess admitUnattached(int newWriters, Duration timeout)
      throws InterruptedException {
    long deadline = env.ticker().read() + timeout.toNanos();
    while (true) {
      UnattachedAccess access = UnattachedAccess.UNKNOWN;
      try {
        boolean mayBeReserved = !heldForUnattached || failover.isKnownToBeInUse();
        access =
            mayBeReserved && isReserved(timeout)
                ? UnattachedAccess.RESERVED
                : tryAdmitUnattached(newWriters, timeout);
      } catch (ExecutionException | TimeoutException _) {
        // The cluster may answer the next attempt.
      }
      if (access != UnattachedAccess.UNKNOWN || env.ticker().read() - deadline >= 0) {
        return access;
      }
      env.sleep(RETRY_DELAY);
    }
  }

  /** Returns whether the array is reserved, without a request that could delay an attachment. */
  private boolean isReserved(Duration timeout)
      throws InterruptedException, ExecutionException, TimeoutException {
    CompletableFuture<?> ownRelease = CompletableFuture.completedFuture(null);
    if (state.tryLock()) {
      try {
        ownRelease = lastRequest;
      } finally {
        state.unlock();
      }
    }
    CompletableFuture<Claim> current =
        ownRelease.thenCompose(_ -> array.catchUp()).thenCompose(_ -> readClaim());
    return isReserved(TimedLockWait.within(current, timeout, env), timeout);
  }

  private boolean isReserved(Claim claim, Duration timeout)
      throws InterruptedException, ExecutionException, TimeoutException {
    return claim.hasActiveHolder()
        || TimedLockWait.within(failover.confirm(), timeout, env)
            .filter(FailoverRecord::inUse)
            .isPresent();
  }

  /** Never waits for another client, because a host may be about to attach the array. */
  private UnattachedAccess tryAdmitUnattached(int newWriters, Duration timeout)
      throws InterruptedException, ExecutionException, TimeoutException {
    if (!state.tryLock()) {
      return UnattachedAccess.UNKNOWN;
    }
    try {
      if (!heldForUnattached
          && (sharers > 0
              || retained
              || contentionCallback.isPresent()
              || !holdForUnattached(timeout))) {
        return UnattachedAccess.UNKNOWN;
      }
      unattachedWriters += newWriters;
      return UnattachedAccess.GRANTED;
    } finally {
      state.unlock();
    }
  }

  @GuardedBy("state")
  private boolean holdForUnattached(Duration timeout)
      throws InterruptedException, ExecutionException, TimeoutException {
    blocksAttachment = false;
    lastRequest = lastRequest.thenCompose(_ -> lock.convert(LockRequest.to(LockMode.PR).orBusy()));
    try {
      heldForUnattached =
          TimedLockWait.within(lastRequest, timeout, env)
                  instanceof LockOutcome.Granted(Grant grant)
              && !isReserved(decodeClaim(grant.value().content()), timeout);
      return heldForUnattached;
    } finally {
      if (!heldForUnattached) {
        release(false);
      }
    }
  }

  @Override
  public void removeUnattachedWriter() {
    state.lock();
    try {
      unattachedWriters--;
      releaseIfBlocking();
    } finally {
      state.unlock();
    }
  }

  /** Releases PR mode if another node waits for it, as soon as no write can reach a member. */
  private void releaseIfBlocking() {
    state.lock();
    try {
      if (blocksAttachment && !releaseForAttachment() && unattachedWriters == 0) {
        var _ =
            env.after(
                RETRY_DELAY.multipliedBy(2), () -> env.ioWhenPossible(this::releaseIfBlocking));
      }
    } finally {
      state.unlock();
    }
  }

  /** Releases PR mode, and returns false if unattached clients still need it. */
  @GuardedBy("state")
  private boolean releaseForAttachment() {
    if (heldForUnattached && unattachedWriters == 0 && !isInDoubt()) {
      heldForUnattached = false;
      release(false);
    }
    return !heldForUnattached;
  }

  /**
   * Notifies the attached client that another node is waiting for the lock. The lock manager
   * reports a waiting node only once per grant. This method therefore requests the lock again, so
   * that the lock manager also reports the next node that waits.
   */
  private void onBlockingRequest() {
    Optional<Runnable> holder;
    state.lock();
    try {
      holder = contentionCallback;
      blocksAttachment = true;
      releaseIfBlocking();
    } finally {
      state.unlock();
    }
    holder.ifPresent(Runnable::run);
    state.lock();
    try {
      if (holder.isPresent() && holder.equals(contentionCallback)) {
        lastRequest = lastRequest.thenCompose(_ -> lock.convert(LockMode.PW));
      }
    } finally {
      state.unlock();
    }
  }

  /**
   * Releases the lock as soon as possible. The next request for the lock waits until the release
   * has completed.
   *
   * <p>While a disk server might still execute a failed write of the client, this node keeps the
   * lock. It can admit clients itself, because its next connection to that server ends the write.
   */
  @Override
  public void release(boolean detached) {
    state.lock();
    try {
      boolean wasRetained = retained;
      retained = (wasRetained || contentionCallback.isPresent()) && isInDoubt();
      contentionCallback = Optional.empty();
      if (retained && !wasRetained) {
        releaseWhenCertain();
      }
      LockRequest plain = LockRequest.to(retained ? LockMode.PW : LockMode.NL);
      LockRequest request = detached ? plain.writing(encodeClaim(ownClaim.detached())) : plain;
      lastRequest =
          lastRequest.thenCompose(outcome ->
              wasRetained || outcome instanceof LockOutcome.Granted
                  ? lock.convert(request)
                  : CompletableFuture.completedFuture(outcome));
    } finally {
      state.unlock();
    }
  }

  private boolean isInDoubt() {
    return hasWritesInDoubt.getAsBoolean() && !array.isOver();
  }

  private void releaseWhenCertain() {
    Runnable check =
        () -> {
          state.lock();
          try {
            if (retained && !isInDoubt()) {
              release(false);
            }
            if (retained) {
              releaseWhenCertain();
            }
          } finally {
            state.unlock();
          }
        };
    var _ = env.after(RETRY_DELAY.multipliedBy(2), () -> env.ioWhenPossible(check));
  }

  @Override
  public Claim lastClaim() throws IOException {
    CompletableFuture<LockOutcome> written;
    state.lock();
    try {
      written = lastRequest;
    } finally {
      state.unlock();
    }
    return decodeClaim(
        Await.response(
                written.thenCompose(_ -> lock.read()),
                "determining which host has the array attached")
            .content());
  }

  @Override
  public Optional<Claim> displacingClaim(Client client, Duration timeout)
      throws InterruptedException {
    // A ZooKeeper server can lag behind, but a read reflects all commits that precede one of this
    // node's own. The first read only spares the rightful holder that commit.
    CompletableFuture<Claim> current =
        readClaim()
            .thenCompose(seen ->
                seen.displaces(client)
                    ? array.catchUp().thenCompose(_ -> readClaim())
                    : CompletableFuture.completedFuture(seen));
    try {
      return Optional.of(TimedLockWait.within(current, timeout, env))
          .filter(claim -> claim.displaces(client));
    } catch (ExecutionException | TimeoutException e) {
      return Optional.empty();
    }
  }

  /** Reads the claim without waiting for the lock. It may be slightly out of date. */
  public CompletableFuture<Claim> readClaim() {
    return lock.read().thenApply(value -> decodeClaim(value.content()));
  }

  /** Reads the claim of an array in whose lockspace this node need not be. */
  public static CompletableFuture<Claim> readClaim(Store store, String lockspace) {
    return LockValueReader.read(store, lockspace, RESOURCE)
        .thenApply(value -> value.map(block -> decodeClaim(block.content())).orElse(Claim.NONE));
  }

  private static Claim decodeClaim(Bytes block) {
    ByteBuffer bytes = block.buffer();
    var id = new UUID(bytes.getLong(), bytes.getLong());
    byte[] name = new byte[NAME_BYTES];
    bytes.get(name);
    return new Claim(new Client(id, new String(name, UTF_8).replace("\0", "")), bytes.getLong());
  }

  private static Bytes encodeClaim(Claim claim) {
    UUID id = claim.holder().id();
    byte[] name = claim.holder().name().getBytes(UTF_8);
    ByteBuffer block = ByteBuffer.allocate(ValueBlock.BYTES);
    block.putLong(id.getMostSignificantBits()).putLong(id.getLeastSignificantBits());
    block.put(Arrays.copyOf(name, NAME_BYTES)).putLong(claim.number());
    return Bytes.of(block.flip());
  }
}
