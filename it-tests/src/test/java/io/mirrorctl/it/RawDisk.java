package io.mirrorctl.it;

import java.io.IOException;

/**
 * A connection to an array over one of the protocols, implemented from the protocol specification
 * alone, so that test results do not depend on the product's own clients. Only {@link
 * MultipathDisk} reconnects and retries requests.
 *
 * <p>Any number of threads may have requests in flight. A request returns 0 on success, and
 * otherwise the protocol's error code. A lost connection causes an {@link IOException}.
 */
interface RawDisk extends AutoCloseable {

  /** Returns the size in bytes. */
  long size();

  int read(long offset, byte[] into) throws IOException;

  int write(long offset, byte[] data, boolean durable) throws IOException;

  int writeZeroes(long offset, int length) throws IOException;

  int flush() throws IOException;

  @Override
  void close() throws IOException;
}
