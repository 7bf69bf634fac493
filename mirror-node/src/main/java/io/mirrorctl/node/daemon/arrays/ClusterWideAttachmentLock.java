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
 * it holds the lock in protected write (PW) mode. Before switching to PW mode, a node acquires the
 * lock in exclusive (EX) mode. EX mode is granted only when the previous client's node has released the lock or can no longer write. The lock's value block records the last
 * client: its ID (16 bytes), its name, and the sequence number of its claim on the array (8 bytes).
 * If a node dies while holding the lock in PW mode, the lockspace marks the value block as invalid.
 * An invalid value block is still used, because it contains the last value that the dead node
 * wrote.
 */
final class ClusterWideAttachmentLock implements ExclusiveClientAttachLock {
  private static final int NAME_BYTES = ValueBlock.BYTES - 3 * Long.BYTES;
  private static final String LEAVING = "the node is about to leave the array";

  private final Lock lock;

  /** The callback that notifies the attached client when another node requests the lock. */
  @GuardedBy("this")
  private Optional<Runnable> wanted = Optional.empty();

  /** The claim of the client that holds the lock, or held it last. */
  @GuardedBy("this")
  private Claim own = Claim.NONE;

  /**
   * The result of the most recent request for the cluster lock. The lock accepts only one request
   * at a time.
   */
  @GuardedBy("this")
  private CompletableFuture<LockOutcome> last =
      CompletableFuture.completedFuture(new LockOutcome.Released());

  ClusterWideAttachmentLock(Lockspace array, Env env) {
    this.lock = array.lock("attached", _ -> env.ioWhenPossible(this::onBlockingRequest));
  }

  @Override
  public synchronized Optional<String> acquire(
      Client client,
      boolean returns,
      Duration patience,
      Function<Claim, Optional<String>> standing,
      Runnable whenWanted)
      throws InterruptedException {
    boolean taken = false;
    try {
      Optional<String> obstacle = acquire(client, returns, patience, standing);
      taken = obstacle.isEmpty();
      return obstacle;
    } catch (ExecutionException e) {
      return Optional.of("cannot query the cluster: " + e.getCause().getMessage());
    } catch (TimeoutException e) {
      return Optional.of("ZooKeeper does not answer");
    } finally {
      if (taken) {
        wanted = Optional.of(whenWanted);
      } else {
        release(false);
      }
    }
  }

  @GuardedBy("this")
  private Optional<String> acquire(
      Client client, boolean returns, Duration patience, Function<Claim, Optional<String>> standing)
      throws InterruptedException, ExecutionException, TimeoutException {
    var _ = last.get(patience.toNanos(), TimeUnit.NANOSECONDS);
    last = lock.convert(LockMode.EX);
    LockOutcome outcome = await(last, patience);
    if (!(outcome instanceof LockOutcome.Granted(Grant grant))) {
      return Optional.of(
          outcome instanceof LockOutcome.Cancelled
              ? holder() + " has it attached through another node"
              : LEAVING);
    }
    Claim before = claim(grant.value().content());
    Optional<String> obstacle = before.refusalReason(client, returns, standing);
    if (obstacle.isEmpty()) {
      own = before.next(client);
      last = lock.convert(LockRequest.to(LockMode.PW).writing(block(own)));
      return last.get() instanceof LockOutcome.Granted ? Optional.empty() : Optional.of(LEAVING);
    }
    return obstacle;
  }

  private LockOutcome await(CompletableFuture<LockOutcome> asked, Duration patience)
      throws InterruptedException, ExecutionException {
    try {
      return asked.get(patience.toNanos(), TimeUnit.NANOSECONDS);
    } catch (TimeoutException e) {
      lock.cancel();
      return asked.get();
    } catch (InterruptedException e) {
      lock.cancel();
      throw e;
    }
  }

  private String holder() throws InterruptedException, ExecutionException {
    return claim(lock.read().get().content()).holder().name();
  }

  /**
   * Notifies the client that holds the lock that another node is waiting. The lock manager sends
   * only one such notification per grant, so this method then requests the lock again to receive
   * the next one.
   */
  private void onBlockingRequest() {
    Optional<Runnable> holder;
    synchronized (this) {
      holder = wanted;
    }
    holder.ifPresent(Runnable::run);
    synchronized (this) {
      if (holder.isPresent() && holder.equals(wanted)) {
        last = last.thenCompose(_ -> lock.convert(LockMode.PW));
      }
    }
  }

  /**
   * Releases the lock as soon as possible. The next request for the lock waits until the release
   * has completed.
   */
  @Override
  public synchronized void release(boolean detached) {
    wanted = Optional.empty();
    LockRequest rest = LockRequest.to(LockMode.NL);
    LockRequest request = detached ? rest.writing(block(own.detached())) : rest;
    last =
        last.thenCompose(outcome ->
            outcome instanceof LockOutcome.Granted
                ? lock.convert(request)
                : CompletableFuture.completedFuture(outcome));
  }

  @Override
  public Claim last() throws IOException {
    CompletableFuture<LockOutcome> written;
    synchronized (this) {
      written = last;
    }
    return claim(
        Await.answer(
                written.thenCompose(_ -> lock.read()),
                "determining which host has the array attached")
            .content());
  }

  private static Claim claim(Bytes block) {
    ByteBuffer bytes = block.buffer();
    var id = new UUID(bytes.getLong(), bytes.getLong());
    byte[] name = new byte[NAME_BYTES];
    bytes.get(name);
    return new Claim(new Client(id, new String(name, UTF_8).replace("\0", "")), bytes.getLong());
  }

  private static Bytes block(Claim claim) {
    UUID id = claim.holder().id();
    byte[] name = claim.holder().name().getBytes(UTF_8);
    ByteBuffer block = ByteBuffer.allocate(ValueBlock.BYTES);
    block.putLong(id.getMostSignificantBits()).putLong(id.getLeastSignificantBits());
    block.put(Arrays.copyOf(name, NAME_BYTES)).putLong(claim.number());
    return Bytes.of(block.flip());
  }
}
