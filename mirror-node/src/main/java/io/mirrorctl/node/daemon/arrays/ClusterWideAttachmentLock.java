package io.mirrorctl.node.daemon.arrays;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.lock.Grant;
import io.mirrorctl.dlm.lock.Lock;
import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.lock.LockOutcome;
import io.mirrorctl.dlm.lock.LockRequest;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.lock.ValueBlock;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.failover.FailoverAdmission;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.Arrays;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.locks.ReentrantLock;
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
 */
public final class ClusterWideAttachmentLock implements ExclusiveClientAttachLock {
  private static final int NAME_BYTES = ValueBlock.BYTES - 3 * Long.BYTES;
  private static final String LEAVING = "the node is about to leave the array";

  private final Lockspace array;
  private final Lock lock;
  private final FailoverAdmission failover;
  private final Env env;
  private final ReentrantLock state = new ReentrantLock();

  /** The callback that notifies the attached client when another node requests the lock. */
  @GuardedBy("state")
  private Optional<Runnable> contentionCallback = Optional.empty();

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

  public ClusterWideAttachmentLock(Lockspace array, FailoverAdmission failover, Env env) {
    this.failover = failover;
    this.env = env;
    this.array = array;
    this.lock = array.lock("attached", _ -> env.ioWhenPossible(this::onBlockingRequest));
  }

  @Override
  public Optional<String> acquire(
      Client client,
      boolean reconnecting,
      Duration timeout,
      Function<Claim, Optional<String>> standing,
      Runnable onContention)
      throws InterruptedException {
    state.lock();
    try {
      boolean acquired = false;
      try {
        Optional<String> refusal = acquire(client, reconnecting, timeout, standing);
        acquired = refusal.isEmpty();
        return refusal;
      } catch (ExecutionException e) {
        return Optional.of("cannot query the cluster: " + e.getCause().getMessage());
      } catch (TimeoutException e) {
        return Optional.of("ZooKeeper does not answer");
      } finally {
        if (acquired) {
          contentionCallback = Optional.of(onContention);
        } else {
          release(false);
        }
      }
    } finally {
      state.unlock();
    }
  }

  @GuardedBy("state")
  private Optional<String> acquire(
      Client client,
      boolean reconnecting,
      Duration timeout,
      Function<Claim, Optional<String>> standing)
      throws InterruptedException, ExecutionException, TimeoutException {
    var _ = within(lastRequest, timeout);
    lastRequest = lock.convert(LockMode.EX);
    LockOutcome outcome = await(lastRequest, timeout);
    if (!(outcome instanceof LockOutcome.Granted(Grant grant))) {
      return Optional.of(
          outcome instanceof LockOutcome.Cancelled
              ? readHolderName() + " has it attached through another node"
              : LEAVING);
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

  /** Waits like {@link Future#get}, but takes the time from {@link Env}. */
  private <T> T within(CompletableFuture<T> future, Duration timeout)
      throws InterruptedException, ExecutionException, TimeoutException {
    var over = new CountDownLatch(1);
    BackgroundTasks.onCompletion(future, (_, _) -> over.countDown());
    Future<?> timer = env.after(timeout, over::countDown);
    try {
      over.await();
    } finally {
      timer.cancel(false);
    }
    if (!future.isDone()) {
      throw new TimeoutException();
    }
    return future.get();
  }

  private LockOutcome await(CompletableFuture<LockOutcome> request, Duration timeout)
      throws InterruptedException, ExecutionException {
    try {
      return within(request, timeout);
    } catch (TimeoutException e) {
      lock.cancel();
      return request.get();
    } catch (InterruptedException e) {
      lock.cancel();
      throw e;
    }
  }

  private String readHolderName() throws InterruptedException, ExecutionException {
    return readClaim().get().holder().name();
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
   */
  @Override
  public void release(boolean detached) {
    state.lock();
    try {
      contentionCallback = Optional.empty();
      LockRequest toNullMode = LockRequest.to(LockMode.NL);
      LockRequest request =
          detached ? toNullMode.writing(encodeClaim(ownClaim.detached())) : toNullMode;
      lastRequest =
          lastRequest.thenCompose(outcome ->
              outcome instanceof LockOutcome.Granted
                  ? lock.convert(request)
                  : CompletableFuture.completedFuture(outcome));
    } finally {
      state.unlock();
    }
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
      return Optional.of(within(current, timeout)).filter(claim -> claim.displaces(client));
    } catch (ExecutionException | TimeoutException e) {
      return Optional.empty();
    }
  }

  private CompletableFuture<Claim> readClaim() {
    return lock.read().thenApply(value -> decodeClaim(value.content()));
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
