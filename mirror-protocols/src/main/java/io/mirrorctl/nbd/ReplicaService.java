package io.mirrorctl.nbd;

import java.io.IOException;
import java.util.UUID;

/** What a node offers to the replicas of its volumes. The messages are opaque to NBD. */
@FunctionalInterface
public interface ReplicaService {

  /** The limit for one batch or result. */
  int MAX_REPLY_BYTES = 2 << 20;

  /** The receiver of the batches that precede a result. */
  @FunctionalInterface
  interface Batches {
    void accept(byte[] batch) throws IOException;
  }

  /**
   * Executes a request, which may block, and returns its result.
   *
   * @param array the only array that the replica's grant covers
   * @throws IOException with a message for the replica's operator
   */
  byte[] serve(UUID array, byte[] request, Batches batches) throws IOException;
}
