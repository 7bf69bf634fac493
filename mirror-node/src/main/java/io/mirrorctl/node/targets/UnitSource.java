package io.mirrorctl.node.targets;

import com.google.common.io.Closer;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.ha.HeadGates;
import io.mirrorctl.ha.SharedGate;
import io.mirrorctl.scsi.LogicalUnit;
import io.mirrorctl.scsi.PortGroups;
import io.mirrorctl.scsi.ScsiTarget;
import io.mirrorctl.scsi.state.LunState;
import io.mirrorctl.scsi.state.LunStore;
import java.io.Closeable;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.Optional;
import java.util.UUID;
import java.util.function.BiFunction;
import java.util.function.Supplier;

/**
 * What targets and their units are made of. Threading: one thread at a time.
 *
 * @param gates of this node among the heads of its cluster; empty if it belongs to none
 * @param groups the heads of an array that is served in a mode; empty for targets without a mode
 */
record UnitSource(
    LunArrays arrays,
    TargetStore store,
    Optional<HeadGates> gates,
    Optional<BiFunction<UUID, TargetMode, PortGroups>> groups,
    Env env) {
  private static final System.Logger LOG = System.getLogger(UnitSource.class.getName());

  /**
   * An array as initiators use it.
   *
   * @param medium has size 0 while the array is not there
   * @param stranger the card on the array's disks, if it is another node's
   * @param rest the resources that the unit uses, the medium too; closed when the unit is no longer
   *     a LUN of this node
   */
  record Unit(
      LogicalUnit logical,
      LunState state,
      PortGroups groups,
      BlockDevice medium,
      Supplier<Optional<LunCard>> stranger,
      Closeable rest) {
    UUID array() {
      return logical.shape().identity();
    }

    boolean isReady() {
      return medium.sizeBytes() > 0 && state.isServed();
    }
  }

  /** Whether other heads have its units at the same time. */
  boolean isJoint() {
    return groups.isPresent();
  }

  /** What initiators see by the name of a target. */
  ScsiTarget target(String name) {
    return isJoint()
        ? new ScsiTarget(name, gates.orElseThrow().incarnation())
        : new ScsiTarget(name);
  }

  /** Makes a unit; nobody but initiators writes to its array from then on. */
  Unit open(TargetRecord target, TargetRecord.Lun lun) throws IOException {
    UUID array = lun.arrayUuid();
    var card = new CardKeeper(arrays.cards(), store, target, lun);
    Closer rest = Closer.create(); // closes in reverse
    LunState state = isJoint() ? openJoint(array, card, rest) : openAlone(lun, card, rest);
    BlockDevice medium =
        rest.register(
            arrays.medium(
                lun,
                target.needsOrder(),
                Optional.of(
                    place -> card.admits(place, state.record().identity(), state::goOnWith))));
    PortGroups heads =
        groups.map(of -> of.apply(array, target.mode().orElseThrow())).orElse(PortGroups.ONE_HEAD);
    var logical = new LogicalUnit(medium, lun.shape(), state, heads, env);
    return new Unit(logical, state, heads, medium, card::stranger, rest);
  }

  private LunState openJoint(UUID array, CardKeeper card, Closer rest) throws IOException {
    HeadGates heads = gates.orElseThrow();
    LunState state = SharedGate.open(heads, array, card.fallbackIdentity());
    rest.register(() -> {
      if (heads.hasLease()) {
        state.close();
      } else {
        env.ioWhenPossible(state::close); // the cluster may not answer any more
      }
    });
    return state;
  }

  private LunState openAlone(TargetRecord.Lun lun, CardKeeper card, Closer rest)
      throws IOException {
    UUID array = lun.arrayUuid();
    if (!lun.sharedWithNbd()) {
      arrays.claim(array);
    }
    LunStore kept = gates.isPresent() ? store.lun(array) : card.onDisks(store.lun(array));
    LunState state = rest.register(LunState.open(kept, card.fallbackIdentity(), env));
    if (state.isLost()) {
      LOG.log(
          Level.WARNING,
          "array {0} is no LUN here yet: {1}; see mirrorctl target list",
          array,
          LunState.LOST);
    }
    if (gates.isPresent()) {
      HeadGates.Restorer restorer = state::restore;
      gates.get().onLoss(array, restorer);
      rest.register(() -> gates.get().forget(array, restorer));
    }
    return state;
  }

  /**
   * An array is no LUN any more, and its unit is closed. With one head, others may write to it now;
   * with several, each head ends its claim when it follows the change, and the record stays until
   * all have.
   */
  void release(TargetRecord.Lun lun) throws IOException {
    UUID array = lun.arrayUuid();
    try {
      if (lun.atomic()) {
        arrays.keepAtomicWrites(array, false, false);
      }
    } finally {
      if (!isJoint()) {
        arrays.release(array);
      }
    }
    if (!isJoint()) {
      store.removeLun(array);
    }
    CardKeeper.takeBack(arrays.cards(), store, array);
  }
}
