package io.mirrorctl.node.daemon.health;

import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.node.daemon.Problem;
import java.io.IOException;
import java.util.List;

/**
 * The health report that a running node has published in ZooKeeper, for readers that are not nodes.
 *
 * @param incarnation the number of the node's incarnation
 * @param shared the names of the shared arrays that the node runs
 * @param problems the problems that the node observes itself
 */
public record PublishedHealth(long incarnation, List<String> shared, List<Problem> problems) {
  /** Reads the reports of all nodes. This method blocks. */
  public static List<PublishedHealth> readAll(Store store) throws IOException {
    return ClusterHealthExchange.read(store, Long.MIN_VALUE).entrySet().stream()
        .map(one ->
            new PublishedHealth(one.getKey(), one.getValue().shared(), one.getValue().problems()))
        .toList();
  }
}
