package io.mirrorctl.cluster;

import io.mirrorctl.core.readd.DiskFailureRecord;
import io.mirrorctl.core.readd.DiskFailureRecordStore;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.record.ClusterTextRecordStore;
import java.io.IOException;
import java.util.Optional;
import java.util.UUID;
import java.util.function.UnaryOperator;

/**
 * A store that keeps the {@link DiskFailureRecord} of a clustered array in ZooKeeper.
 *
 * <p>Threading: any thread except the event loop. An update blocks while ZooKeeper is unreachable,
 * and fails when the session ends.
 */
final class ClusterDiskFailureStore implements DiskFailureRecordStore {
  private final ClusterTextRecordStore records;
  private final String key;

  ClusterDiskFailureStore(Lockspace.Node node, UUID array) {
    this.records = ClusterTextRecordStore.overwritingUnreadable(node, "failures");
    this.key = array.toString();
  }

  @Override
  public DiskFailureRecord update(UnaryOperator<DiskFailureRecord> change) throws IOException {
    DiskFailureRecord[] result = {DiskFailureRecord.EMPTY};
    records.update(
        key,
        "recording disk failures",
        stored -> {
          DiskFailureRecord current =
              stored.map(DiskFailureRecord::decode).orElse(DiskFailureRecord.EMPTY);
          result[0] = change.apply(current);
          return result[0].equals(current) ? stored : Optional.of(result[0].encode());
        });
    return result[0];
  }
}
