package io.mirrorctl.node.daemon.sync;

import io.mirrorctl.cluster.ClusterNode;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreEntry;
import io.mirrorctl.dlm.store.StoreOp;
import io.mirrorctl.dlm.store.WatchDepth;
import io.mirrorctl.node.daemon.inventory.VersionedJsonCodec;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicLong;
import org.jspecify.annotations.Nullable;

/**
 * Exchanges {@link LoadReport}s through ephemeral ZooKeeper entries, which are written and read
 * only after a change. Only the speed of sync actions depends on them.
 *
 * <p>Threading: one thread at a time. The methods block while ZooKeeper does not respond.
 */
final class LoadExchange {
  private static final System.Logger LOG = System.getLogger(LoadExchange.class.getName());
  private static final String ROOT = "/load";
  private static final String OPERATION = "exchanging the load of clients";

  private final ClusterNode node;
  private final Store store;
  private final String ownName;
  private final AtomicLong changes = new AtomicLong(1);
  private long changesRead;
  private List<LoadReport> peers = List.of();

  /** The content of this node's entry, or null if the outcome of the last write is unknown. */
  private @Nullable LoadReport published = LoadReport.EMPTY;

  /** Joins the exchange for the lifetime of one incarnation. */
  LoadExchange(ClusterNode node) throws IOException {
    this.node = node;
    this.store = node.membership().store();
    this.ownName = Long.toString(node.self().number());
    // The commit is refused if another node has created the entry.
    var _ = commit(new StoreOp.Create(ROOT, Bytes.EMPTY, StoreOp.Lifetime.PERSISTENT));
    var _ =
        Await.response(
            store.watch(ROOT, WatchDepth.SUBTREE, _ -> changes.incrementAndGet()), OPERATION);
    store.onSession(_ -> changes.incrementAndGet());
  }

  boolean belongsTo(ClusterNode current) {
    return node.self().equals(current.self());
  }

  /** Returns the readable reports of the other nodes. */
  List<LoadReport> peers() throws IOException {
    long seen = changes.get();
    if (seen != changesRead) {
      List<LoadReport> reports = new ArrayList<>();
      for (String name : Await.response(store.children(ROOT), OPERATION)) {
        if (!name.equals(ownName)) {
          Await.response(store.read(ROOT + "/" + name), OPERATION)
              .flatMap(LoadExchange::decode)
              .ifPresent(reports::add);
        }
      }
      peers = List.copyOf(reports);
      changesRead = seen;
    }
    return peers;
  }

  private static Optional<LoadReport> decode(StoreEntry entry) {
    try {
      return Optional.of(VersionedJsonCodec.decode(entry.data().text(), LoadReport.class));
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "ignoring a load report: {0}", e.getMessage());
      return Optional.empty();
    }
  }

  /** Replaces this node's report. An empty report has no entry. */
  void publish(LoadReport report) throws IOException {
    if (report.equals(published)) {
      return;
    }
    published = null;
    String path = ROOT + "/" + ownName;
    Optional<StoreEntry> entry = Await.response(store.read(path), OPERATION);
    Bytes data = Bytes.utf8(VersionedJsonCodec.encode(report));
    boolean stored;
    if (report.equals(LoadReport.EMPTY)) {
      stored = entry.isEmpty() || commit(new StoreOp.Delete(path, entry.get().version()));
    } else if (entry.isPresent()) {
      stored = commit(new StoreOp.Put(path, data, entry.get().version()));
    } else {
      stored = commit(new StoreOp.Create(path, data, StoreOp.Lifetime.EPHEMERAL));
    }
    published = stored ? report : null;
  }

  private boolean commit(StoreOp change) throws IOException {
    return Await.response(store.commit(List.of(change)), OPERATION)
        instanceof CommitResult.Committed;
  }
}
