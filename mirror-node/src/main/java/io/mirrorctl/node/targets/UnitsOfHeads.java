package io.mirrorctl.node.targets;

import com.google.common.io.Closer;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.ha.CommandProxy;
import io.mirrorctl.ha.HeadGates;
import io.mirrorctl.ha.SharedGate;
import io.mirrorctl.scsi.LogicalUnit;
import io.mirrorctl.scsi.LunState;
import io.mirrorctl.scsi.ScsiTarget;
import java.io.Closeable;
import java.io.IOException;
import java.util.Optional;
import java.util.UUID;
import java.util.function.Supplier;

/**
 * Units that other heads have at the same time.
 *
 * @param group tag of this head's group
 * @param link to the master, for units that it alone writes to
 */
record UnitsOfHeads(
    LunArrays arrays,
    TargetStore store,
    HeadGates gates,
    int group,
    Supplier<Heads> heads,
    CommandProxy link,
    Env env)
    implements UnitSource {

  @Override
  public ScsiTarget target(String name) {
    return new ScsiTarget(name, gates.incarnation());
  }

  @Override
  public Unit open(TargetRecord target, TargetRecord.Lun lun) throws IOException {
    UUID array = MdUuid.parse(lun.uuid());
    TargetMode mode = target.mode().orElseThrow();
    LunState state = SharedGate.open(gates, array, Naa.of(array));
    var card = new CardKeeper(arrays.cards(), store, target, lun);
    BlockDevice medium =
        arrays.medium(
            lun,
            mode.needsOrder(),
            Optional.of(place -> card.admits(place, state.record().identity(), _ -> {})));
    Closeable rest =
        () -> {
          try (Closer inReverse = Closer.create()) {
            inReverse.register(() -> leave(state));
            inReverse.register(medium);
          }
        };
    var groups = new HeadGroups(array, mode, group, heads, link);
    return new Unit(
        new LogicalUnit(medium, lun.shape(), state, groups, env),
        state,
        groups,
        medium,
        card::stranger,
        rest);
  }

  private void leave(LunState state) {
    if (gates.hasLease()) {
      state.close();
    } else {
      env.ioWhenPossible(state::close); // the cluster may not answer any more
    }
  }

  @Override
  public void release(TargetRecord.Lun lun) throws IOException {
    if (lun.atomic()) {
      arrays.keepAtomicWrites(MdUuid.parse(lun.uuid()), false, false);
    }
    CardKeeper.takeBack(arrays.cards(), store, MdUuid.parse(lun.uuid()));
  }
}
