package io.mirrorctl.node.targets;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.ha.HeadGates;
import io.mirrorctl.scsi.LogicalUnit;
import io.mirrorctl.scsi.LunState;
import io.mirrorctl.scsi.LunStore;
import io.mirrorctl.scsi.PortGroups;
import io.mirrorctl.scsi.ScsiTarget;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.Optional;
import java.util.UUID;

/**
 * Units that no other node has at the same time.
 *
 * @param gates of this node among those that may have them; empty if none ever does
 */
record UnitsOfOneHead(LunArrays arrays, TargetStore store, Optional<HeadGates> gates, Env env)
    implements UnitSource {
  private static final System.Logger LOG = System.getLogger(UnitsOfOneHead.class.getName());

  @Override
  public ScsiTarget target(String name) {
    return new ScsiTarget(name);
  }

  @Override
  public Unit open(TargetRecord target, TargetRecord.Lun lun) throws IOException {
    UUID array = MdUuid.parse(lun.uuid());
    if (!lun.sharedWithNbd()) {
      arrays.claim(array);
    }
    var card = new CardKeeper(arrays.cards(), store, target, lun);
    LunStore kept = store.lun(array);
    LunState state =
        LunState.open(gates.isPresent() ? kept : card.onDisks(kept), Naa.of(array), env);
    BlockDevice medium =
        arrays.medium(
            lun,
            false,
            Optional.of(place -> card.admits(place, state.record().identity(), state::goOnWith)));
    if (state.isLost()) {
      LOG.log(
          Level.WARNING,
          "array {0} is no LUN here yet: {1}; see mirrorctl target list",
          array,
          LunState.LOST);
    }
    HeadGates.Restorer missing = state::restore;
    gates.ifPresent(now -> now.onLoss(array, missing));
    return new Unit(
        new LogicalUnit(medium, lun.shape(), state, env),
        state,
        PortGroups.ONE_HEAD,
        medium,
        card::stranger,
        () -> {
          gates.ifPresent(now -> now.forget(array, missing));
          state.close();
          medium.close();
        });
  }

  @Override
  public void release(TargetRecord.Lun lun) throws IOException {
    UUID array = MdUuid.parse(lun.uuid());
    try {
      if (lun.atomic()) {
        arrays.keepAtomicWrites(array, false, false);
      }
    } finally {
      arrays.release(array);
    }
    store.removeLun(array);
    CardKeeper.takeBack(arrays.cards(), store, array);
  }
}
