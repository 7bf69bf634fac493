package io.mirrorctl.node.daemon.inventory;

import com.google.common.collect.ImmutableMap;
import com.google.common.primitives.Longs;
import io.mirrorctl.cluster.ClusterNode;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreEntry;
import io.mirrorctl.dlm.store.StoreOp;
import io.mirrorctl.dlm.store.WatchDepth;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import java.util.concurrent.atomic.AtomicLong;

/**
 * Exchanges one kind of report between the nodes. Each node has at most one ephemeral ZooKeeper
 * entry, which is written and read only after a change. The safety of data must not depend on the
 * reports.
 *
 * <p>Threading: one thread at a time. The methods block while ZooKeeper does not respond.
 */
public final class ReportExchange<T extends Record> {
  private static final System.Logger LOG = System.getLogger(ReportExchange.class.getName());

  private final ClusterNode node;
  private final Store store;
  private final String root;
  private final Class<T> type;
  private final String operation;
  private final AtomicLong changes = new AtomicLong(1);
  private long changesRead;
  private ImmutableMap<Long, T> peers = ImmutableMap.of();

  /** The content of this node's entry, unless {@link #inDoubt} is set. */
  private Optional<T> published = Optional.empty();

  /** Whether the outcome of the last write is unknown. */
  private boolean inDoubt;

  /**
   * Joins the exchange for the lifetime of one incarnation.
   *
   * @param root the path of the entries' parent, which is created if it is missing
   */
  public ReportExchange(ClusterNode node, String root, Class<T> type) throws IOException {
    this.node = node;
    this.store = node.membership().store();
    this.root = root;
    this.type = type;
    this.operation = "exchanging the reports in " + root;
    // The commit is refused if another node has created the entry.
    var _ = commit(new StoreOp.Create(root, Bytes.EMPTY, StoreOp.Lifetime.PERSISTENT));
    var _ =
        Await.response(
            store.watch(root, WatchDepth.SUBTREE, _ -> changes.incrementAndGet()), operation);
    store.onSession(_ -> changes.incrementAndGet());
  }

  /** Returns whether this exchange was created for the given incarnation. */
  public boolean belongsTo(ClusterNode current) {
    return node.self().equals(current.self());
  }

  /** Returns the readable reports of the other nodes, by the number of their incarnation. */
  public ImmutableMap<Long, T> peers() throws IOException {
    long seen = changes.get();
    if (seen != changesRead) {
      Map<Long, T> reports = new TreeMap<>();
      for (String name : Await.response(store.children(root), operation)) {
        Long incarnation = Longs.tryParse(name);
        if (incarnation != null && incarnation != node.self().number()) {
          Await.response(store.read(root + "/" + name), operation)
              .flatMap(this::decode)
              .ifPresent(report -> reports.put(incarnation, report));
        }
      }
      peers = ImmutableMap.copyOf(reports);
      changesRead = seen;
    }
    return peers;
  }

  private Optional<T> decode(StoreEntry entry) {
    try {
      return Optional.of(VersionedJsonCodec.decode(entry.data().text(), type));
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "ignoring a report in {0}: {1}", root, e.getMessage());
      return Optional.empty();
    }
  }

  /** Replaces this node's report, or removes its entry if the argument is empty. */
  public void publish(Optional<T> report) throws IOException {
    if (!inDoubt && report.equals(published)) {
      return;
    }
    inDoubt = true;
    published = report;
    String path = root + "/" + node.self().number();
    Optional<StoreEntry> entry = Await.response(store.read(path), operation);
    if (report.isEmpty()) {
      inDoubt = entry.isPresent() && !commit(new StoreOp.Delete(path, entry.get().version()));
      return;
    }
    Bytes data = Bytes.utf8(VersionedJsonCodec.encode(report.get()));
    inDoubt =
        !commit(
            entry.isPresent()
                ? new StoreOp.Put(path, data, entry.get().version())
                : new StoreOp.Create(path, data, StoreOp.Lifetime.EPHEMERAL));
  }

  private boolean commit(StoreOp change) throws IOException {
    return Await.response(store.commit(List.of(change)), operation)
        instanceof CommitResult.Committed;
  }
}
