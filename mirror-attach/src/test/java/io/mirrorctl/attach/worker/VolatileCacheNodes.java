package io.mirrorctl.attach.worker;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.time.temporal.ChronoUnit;
import java.util.Arrays;

/** A model of nodes whose disks lose unflushed writes when a node dies. */
final class VolatileCacheNodes {
  static final int BLOCK = 512;

  private byte[] durable;
  private byte[] content;
  private int refusedBytes;
  private int failingFlushes;
  private boolean connected;

  /** The number of further writes that fail with a medium error. */
  int refusedWrites;

  /** The number of further writes that end their connection immediately. */
  int fatalWrites;

  /** The time that passes before a fatal request ends its connection. */
  Duration stallTime = Duration.ZERO;

  /** The number of further reads that end their connection. */
  int fatalReads;

  /** Reads and writes that start below this offset take {@link #slowTime}. */
  int slowBytes;

  Duration slowTime = ChronoUnit.FOREVER.getDuration();

  /** The time for which the host waits for the current request. */
  Duration requestTimeout = Duration.ZERO;

  int unreadableOffset = -1;

  boolean fullForWrites;
  boolean fullForFlushes;
  Duration flushTime = Duration.ZERO;
  int connections;
  int flushes;
  int durableWrites;
  boolean supportsDurableWrites = true;

  /** The number of further writes with FUA that reach the cache but fail to sync. */
  int failingSyncs;

  VolatileCacheNodes(int bytes) {
    durable = new byte[bytes];
    content = new byte[bytes];
  }

  synchronized void resize(int bytes) {
    durable = Arrays.copyOf(durable, bytes);
    content = Arrays.copyOf(content, bytes);
  }

  synchronized void connect() {
    connected = true;
    connections++;
  }

  synchronized void die() {
    connected = false;
    content = durable.clone();
  }

  /**
   * Drops the unflushed writes without ending the connection. The given number of flushes then
   * report the loss.
   */
  synchronized void loseWrites(int reports) {
    failingFlushes = reports;
    content = durable.clone();
  }

  /** Makes reads and writes fail if they start below an offset. */
  synchronized void refuseBelow(int offset) {
    refusedBytes = offset;
  }

  /** Returns the data that would survive a power cut. */
  synchronized byte[] durable() {
    return durable.clone();
  }

  synchronized void checkConnected() throws DeviceException {
    failIf(!connected, IoFailure.GONE);
  }

  synchronized void read(long offset, ByteBuffer into) throws DeviceException {
    checkSector(offset);
    failIf(fatalReads-- > 0, IoFailure.GONE);
    failIf(
        offset <= unreadableOffset && unreadableOffset < offset + into.remaining(),
        IoFailure.MEDIUM);
    into.put(content, (int) offset, into.remaining());
  }

  synchronized void write(long offset, ByteBuffer from) throws DeviceException {
    checkSector(offset);
    failIf(fullForWrites || offset + from.remaining() > content.length, IoFailure.NO_SPACE);
    failIf(fatalWrites-- > 0, IoFailure.GONE);
    failIf(refusedWrites-- > 0, IoFailure.MEDIUM);
    from.get(content, (int) offset, from.remaining());
  }

  synchronized void writeDurably(long offset, ByteBuffer from) throws DeviceException {
    int length = from.remaining();
    write(offset, from);
    failIf(failingSyncs-- > 0, IoFailure.MEDIUM);
    if (supportsDurableWrites) {
      System.arraycopy(content, (int) offset, durable, (int) offset, length);
      durableWrites++;
    }
  }

  synchronized void flush(Duration timeout) throws DeviceException {
    failIf(flushTime.compareTo(timeout) > 0, IoFailure.TIMEOUT);
    failIf(fullForFlushes, IoFailure.NO_SPACE);
    failIf(failingFlushes-- > 0, IoFailure.MEDIUM);
    System.arraycopy(content, 0, durable, 0, durable.length);
    flushes++;
  }

  private void checkSector(long offset) throws DeviceException {
    failIf(offset < slowBytes && slowTime.compareTo(requestTimeout) > 0, IoFailure.TIMEOUT);
    failIf(offset < refusedBytes, IoFailure.MEDIUM);
  }

  private static void failIf(boolean condition, IoFailure kind) throws DeviceException {
    if (condition) {
      throw new DeviceException(kind, "simulated " + kind);
    }
  }
}
