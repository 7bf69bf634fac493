package io.mirrorctl.dlm.lock;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreEntry;
import io.mirrorctl.dlm.store.StoreOp;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Locks keep working while the versions of their entries overflow. */
class LockVersionOverflowTest {
  /** The number of distinct versions: all 32-bit values except -1. */
  private static final long PERIOD = 0xffff_ffffL;

  private final LockRig rig = new LockRig(11);
  private final Map<String, Long> offsets = new HashMap<>();

  /** A store that adds an offset to the versions of some entries. */
  private final class ShiftedStore extends ForwardingStore {
    ShiftedStore(Store store) {
      super(store);
    }

    private int shift(String path, int version, int sign) {
      return (int)
          Math.floorMod(
              Integer.toUnsignedLong(version) + sign * offsets.getOrDefault(path, 0L), PERIOD);
    }

    @Override
    public CompletableFuture<Optional<StoreEntry>> read(String path) {
      return super.read(path)
          .thenApply(found ->
              found.map(entry ->
                  new StoreEntry(entry.data(), shift(path, entry.version(), 1), entry.session())));
    }

    @Override
    public CompletableFuture<CommitResult> commit(List<StoreOp> ops) {
      return super.commit(StoreOp.checked(ops).stream().map(this::unshift).toList());
    }

    private StoreOp unshift(StoreOp op) {
      return switch (op) {
        case StoreOp.Check(var path, var version) ->
            new StoreOp.Check(path, shift(path, version, -1));
        case StoreOp.Put(var path, var data, var version) ->
            new StoreOp.Put(path, data, shift(path, version, -1));
        case StoreOp.Delete(var path, var version) ->
            new StoreOp.Delete(path, shift(path, version, -1));
        case StoreOp.Create create -> create;
      };
    }
  }

  private void startAt(String entry, int version) {
    offsets.put("/lockspaces/space/" + entry, Integer.toUnsignedLong(version));
    rig.storeWrapper = ShiftedStore::new;
  }

  @ParameterizedTest
  @ValueSource(
      ints = {Integer.MAX_VALUE - 3, Integer.MAX_VALUE - 4, Integer.MAX_VALUE - 5, -5, -6, -7})
  void locksOfDeadNodesArePurgedWhileTheViewOverflows(int version) {
    startAt("view", version);
    var survivor = rig.member();
    Lock lock = survivor.lockspace.lock("hot");
    for (int round = 0; round < 3; round++) {
      survivor.grant(lock, LockMode.NL);
      var victim = rig.member();
      victim.grant(victim.lockspace.lock("hot"), LockMode.EX);
      var waiting = lock.convert(LockMode.EX);
      rig.simulation.run(Duration.ofSeconds(1));
      assertThat(waiting).isNotDone();
      rig.kill(victim);
      assertThat(rig.await(waiting)).isInstanceOf(LockOutcome.Granted.class);
    }
    assertThat(rig.servers.peek("/lockspaces/space/view").orElseThrow().version()).isGreaterThan(6);
  }

  @Test
  void grantNumbersKeepRisingWhenARecordVersionBecomesNegative() {
    startAt("locks/hot", Integer.MAX_VALUE - 4);
    var nodes = List.of(rig.member(), rig.member());
    var locks = nodes.stream().map(node -> node.lockspace.lock("hot")).toList();
    List<Long> numbers = new ArrayList<>();
    for (int round = 0; round < 6; round++) {
      numbers.add(nodes.get(round % 2).grant(locks.get(round % 2), LockMode.EX).version());
      nodes.get(round % 2).grant(locks.get(round % 2), LockMode.NL);
    }
    assertThat(numbers).isSorted().doesNotHaveDuplicates();
    assertThat(numbers.getLast()).isGreaterThan(Integer.MAX_VALUE);
  }
}
