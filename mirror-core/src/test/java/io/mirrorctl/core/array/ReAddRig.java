package io.mirrorctl.core.array;

import io.mirrorctl.core.readd.DiskFailureRecord;
import io.mirrorctl.core.readd.DiskFailureRecordStore;
import io.mirrorctl.core.readd.DiskId;
import io.mirrorctl.core.readd.DiskLocator;
import java.io.IOException;
import java.util.Optional;
import java.util.function.UnaryOperator;

/** Runs the automatic re-add with a record in memory, for disks that the array still has open. */
public final class ReAddRig implements DiskFailureRecordStore, DiskLocator {
  private DiskFailureRecord record = DiskFailureRecord.EMPTY;

  public void start(MirrorArray array) {
    array.reAdd().start(this, this, true);
  }

  @Override
  public synchronized DiskFailureRecord update(UnaryOperator<DiskFailureRecord> change) {
    record = change.apply(record);
    return record;
  }

  @Override
  public Optional<DiskId> probe(DiskId disk) {
    return Optional.of(disk);
  }

  @Override
  public void open(String name, DiskLocator.Action action) throws IOException {
    throw new IOException(name + " cannot be opened");
  }
}
