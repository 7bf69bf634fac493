package io.mirrorctl.cli.attach;

import io.mirrorctl.cli.attach.CurrentNode.NodeConnection;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.nio.ByteBuffer;
import java.util.Optional;
import java.util.concurrent.locks.ReentrantLock;

/**
 * Changes an array, those that overlap in the order in which they came, and keeps what was written
 * until a flush has made it durable.
 *
 * <p>Threading: any thread.
 */
final class UnflushedChanges {
  /** Beyond that much a write has everything flushed first. */
  private static final long MOST_UNFLUSHED = 32 << 20;

  private final ArrayLink link;
  private final UnflushedData unflushed;
  private final WriteOrder order = new WriteOrder();

  /** One flush at a time, as a flush could succeed while another is about to report a loss. */
  private final ReentrantLock flushing = new ReentrantLock();

  UnflushedChanges(ArrayLink link, UnflushedData unflushed) {
    this.link = link;
    this.unflushed = unflushed;
  }

  /** What a change does to a device. */
  @FunctionalInterface
  interface Change {
    void make(BlockDevice device) throws IOException;
  }

  /**
   * Makes a change in the order of those that overlap.
   *
   * @param kept to be written again if the node is lost before a flush; empty if it is durable
   */
  void make(long offset, long length, Change change, byte[] kept) throws IOException {
    try (var _ = order.enter(offset, length)) {
      makeInTurn(offset, length, change, kept);
    }
  }

  /** The same for whose turn it is. */
  private void makeInTurn(long offset, long length, Change change, byte[] kept) throws IOException {
    boolean inForce = false;
    while (!inForce) {
      NodeConnection by =
          link.run(node -> {
            change.make(node.device());
            return node;
          });
      inForce = unflushed.changed(by, offset, length, kept);
    }
  }

  /**
   * Has all flushed if much is not.
   *
   * @return whether more can be kept; not so while the array refuses much
   */
  boolean hasRoom() throws IOException {
    if (isFull()) {
      flushing.lock();
      try {
        if (isFull()) {
          makeDurable();
        }
      } finally {
        flushing.unlock();
      }
      return !isFull();
    }
    return true;
  }

  private boolean isFull() {
    return unflushed.bytes() >= MOST_UNFLUSHED;
  }

  /**
   * Makes all durable. Asks the node only if something is not yet; nobody else writes to the array.
   *
   * @throws IOException also as long as the array refuses something that it had taken
   */
  void flush() throws IOException {
    flushing.lock();
    try {
      makeDurable();
      if (unflushed.refusal().isPresent()) {
        writeRefusedAgain();
        makeDurable();
        Optional<DeviceException> refusal = unflushed.refusal();
        if (refusal.isPresent()) {
          throw refusal.get();
        }
      }
    } finally {
      flushing.unlock();
    }
  }

  /** The array may take it by now. Held: {@link #flushing}. */
  private void writeRefusedAgain() throws IOException {
    for (UnflushedData.Write earlier : unflushed.refused(0, Long.MAX_VALUE)) {
      try (var _ = order.enter(earlier.offset(), earlier.length())) {
        for (UnflushedData.Write left : unflushed.refused(earlier.offset(), earlier.length())) {
          writeInTurn(left);
        }
      }
    }
  }

  private void writeInTurn(UnflushedData.Write refused) throws IOException {
    byte[] data = new byte[refused.length()];
    refused.data().get(0, data);
    try {
      makeInTurn(
          refused.offset(),
          data.length,
          device -> device.write(refused.offset(), ByteBuffer.wrap(data)),
          data);
    } catch (InterruptedIOException e) {
      throw e;
    } catch (IOException e) {
      if (ArrayLink.isOver(e)) { // it is closed
        throw e;
      }
      unflushed.refusedAgain(e);
    }
  }

  /** All but what the array refuses. Held: {@link #flushing}. */
  private void makeDurable() throws IOException {
    boolean flushed = unflushed.isDurable();
    while (!flushed) {
      long mark = unflushed.beforeFlush();
      flushed = unflushed.flushed(link.flush(), mark);
    }
  }
}
