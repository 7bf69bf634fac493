package io.mirrorctl.dlm.cluster;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.readd.FailureRecord;
import io.mirrorctl.core.readd.FailureStore;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.record.RecordUpdateResult;
import io.mirrorctl.dlm.record.SharedRecord;
import io.mirrorctl.dlm.record.SharedRecords;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreException;
import java.io.IOException;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.UUID;
import java.util.function.UnaryOperator;

/**
 * The storage for the {@link FailureRecord} of a shared array in ZooKeeper.
 *
 * <p>Threading: any thread except the event loop. An update blocks while ZooKeeper is unreachable,
 * and fails when the session ends.
 */
final class ClusterFailureStore implements FailureStore {
  private static final String KIND = "failures";

  private final Store store;
  private final SharedRecords records;
  private final String key;

  ClusterFailureStore(Lockspace.Node node, UUID array) {
    this.store = node.store();
    this.records = new SharedRecords(node, KIND);
    this.key = array.toString();
  }

  @Override
  public FailureRecord update(UnaryOperator<FailureRecord> change) throws IOException {
    while (true) {
      Optional<SharedRecord> stored = read();
      FailureRecord known =
          stored.map(SharedRecord::text).map(FailureRecord::decode).orElse(FailureRecord.EMPTY);
      FailureRecord next = change.apply(known);
      if (next.equals(known)) {
        return known;
      }
      OptionalInt version = stored.stream().mapToInt(SharedRecord::version).findFirst();
      RecordUpdateResult outcome =
          Await.done(records.put(key, next.encode(), version), "recording disk failures");
      if (outcome instanceof RecordUpdateResult.Done) {
        return next;
      }
      if (outcome instanceof RecordUpdateResult.Over) {
        throw new IOException(
            "disk failures cannot be recorded, because this node is no longer in the cluster");
      }
    }
  }

  /**
   * Reads the stored record. An entry with a damaged header is returned as empty text, so that the
   * entry can be replaced.
   */
  private Optional<SharedRecord> read() throws IOException {
    String what = "reading the record of disk failures";
    try {
      return Await.done(records.read(key), what);
    } catch (IOException e) {
      if (e.getCause() instanceof StoreException cause
          && cause.kind() == StoreException.Kind.OTHER_FORMAT) {
        return Await.done(store.read("/" + KIND + "/" + key), what)
            .map(entry -> new SharedRecord("", entry.version()));
      }
      throw e;
    }
  }
}
