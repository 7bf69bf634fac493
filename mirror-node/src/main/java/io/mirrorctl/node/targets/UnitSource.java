package io.mirrorctl.node.targets;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.scsi.LogicalUnit;
import io.mirrorctl.scsi.LunState;
import io.mirrorctl.scsi.PortGroups;
import io.mirrorctl.scsi.ScsiTarget;
import java.io.Closeable;
import java.io.IOException;
import java.util.Optional;
import java.util.function.Supplier;

/** What targets and their units are made of. Threading: one thread at a time. */
interface UnitSource {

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
    /** Of an array that is no other node's. */
    Unit(
        LogicalUnit logical,
        LunState state,
        PortGroups groups,
        BlockDevice medium,
        Closeable rest) {
      this(logical, state, groups, medium, Optional::empty, rest);
    }

    boolean isReady() {
      return medium.sizeBytes() > 0 && state.isServed();
    }
  }

  /** What initiators see by the name of a target. */
  ScsiTarget target(String name);

  /** Makes a unit; nobody but initiators writes to its array from then on. */
  Unit open(TargetRecord target, TargetRecord.Lun lun) throws IOException;

  /** An array is no LUN any more, and its unit is closed: others may write to it. */
  void release(TargetRecord.Lun lun) throws IOException;
}
