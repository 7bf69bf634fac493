package io.mirrorctl.attach.worker;

import io.mirrorctl.nbd.client.NonBlockingNbdConnection;
import java.nio.ByteBuffer;

/**
 * A connection on which the {@link RequestForwarder} sends requests to a node. The requests
 * complete asynchronously, in any order.
 */
interface NodeConnection {
  int maxRequestBytes();

  boolean supportsDurableWrites();

  void read(long offset, ByteBuffer into, NonBlockingNbdConnection.Completion completion);

  /** Writes data. A durable write (FUA) completes only when its data is on stable storage. */
  void write(
      long offset,
      ByteBuffer from,
      boolean durable,
      NonBlockingNbdConnection.Completion completion);

  void writeZeroes(
      long offset,
      int length,
      boolean keepAllocated,
      boolean durable,
      NonBlockingNbdConnection.Completion completion);

  void flush(NonBlockingNbdConnection.Completion completion);

  /** Sends a request that the node answers without using the disks. */
  void ping(NonBlockingNbdConnection.Completion completion);

  /** A connection over NBD. */
  record OverNbd(NonBlockingNbdConnection connection) implements NodeConnection {
    @Override
    public int maxRequestBytes() {
      return connection.blockSizes().maximum();
    }

    @Override
    public boolean supportsDurableWrites() {
      return connection.supportsDurableWrites();
    }

    @Override
    public void read(long offset, ByteBuffer into, NonBlockingNbdConnection.Completion completion) {
      connection.read(offset, into, completion);
    }

    @Override
    public void write(
        long offset,
        ByteBuffer from,
        boolean durable,
        NonBlockingNbdConnection.Completion completion) {
      connection.write(offset, from, durable, completion);
    }

    @Override
    public void writeZeroes(
        long offset,
        int length,
        boolean keepAllocated,
        boolean durable,
        NonBlockingNbdConnection.Completion completion) {
      connection.writeZeroes(offset, length, keepAllocated, durable, completion);
    }

    @Override
    public void flush(NonBlockingNbdConnection.Completion completion) {
      connection.flush(completion);
    }

    @Override
    public void ping(NonBlockingNbdConnection.Completion completion) {
      connection.ping(completion);
    }
  }
}
