package io.mirrorctl.dlm.cluster;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.readd.DiskFailureRecord;
import io.mirrorctl.core.readd.DiskFailureRecordStore;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.record.ClusterTextRecord;
import io.mirrorctl.dlm.record.ClusterTextRecordStore;
import io.mirrorctl.dlm.record.RecordUpdateResult;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreException;
import java.io.IOException;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.UUID;
import java.util.function.UnaryOperator;

/**
 * A store that keeps the {@link DiskFailureRecord} of a clustered array in ZooKeeper.
 *
 * <p>Threading: any thread except the event loop. An update blocks while ZooKeeper is unreachable,
 * and fails when the session ends.
 */
final class ClusterDiskFailureStore implements DiskFailureRecordStore {
  private static final String KIND = "failures";

  private final Store store;
  private final ClusterTextRecordStore records;
  private final String key;

  ClusterDiskFailureStore(Lockspace.Node node, UUID array) {
    this.store = node.store();
    this.records = new ClusterTextRecordStore(node, KIND);
    this.key = array.toString();
  }

  @Override
  public DiskFailureRecord update(UnaryOperator<DiskFailureRecord> change) throws IOException {
    while (true) {
      Optional<ClusterTextRecord> stored = read();
      DiskFailureRecord current =
          stored
              .map(ClusterTextRecord::text)
              .map(DiskFailureRecord::decode)
              .orElse(DiskFailureRecord.EMPTY);
      DiskFailureRecord next = change.apply(current);
      if (next.equals(current)) {
        return current;
      }
      OptionalInt version = stored.stream().mapToInt(ClusterTextRecord::version).findFirst();
      RecordUpdateResult outcome =
          Await.uninterruptibly(
              records.put(key, next.encode(), version), "recording disk failures");
      if (outcome instanceof RecordUpdateResult.Done) {
        return next;
      }
      if (outcome instanceof RecordUpdateResult.NotMember) {
        throw new IOException(
            "disk failures cannot be recorded, because this node is no longer in the cluster");
      }
    }
  }

  /**
   * Reads the stored record. An entry with a damaged header is returned as empty text, so that the
   * entry can be replaced.
   */
  private Optional<ClusterTextRecord> read() throws IOException {
    String what = "reading the record of disk failures";
    try {
      return Await.uninterruptibly(records.read(key), what);
    } catch (IOException e) {
      if (e.getCause() instanceof StoreException cause
          && cause.kind() == StoreException.Kind.OTHER_FORMAT) {
        return Await.uninterruptibly(store.read("/" + KIND + "/" + key), what)
            .map(entry -> new ClusterTextRecord("", entry.version()));
      }
      throw e;
    }
  }
}
