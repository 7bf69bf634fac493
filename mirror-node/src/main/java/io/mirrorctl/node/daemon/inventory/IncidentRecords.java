package io.mirrorctl.node.daemon.inventory;

import com.google.common.io.MoreFiles;
import io.mirrorctl.node.cluster.ClusterMembership;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.NodeRequest;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicReference;

/**
 * Stores the records through which monitors agree on who sends an alert. The node does not
 * interpret them. They are kept in ZooKeeper, or in the state directory of a node without a
 * cluster.
 *
 * <p>Threading: any thread. {@link #exchange} blocks.
 */
public final class IncidentRecords {
  private static final System.Logger LOG = System.getLogger(IncidentRecords.class.getName());

  private final Optional<NamedTextRecordStore> store;

  public IncidentRecords(NodeConfig config, Optional<ClusterMembership> membership) {
    this.store =
        membership.isPresent()
            ? Optional.of(new ZooKeeperRecordStore(membership.get(), "incidents"))
            : config
                .scan()
                .last()
                .map(file ->
                    new FileRecordStore(
                        file.resolveSibling(
                            MoreFiles.getNameWithoutExtension(file) + ".incidents")));
  }

  /**
   * Applies the replacement of the request if the record still has the expected text, and returns
   * the resulting text. Returns empty if the node has no store or the store fails.
   */
  public Optional<String> exchange(NodeRequest.Alerts request) {
    if (store.isEmpty()) {
      return Optional.empty();
    }
    var result = new AtomicReference<String>();
    try {
      store
          .get()
          .update(
              request.group(),
              current -> {
                String text = current.orElse("");
                String next = request.replacement().map(one -> one.applyTo(text)).orElse(text);
                result.set(next);
                return next;
              });
      return Optional.ofNullable(result.get());
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "cannot use the incident record: {0}", e.getMessage());
      return Optional.empty();
    }
  }
}
