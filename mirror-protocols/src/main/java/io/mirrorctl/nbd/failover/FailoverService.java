package io.mirrorctl.nbd.failover;

import java.util.List;
import java.util.concurrent.CompletableFuture;

/** One node's access to the failover records, either in that node or over the network. */
@FunctionalInterface
public interface FailoverService {
  /**
   * Executes requests concurrently, and returns their replies in the same order. This method never
   * blocks. The future completes within a few seconds, and fails if the node cannot be reached.
   */
  CompletableFuture<List<FailoverReply>> execute(List<FailoverRequest> requests);
}
