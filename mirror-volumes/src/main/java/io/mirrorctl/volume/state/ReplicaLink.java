package io.mirrorctl.volume.state;

import io.mirrorctl.core.copy.TransferBatch;
import java.io.Closeable;
import java.io.IOException;

/**
 * A replica's connection to a node of its source.
 *
 * <p>Threading: one thread. After a failure, the link must be closed.
 */
public interface ReplicaLink extends Closeable {

  /**
   * Sends a request, and returns its result.
   *
   * @param batches receives the batches that precede the result, and empty ones while it waits
   */
  byte[] exchange(byte[] request, TransferBatch.Sink batches) throws IOException;
}
