package io.mirrorctl.dlm.lock;

import static io.mirrorctl.dlm.lock.LockMode.EX;
import static io.mirrorctl.dlm.lock.LockMode.NL;
import static io.mirrorctl.dlm.lock.LockMode.PR;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.entry;

import io.mirrorctl.dlm.lock.LockRig.RigNode;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreCounts;
import io.mirrorctl.dlm.store.StoreOp;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;

/** Tests locks that a node keeps cached after they are released. */
class LockCacheTest {
  private static final Bytes VALUE = Bytes.utf8("x".repeat(ValueBlock.BYTES));
  private final LockRig rig = new LockRig(5);

  private RigNode member() {
    RigNode node = rig.member();
    node.lockspace.removeUnused();
    node.lockspace.keepLocks();
    rig.settle();
    return node;
  }

  /** Acquires and releases the lock until that needs no commit. */
  private Lock cachedLock(RigNode node, String resource) {
    Lock lock = node.lockspace.lock(resource);
    node.grant(lock, NL);
    for (int i = 0; i < 10; i++) {
      node.grant(lock, EX);
      node.grant(lock, NL);
    }
    assertThat(costOfOneMore(node, lock)).isEqualTo(StoreCounts.NONE);
    return lock;
  }

  private StoreCounts costOfOneMore(RigNode node, Lock lock) {
    StoreCounts before = node.store.counts();
    assertThat(lock.convert(EX)).isDone();
    assertThat(lock.granted()).contains(EX);
    assertThat(lock.convert(NL)).isDone();
    assertThat(lock.granted()).contains(NL);
    return node.store.counts().since(before);
  }

  private LockTable.Resource resource(RigNode node, String name) {
    return rig.await(node.lockspace.table()).resources().stream()
        .filter(resource -> resource.name().equals(name))
        .findFirst()
        .orElseThrow();
  }

  @Test
  void reacquiringACachedLockCostsNoCommitAndGrantNumbersIncrease() {
    RigNode a = member();
    member();
    Lock lock = cachedLock(a, "r");
    List<Long> numbers = new ArrayList<>();
    for (int i = 0; i < 1000; i++) {
      numbers.add(a.grant(lock, EX).version());
      numbers.add(a.grant(lock, NL).version());
    }
    assertThat(numbers).isSorted().doesNotHaveDuplicates();
  }

  @Test
  void anotherNodeAcquiresACachedLockWithAHigherGrantNumber() {
    RigNode a = member();
    RigNode b = member();
    Lock ours = cachedLock(a, "r");
    long number = a.grant(ours, EX).version();
    a.grant(ours, NL);
    Lock theirs = b.lockspace.lock("r");
    assertThat(b.grant(theirs, EX).version()).isGreaterThan(number);
    var waiting = ours.convert(EX);
    rig.settle();
    assertThat(waiting).isNotDone();
    b.grant(theirs, NL);
    assertThat(rig.await(waiting)).isInstanceOf(LockOutcome.Granted.class);
  }

  @Test
  void aWriteAfterAnEvictionHasAHigherGrantNumberThanAnotherNodesEarlierRead() {
    RigNode a = member();
    RigNode b = member();
    Lock ours = cachedLock(a, "r");
    long read = b.grant(b.lockspace.lock("r"), NL).version();
    rig.settle();
    assertThat(resource(b, "r").held()).extracting(LockTable.Held::mode).containsOnly(NL);
    assertThat(a.grant(ours, EX).version()).isGreaterThan(read);
    assertThat(a.grant(ours, LockRequest.to(NL).writing(VALUE)).version()).isGreaterThan(read);
  }

  @Test
  void aNoQueueRequestGetsACachedLockUnlessItIsInUse() {
    RigNode a = member();
    RigNode b = member();
    Lock ours = cachedLock(a, "r");
    Lock theirs = b.lockspace.lock("r");
    assertThat(b.grant(theirs, LockRequest.to(PR).orBusy()).mode()).isEqualTo(PR);
    b.grant(theirs, NL);
    for (int i = 0; i < 3; i++) {
      a.grant(ours, EX);
      a.grant(ours, NL);
    }
    a.grant(ours, EX);
    assertThat(b.convert(theirs, LockRequest.to(PR).orBusy())).isEqualTo(new LockOutcome.Busy());
    assertThat(ours.granted()).contains(EX);
    a.grant(ours, NL);
    assertThat(b.grant(theirs, LockRequest.to(EX).orBusy()).mode()).isEqualTo(EX);
  }

  @Test
  void anIdleCachedLockIsReleased() {
    RigNode a = member();
    RigNode b = member();
    cachedLock(a, "r");
    assertThat(resource(b, "r").held()).extracting(LockTable.Held::mode).containsExactly(EX);
    rig.settle();
    assertThat(resource(b, "r").held()).extracting(LockTable.Held::mode).containsExactly(NL);
    rig.kill(a);
    assertThat(b.grant(b.lockspace.lock("r"), EX).value().valid()).isTrue();
  }

  @Test
  void aValueBlockIsWrittenThroughImmediately() {
    RigNode a = member();
    RigNode b = member();
    Lock lock = cachedLock(a, "r");
    a.grant(lock, EX);
    a.grant(lock, LockRequest.to(NL).writing(VALUE));
    assertThat(rig.await(b.lockspace.lock("r").read())).isEqualTo(new ValueBlock(VALUE, true));
    for (int i = 0; i < 5; i++) {
      a.grant(lock, EX);
      a.grant(lock, NL);
    }
    rig.kill(a);
    Lock theirs = b.lockspace.lock("s");
    b.grant(theirs, NL);
    assertThat(resource(b, "r").value()).isEqualTo(new ValueBlock(VALUE, true));
  }

  @Test
  void aCachedLockIsNotGrantedWithoutALease() {
    RigNode a = member();
    RigNode b = member();
    Lock ours = cachedLock(a, "r");
    rig.await(a.eject());
    rig.declareDead(a);
    assertThat(ours.convert(EX)).isNotDone();
    assertThat(b.grant(b.lockspace.lock("r"), EX).mode()).isEqualTo(EX);
  }

  /** Delays the commits that release a cached lock until the test runs them. */
  private static final class DelayingStore extends ForwardingStore {
    private final List<Runnable> held = new ArrayList<>();
    private boolean holding;

    DelayingStore(Store store) {
      super(store);
    }

    @Override
    public CompletableFuture<CommitResult> commit(List<StoreOp> ops) {
      if (!holding || ops.stream().noneMatch(op -> op.path().contains("/locks/"))) {
        return super.commit(ops);
      }
      var result = new CompletableFuture<CommitResult>();
      held.add(() -> {
        var _ = super.commit(ops).thenAccept(result::complete);
      });
      return result;
    }
  }

  @Test
  void aLockBeingReleasedIsNotGrantedFromTheCacheAfterAViewChange() {
    List<DelayingStore> stores = new ArrayList<>();
    rig.storeWrapper =
        store -> {
          stores.add(new DelayingStore(store));
          return stores.getLast();
        };
    RigNode a = member();
    RigNode b = member();
    RigNode c = member();
    Lock ours = cachedLock(a, "r");
    stores.getFirst().holding = true;
    rig.settle();
    assertThat(stores.getFirst().held).hasSize(1);
    rig.await(c.lockspace.leave(Lockspace.Leaving.CLEAN));
    rig.simulation.run(Duration.ofMillis(100));
    var taken = ours.convert(EX);
    assertThat(taken).isNotDone();
    stores.getFirst().holding = false;
    a.node.loop().execute(stores.getFirst().held.getFirst());
    rig.await(taken);
    assertThat(b.convert(b.lockspace.lock("r"), LockRequest.to(PR).orBusy()))
        .isInstanceOf(LockOutcome.Busy.class);
  }

  @Test
  void aContinuouslyUsedLockIsHandedOverToAWaiter() {
    RigNode a = member();
    RigNode b = member();
    Lock ours = cachedLock(a, "r");
    var waiting = b.lockspace.lock("r").convert(EX);
    for (int i = 0; i < 1000 && !waiting.isDone(); i++) {
      rig.simulation.run(Duration.ofMillis(1));
      if (ours.granted().equals(Optional.of(NL))) {
        var _ = ours.convert(EX);
      } else {
        var _ = ours.convert(NL);
      }
    }
    assertThat(waiting).isDone();
  }

  @Test
  void unlockingRemovesALockFromTheCache() {
    RigNode a = member();
    RigNode b = member();
    assertThat(rig.await(cachedLock(a, "r").unlock())).isInstanceOf(LockOutcome.Released.class);
    assertThat(b.grant(b.lockspace.lock("r"), LockRequest.to(EX).orBusy()).mode()).isEqualTo(EX);
    long before = rig.simulation.events();
    rig.simulation.run(Duration.ofMinutes(10));
    assertThat(rig.simulation.events() - before).as("what is done for it").isLessThan(100);
  }

  @Test
  void aLeavingNodeReleasesItsCachedLocks() {
    RigNode a = member();
    RigNode b = member();
    Lock ours = cachedLock(a, "r");
    var leaving = a.lockspace.leave(Lockspace.Leaving.CLEAN);
    assertThat(rig.await(ours.convert(EX))).isInstanceOf(LockOutcome.Left.class);
    rig.await(leaving);
    assertThat(b.grant(b.lockspace.lock("r"), EX).value().valid()).isTrue();
  }

  @Test
  void aLockIsNotTakenWhileItIsBeingUnlocked() {
    RigNode a = member();
    RigNode b = member();
    Lock ours = cachedLock(a, "r");
    a.grant(ours, EX);
    a.grant(ours, LockRequest.to(NL).writing(Bytes.utf8("\0".repeat(ValueBlock.BYTES))));
    List<CompletableFuture<LockOutcome>> taken = new ArrayList<>();
    a.node
        .loop()
        .execute(() -> {
          var _ =
              ours.convert(EX)
                  .thenRun(() -> {
                    taken.add(ours.convert(NL));
                    taken.add(ours.convert(EX));
                  });
          var _ = ours.unlock();
        });
    assertThat(b.grant(b.lockspace.lock("r"), EX).mode()).isEqualTo(EX);
    rig.settle();
    assertThat(taken).hasSize(2).allMatch(CompletableFuture::isCompletedExceptionally);
  }

  @Test
  void aRequestRejectedAsBusyDoesNotStoreItsNote() {
    RigNode a = member();
    RigNode b = member();
    Lock ours = cachedLock(a, "r");
    Lock theirs = b.lockspace.lock("r");
    b.grant(theirs, LockRequest.to(NL).noting(Bytes.utf8("before")));
    a.grant(ours, EX);
    a.grant(ours, NL);
    a.grant(ours, EX);
    LockRequest request = LockRequest.to(EX).noting(Bytes.utf8("refused")).orBusy();
    assertThat(b.convert(theirs, request)).isEqualTo(new LockOutcome.Busy());
    a.grant(ours, NL);
    assertThat(a.grant(ours, EX).notes()).containsOnly(entry(1, Bytes.utf8("before")));
  }

  @Test
  void eachCachedLockOfABatchHasItsOwnReleaseTimeout() {
    List<DelayingStore> stores = new ArrayList<>();
    rig.storeWrapper =
        store -> {
          stores.add(new DelayingStore(store));
          return stores.getLast();
        };
    RigNode a = member();
    RigNode b = member();
    cachedLock(a, "r");
    rig.simulation.run(Duration.ofMillis(250)); // Numbers are not skipped more often than this.
    cachedLock(a, "s");
    DelayingStore holder = stores.getFirst();
    holder.holding = true;
    var run =
        b.lockspace.run(
            List.of(
                new Step(b.lockspace.lock("r"), LockRequest.to(EX).orBusy()),
                new Step(b.lockspace.lock("s"), LockRequest.to(EX).orBusy())));
    for (int i = 0; i < 2; i++) {
      rig.simulation.run(Duration.ofMillis(350));
      assertThat(holder.held).hasSize(1);
      a.node.loop().execute(holder.held.removeFirst());
    }
    assertThat(rig.await(run).last()).isInstanceOf(LockOutcome.Granted.class);
  }
}
