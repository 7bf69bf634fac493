package io.mirrorctl.dlm.lock;

import static io.mirrorctl.dlm.lock.LockMode.EX;
import static io.mirrorctl.dlm.lock.LockMode.NL;
import static io.mirrorctl.dlm.lock.LockMode.PR;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.dlm.lock.LockRig.RigNode;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.SessionEvent;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreCounts;
import io.mirrorctl.dlm.store.StoreEntry;
import io.mirrorctl.dlm.store.StoreOp;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.Queue;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests which records of an active lockspace are removed and which remain. */
class LockRecordCleanerTest {
  private static final Bytes VALUE = Bytes.utf8("x".repeat(ValueBlock.BYTES));
  private final LockRig rig = new LockRig(11);

  private RigNode member() {
    RigNode node = rig.member();
    node.lockspace.removeUnused();
    return node;
  }

  private List<String> records() {
    rig.simulation.run(Duration.ofMinutes(3));
    return rig.await(rig.nodes.getLast().store.children("/lockspaces/space/locks")).stream()
        .sorted()
        .toList();
  }

  private Lock held(RigNode node, String resource, LockMode mode) {
    Lock lock = node.lockspace.lock(resource);
    node.grant(lock, mode);
    return lock;
  }

  @Test
  void anUnusedRecordIsRemovedUnlessItHasAValue() {
    RigNode a = member();
    RigNode b = member();
    for (int i = 0; i < 1_000; i++) {
      rig.await(held(a, "order-" + i, EX).unlock());
    }
    rig.await(held(a, "counter", EX).unlock(VALUE));
    rig.await(held(a, "shared", PR).unlock());
    held(b, "shared", NL);
    held(b, "held", EX);
    assertThat(records()).containsExactly("counter", "held", "shared");
    assertThat(b.grant(b.lockspace.lock("counter"), PR).value().content()).isEqualTo(VALUE);
  }

  /** Some of the final releases occur between a pass's read of the record and its commit. */
  @Tag("slow")
  @Test
  void aRecordThatIsReleasedDuringACleanupIsRemovedByTheNextOne() {
    RigNode a = member();
    Queue<Lock> heldAgain = new ArrayDeque<>();
    for (int i = 0; i < 3_000; i++) {
      rig.await(held(a, "order-" + i, EX).unlock());
      heldAgain.add(held(a, "order-" + i, EX));
      if (heldAgain.size() > 5) {
        rig.await(heldAgain.remove().unlock());
      }
    }
    heldAgain.forEach(lock -> rig.await(lock.unlock()));

    assertThat(records()).isEmpty();
  }

  @Test
  void cleaningUpAThousandRecordsAddsOnlyAFewCommits() {
    RigNode a = member();
    rig.settle();
    StoreCounts before = a.store.counts();
    for (int i = 0; i < 1_000; i++) {
      rig.await(held(a, "order-" + i, EX).unlock());
    }
    assertThat(records()).isEmpty();
    assertThat(a.store.counts().since(before).commits()).isBetween(2_001L, 2_030L);
  }

  @Test
  void aLeavingNodeRemovesTheRecordsOfWhichItWasTheLastUser() {
    RigNode a = member();
    RigNode b = member();
    rig.await(held(a, "order-1", EX).unlock());
    held(a, "order-2", EX);
    rig.await(a.lockspace.leave(Lockspace.Leaving.CLEAN));
    assertThat(rig.await(b.store.children("/lockspaces/space/locks"))).isEmpty();
  }

  @Test
  void theNodeInTheFirstSlotRemovesLeftoverRecords() {
    RigNode old = rig.member(); // This node removes nothing, like nodes of the first release.
    for (int i = 0; i < 600; i++) {
      rig.await(held(old, "order-" + i, EX).unlock());
    }
    rig.await(old.lockspace.leave(Lockspace.Leaving.CLEAN));
    RigNode a = member();
    assertThat(a.lockspace.slot()).isZero();
    assertThat(records()).isEmpty();
  }

  @Test
  void aNodeWithAStaleCacheDoesNotOverwriteARecreatedRecord() {
    RigNode a = member();
    RigNode b = member();
    RigNode c = member();
    Lock first = held(a, "order", EX);
    Lock second = b.lockspace.lock("order");
    assertThat(b.convert(second, LockRequest.to(EX).orBusy())).isInstanceOf(LockOutcome.Busy.class);
    rig.await(first.unlock());
    assertThat(records()).isEmpty();
    // The new record has the version that b remembers for the old record.
    Lock third = c.lockspace.lock("order");
    long number = c.grant(third, EX).version();
    var waiting = second.convert(EX);
    rig.settle();
    assertThat(waiting).isNotDone();
    rig.await(third.unlock());
    Grant last = ((LockOutcome.Granted) rig.await(waiting)).grant();
    assertThat(last.version()).isGreaterThan(number);
  }

  /** Loses its connection after it first reads a record, until it is notified of the reconnect. */
  private static final class DisconnectingStore extends ForwardingStore {
    private final List<Consumer<SessionEvent>> listeners = new ArrayList<>();
    private final String last;
    private boolean read;

    DisconnectingStore(Store store, String last) {
      super(store);
      this.last = last;
    }

    @Override
    public void onSession(Consumer<SessionEvent> listener) {
      listeners.add(listener);
    }

    void fire(SessionEvent event) {
      listeners.forEach(listener -> listener.accept(event));
    }

    @Override
    public CompletableFuture<Optional<StoreEntry>> read(String path) {
      return super.read(path)
          .thenApply(entry -> {
            if (path.endsWith(last) && !read) {
              read = true;
              fire(SessionEvent.SUSPENDED);
            }
            return entry;
          });
    }
  }

  @Test
  void aTakeoverDoesNotOverwriteARecreatedRecord() {
    RigNode a = member();
    RigNode b = member();
    RigNode dead = member();
    List<DisconnectingStore> cut = new ArrayList<>();
    rig.storeWrapper =
        store -> {
          cut.add(new DisconnectingStore(store, "/order"));
          return cut.getFirst();
        };
    RigNode taking = member();
    int slot = dead.lockspace.slot();
    rig.kill(dead);
    rig.settle();
    long generation = ((SlotState.NeedsTakeover) a.lockspace.view().slots().get(slot)).generation();
    rig.await(held(a, "order", EX).unlock());
    var taken = taking.lockspace.takenOver(slot, generation, Set.of("order"));
    assertThat(records()).isEmpty();
    // The new record has the version that was read from the old record.
    Lock lock = held(b, "order", NL);
    b.grant(lock, EX);
    taking.node.loop().execute(() -> cut.getFirst().fire(SessionEvent.RECONNECTED));
    rig.await(taken);
    assertThat(a.convert(a.lockspace.lock("order"), LockRequest.to(EX).orBusy()))
        .isInstanceOf(LockOutcome.Busy.class);
  }

  @Test
  void theNextHolderIsNotifiedThatAHolderDied() {
    RigNode a = member();
    RigNode b = member();
    held(a, "order", EX);
    rig.kill(a);
    assertThat(records()).containsExactly("order");
    Lock lock = b.lockspace.lock("order");
    assertThat(b.grant(lock, EX).value().valid()).isFalse();
    rig.await(lock.unlock(ValueBlock.ZERO.content()));
    assertThat(records()).isEmpty();
  }

  /**
   * A store whose records appear to have been changed a billion times, until they are re-created.
   */
  private static final class AgedStore extends ForwardingStore {
    private final Set<String> recreated;

    AgedStore(Store store, Set<String> recreated) {
      super(store);
      this.recreated = recreated;
    }

    private int age(String path) {
      return path.contains("/locks/") && !recreated.contains(path)
          ? LockRecordCleaner.MAX_CHANGES
          : 0;
    }

    @Override
    public CompletableFuture<Optional<StoreEntry>> read(String path) {
      return super.read(path)
          .thenApply(found ->
              found.map(entry ->
                  new StoreEntry(entry.data(), entry.version() + age(path), entry.session())));
    }

    @Override
    public CompletableFuture<CommitResult> commit(List<StoreOp> ops) {
      List<StoreOp> real =
          ops.stream()
              .<StoreOp>map(op ->
                  switch (op) {
                    case StoreOp.Check(var path, var version) ->
                        new StoreOp.Check(path, real(path, version));
                    case StoreOp.Put(var path, var data, var version) ->
                        new StoreOp.Put(path, data, real(path, version));
                    case StoreOp.Delete(var path, var version) ->
                        new StoreOp.Delete(path, real(path, version));
                    case StoreOp.Create create -> create;
                  })
              .toList();
      return super.commit(real)
          .thenApply(result -> {
            if (result instanceof CommitResult.Committed) {
              ops.stream()
                  .filter(StoreOp.Delete.class::isInstance)
                  .map(StoreOp::path)
                  .forEach(recreated::add);
            }
            return result;
          });
    }

    /** Translates a version to the real version. An impossible version is refused. */
    private int real(String path, int version) {
      return version >= age(path) ? version - age(path) : Integer.MAX_VALUE;
    }
  }

  @ParameterizedTest
  @ValueSource(booleans = {true, false})
  void aRecordNearVersionOverflowIsRecreatedWithItsHoldersAndWaiters(boolean removing) {
    Set<String> recreated = new HashSet<>();
    rig.storeWrapper = store -> new AgedStore(store, recreated);
    RigNode a = removing ? member() : rig.member();
    RigNode b = removing ? member() : rig.member();
    Lock ours = held(a, "hot", NL);
    Lock theirs = held(b, "hot", NL);
    a.grant(ours, EX);
    a.grant(ours, NL);
    long number = a.grant(ours, EX).version();
    assertThat(number).isGreaterThan(LockRecordCleaner.MAX_CHANGES);
    var waiting = theirs.convert(EX);
    rig.simulation.run(Duration.ofMinutes(3));
    assertThat(recreated).hasSize(1);
    assertThat(rig.servers.peek("/lockspaces/space/locks/hot").orElseThrow().version())
        .isLessThan(3);
    assertThat(waiting).isNotDone();
    a.grant(ours, NL);
    Grant last = ((LockOutcome.Granted) rig.await(waiting)).grant();
    assertThat(last.version()).isGreaterThan(number);
  }
}
