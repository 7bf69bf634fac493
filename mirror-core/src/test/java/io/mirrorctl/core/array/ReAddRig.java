package io.mirrorctl.core.array;

import io.mirrorctl.core.readd.DiskId;
import io.mirrorctl.core.readd.DiskLocator;
import io.mirrorctl.core.readd.FailureRecord;
import io.mirrorctl.core.readd.FailureStore;
import java.io.IOException;
import java.util.Optional;
import java.util.function.UnaryOperator;

/** Runs the automatic re-add with a record in memory, for disks that the array still has open. */
public final class ReAddRig implements FailureStore, DiskLocator {
  private FailureRecord record = FailureRecord.EMPTY;

  public void start(MirrorArray array) {
    array.reAdd().start(this, this, true);
  }

  @Override
  public synchronized FailureRecord update(UnaryOperator<FailureRecord> change) {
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
