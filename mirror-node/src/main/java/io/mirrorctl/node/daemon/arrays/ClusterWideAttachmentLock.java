package io.mirrorctl.node.daemon.arrays;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.env.Await;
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
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.Arrays;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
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
 */
final class ClusterWideAttachmentLock implements ExclusiveClientAttachLock {
  private static final int NAME_BYTES = ValueBlock.BYTES - 3 * Long.BYTES;
  private static final String LEAVING = "the node is about to leave the array";

  private final Lockspace array;
  private final Lock lock;

  /** The callback that notifies the attached client when another node requests the lock. */
  @GuardedBy("this")
  private Optional<Runnable> contentionCallback = Optional.empty();

  /** Identifies the client that holds the lock, or held it last. */
  @GuardedBy("this")
  private Claim ownClaim = Claim.NONE;

  /**
   * The result of the most recent request for the cluster lock. Only one such request can be in
   * progress at a time.
   */
  @GuardedBy("this")
  private CompletableFuture<LockOutcome> lastRequest =
      CompletableFuture.completedFuture(new LockOutcome.Released());

  ClusterWideAttachmentLock(Lockspace array, Env env) {
    this.array = array;
    this.lock = array.lock("attached", _ -> env.ioWhenPossible(this::onBlockingRequest));
  }

  @Override
  public synchronized Optional<String> acquire(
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
      return Optional.of("ZooKeeper does not answer");
    } finally {
      if (acquired) {
        contentionCallback = Optional.of(onContention);
      } else {
        release(false);
      }
    }
  }

  @GuardedBy("this")
  private Optional<String> acquire(
      Client client,
      boolean reconnecting,
      Duration timeout,
      Function<Claim, Optional<String>> standing)
      throws InterruptedException, ExecutionException, TimeoutException {
    var _ = lastRequest.get(timeout.toNanos(), TimeUnit.NANOSECONDS);
    lastRequest = lock.convert(LockMode.EX);
    LockOutcome outcome = await(lastRequest, timeout);
    if (!(outcome instanceof LockOutcome.Granted(Grant grant))) {
      return Optional.of(
          outcome instanceof LockOutcome.Cancelled
              ? readHolderName() + " has it attached through another node"
              : LEAVING);
    }
    Claim before = decodeClaim(grant.value().content());
    Optional<String> refusal = before.refusalReason(client, reconnecting, standing);
    if (refusal.isEmpty()) {
      ownClaim = before.next(client);
      lastRequest = lock.convert(LockRequest.to(LockMode.PW).writing(encodeClaim(ownClaim)));
      return lastRequest.get() instanceof LockOutcome.Granted
          ? Optional.empty()
          : Optional.of(LEAVING);
    }
    return refusal;
  }

  private LockOutcome await(CompletableFuture<LockOutcome> request, Duration timeout)
      throws InterruptedException, ExecutionException {
    try {
      return request.get(timeout.toNanos(), TimeUnit.NANOSECONDS);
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
    synchronized (this) {
      holder = contentionCallback;
    }
    holder.ifPresent(Runnable::run);
    synchronized (this) {
      if (holder.isPresent() && holder.equals(contentionCallback)) {
        lastRequest = lastRequest.thenCompose(_ -> lock.convert(LockMode.PW));
      }
    }
  }

  /**
   * Releases the lock as soon as possible. The next request for the lock waits until the release
   * has completed.
   */
  @Override
  public synchronized void release(boolean detached) {
    contentionCallback = Optional.empty();
    LockRequest toNullMode = LockRequest.to(LockMode.NL);
    LockRequest request =
        detached ? toNullMode.writing(encodeClaim(ownClaim.detached())) : toNullMode;
    lastRequest =
        lastRequest.thenCompose(outcome ->
            outcome instanceof LockOutcome.Granted
                ? lock.convert(request)
                : CompletableFuture.completedFuture(outcome));
  }

  @Override
  public Claim lastClaim() throws IOException {
    CompletableFuture<LockOutcome> written;
    synchronized (this) {
      written = lastRequest;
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
      return Optional.of(current.get(timeout.toNanos(), TimeUnit.NANOSECONDS))
          .filter(claim -> claim.displaces(client));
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
