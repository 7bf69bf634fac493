package io.mirrorctl.node.targets;

import com.google.common.io.Closer;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.ha.ClusterLunAdmissionGate;
import io.mirrorctl.ha.IscsiHeadGroupMembership;
import io.mirrorctl.scsi.LogicalUnit;
import io.mirrorctl.scsi.PortGroups;
import io.mirrorctl.scsi.ScsiTarget;
import io.mirrorctl.scsi.state.LunRecordAccessor;
import io.mirrorctl.scsi.state.LunRecordStore;
import java.io.Closeable;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.Optional;
import java.util.UUID;
import java.util.function.BiFunction;
import java.util.function.Supplier;

/**
 * A factory for SCSI targets and their logical units.
 *
 * <p>Threading: one thread at a time.
 *
 * @param headGroup the cluster locks through which this head shares LUN records, or empty on a
 *     standalone node
 * @param groups returns the port groups of an array that is served in a given mode; empty for
 *     failover targets, which have a single head
 */
record LogicalUnitFactory(
    BackingArrayProvider arrays,
    TargetStore store,
    Optional<IscsiHeadGroupMembership> headGroup,
    Optional<BiFunction<UUID, IscsiTargetMultipathMode, PortGroups>> groups,
    Env env) {
  private static final System.Logger LOG = System.getLogger(LogicalUnitFactory.class.getName());

  /**
   * An array that is open as a logical unit.
   *
   * @param medium the block device, whose size is 0 when the array is not running
   * @param foreignLabel supplies the LUN label on the array's disks if that label belongs to
   *     another node
   * @param resources the resources that the unit uses, including the medium; closed when the unit
   *     is no longer a LUN of this node
   */
  record Unit(
      LogicalUnit logical,
      LunRecordAccessor state,
      PortGroups groups,
      BlockDevice medium,
      Supplier<Optional<LunLabel>> foreignLabel,
      Closeable resources) {
    UUID array() {
      return logical.properties().identity();
    }

    boolean isReady() {
      return medium.sizeBytes() > 0 && state.isServed();
    }
  }

  /** Returns whether other heads serve the same units concurrently. */
  boolean isMultiHead() {
    return groups.isPresent();
  }

  /** Creates the SCSI target that initiators see under the given name. */
  ScsiTarget newTarget(String name) {
    return isMultiHead()
        ? new ScsiTarget(name, headGroup.orElseThrow().incarnation())
        : new ScsiTarget(name);
  }

  /**
   * Opens a logical unit. Once the unit is open, only iSCSI initiators write to its array, unless
   * the LUN is shared with NBD clients.
   */
  Unit open(TargetRecord target, TargetRecord.Lun lun) throws IOException {
    UUID array = lun.arrayUuid();
    var label = new LunLabelUpdater(arrays.labels(), store, target, lun);
    Closer resources = Closer.create(); // Closes the resources in reverse order.
    LunRecordAccessor state =
        isMultiHead()
            ? openMultiHead(array, label, resources)
            : openSingleHead(lun, label, resources);
    BlockDevice medium =
        resources.register(
            arrays.openMedium(
                lun,
                target.needsWriteOrdering(),
                Optional.of(storage ->
                    label.admits(storage, state.record().identity(), state::adoptNewer))));
    PortGroups heads =
        groups
            .map(factory -> factory.apply(array, target.mode().orElseThrow()))
            .orElse(PortGroups.SINGLE_HEAD);
    var logical = new LogicalUnit(medium, lun.properties(), state, heads, env);
    return new Unit(logical, state, heads, medium, label::foreignLabel, resources);
  }

  private LunRecordAccessor openMultiHead(UUID array, LunLabelUpdater label, Closer resources)
      throws IOException {
    IscsiHeadGroupMembership heads = headGroup.orElseThrow();
    LunRecordAccessor state = ClusterLunAdmissionGate.open(heads, array, label.fallbackIdentity());
    resources.register(() -> {
      if (heads.hasLease()) {
        state.close();
      } else {
        // Close in the background, because without a lease the cluster may no longer respond.
        env.ioWhenPossible(state::close);
      }
    });
    return state;
  }

  private LunRecordAccessor openSingleHead(
      TargetRecord.Lun lun, LunLabelUpdater label, Closer resources) throws IOException {
    UUID array = lun.arrayUuid();
    if (!lun.sharedWithNbd()) {
      arrays.claim(array);
    }
    LunRecordStore recordStore =
        headGroup.isPresent()
            ? store.lunRecordStore(array)
            : label.mirroredToLabel(store.lunRecordStore(array));
    LunRecordAccessor state =
        resources.register(LunRecordAccessor.open(recordStore, label.fallbackIdentity(), env));
    if (state.isLost()) {
      LOG.log(
          Level.WARNING,
          "array {0} is not served as a LUN on this node yet: {1}; see mirrorctl target list",
          array,
          LunRecordAccessor.RECORD_LOST);
    }
    if (headGroup.isPresent()) {
      IscsiHeadGroupMembership.Restorer restorer = state::restore;
      headGroup.get().registerRestorer(array, restorer);
      resources.register(() -> headGroup.get().unregister(array, restorer));
    }
    return state;
  }

  /**
   * Releases an array after it has been unmapped and its logical unit has been closed. If only one
   * head served the LUN, other clients are allowed to write to the array immediately. If several
   * heads served the LUN, each head allows NBD writes again as soon as that head has unmapped the
   * LUN. The LUN record remains until all heads have unmapped the LUN.
   */
  void release(TargetRecord.Lun lun) throws IOException {
    UUID array = lun.arrayUuid();
    try {
      if (lun.atomic()) {
        arrays.setAtomicWrites(array, false, false);
      }
    } finally {
      if (!isMultiHead()) {
        arrays.release(array);
      }
    }
    if (!isMultiHead()) {
      store.removeLun(array);
    }
    LunLabelUpdater.markUnmapped(arrays.labels(), store, array);
  }
}
