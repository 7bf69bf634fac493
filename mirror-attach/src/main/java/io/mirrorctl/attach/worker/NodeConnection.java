package io.mirrorctl.attach.worker;

import io.mirrorctl.nbd.client.NonBlockingNbdConnection;
import java.nio.ByteBuffer;

/**
 * A connection on which the {@link RequestForwarder} sends requests to a node. The requests
 * complete asynchronously, in any order.
 */
interface NodeConnection {
  int maxRequestBytes();

  void read(long offset, ByteBuffer into, NonBlockingNbdConnection.Completion completion);

  void write(long offset, ByteBuffer from, NonBlockingNbdConnection.Completion completion);

  void writeZeroes(
      long offset,
      int length,
      boolean keepAllocated,
      NonBlockingNbdConnection.Completion completion);

  void flush(NonBlockingNbdConnection.Completion completion);

  /** A connection over NBD. */
  record OverNbd(NonBlockingNbdConnection pipeline) implements NodeConnection {
    @Override
    public int maxRequestBytes() {
      return pipeline.blockSizes().maximum();
    }

    @Override
    public void read(long offset, ByteBuffer into, NonBlockingNbdConnection.Completion completion) {
      pipeline.read(offset, into, completion);
    }

    @Override
    public void write(
        long offset, ByteBuffer from, NonBlockingNbdConnection.Completion completion) {
      pipeline.write(offset, from, completion);
    }

    @Override
    public void writeZeroes(
        long offset,
        int length,
        boolean keepAllocated,
        NonBlockingNbdConnection.Completion completion) {
      pipeline.writeZeroes(offset, length, keepAllocated, completion);
    }

    @Override
    public void flush(NonBlockingNbdConnection.Completion completion) {
      pipeline.flush(completion);
    }
  }
}
