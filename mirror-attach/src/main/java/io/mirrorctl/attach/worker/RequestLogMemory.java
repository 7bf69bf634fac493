package io.mirrorctl.attach.worker;

import static io.mirrorctl.attach.worker.RequestLog.PAGE_BYTES;

import java.io.IOException;
import java.lang.System.Logger.Level;
import java.lang.foreign.Arena;
import java.lang.invoke.MethodHandles;
import java.lang.invoke.VarHandle;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.channels.FileChannel;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * The mapping of a {@link RequestLog}. The part that the log's capacity covers is locked in memory
 * and charged to the {@link RequestLogBudget}. The rest is a hole in the file.
 *
 * <p>Threading: any thread. {@link #resize} and {@link #close} can block.
 */
final class RequestLogMemory {
  private static final System.Logger LOG = System.getLogger(RequestLogMemory.class.getName());
  private static final VarHandle INTS =
      MethodHandles.byteBufferViewVarHandle(int[].class, ByteOrder.nativeOrder());
  private static final AtomicBoolean LOCK_FAILURE_LOGGED = new AtomicBoolean();
  private static final int MADV_REMOVE = 9;

  /** The largest page size of the supported processors. A hole must start at a page boundary. */
  private static final int HOLE_ALIGNMENT = 64 << 10;

  private final RequestLogLayout layout;
  private final RequestLogBudget.Share share;
  private final Arena arena = Arena.ofShared();
  private final ByteBuffer buffer;
  private final long address;

  /** The number of slots, and also of data pages, that this process has populated. */
  private int populated;

  private boolean closed;

  RequestLogMemory(FileChannel file, RequestLogLayout layout, RequestLogBudget budget)
      throws IOException {
    this.layout = layout;
    this.share = budget.newShare();
    this.buffer =
        file.map(FileChannel.MapMode.READ_WRITE, 0, layout.bytes(), arena)
            .asByteBuffer()
            .order(ByteOrder.nativeOrder());
    this.address = LibcFunction.address(buffer);
  }

  ByteBuffer buffer() {
    return buffer;
  }

  /** Obtains the budget for a larger capacity. Returns false if the budget does not allow it. */
  boolean tryReserve(int capacity) {
    return share.tryGrowTo(capacity - layout.minCapacity);
  }

  /** Returns whether the log holds more than its fair share of the budget. */
  boolean isOverBudget() {
    return share.isExcessive();
  }

  /**
   * Populates the memory that a capacity covers, and frees the rest, including anything that an
   * earlier worker left there. After {@link #close}, this method does nothing.
   *
   * @param then runs afterwards, but never after {@link #close} has returned
   */
  synchronized void resize(int capacity, Runnable then) {
    if (closed) {
      return;
    }
    int end = capacity + layout.reserve;
    if (end > populated) {
      populate(populated == 0 ? 0 : layout.slotStart(populated), layout.slotStart(end));
      populate(layout.pageStart(populated), layout.pageStart(end));
    }
    punch(layout.slotStart(end), layout.pageStart(0));
    punch(layout.pageStart(end), layout.bytes());
    populated = end;
    share.set(capacity - layout.minCapacity);
    then.run();
  }

  /**
   * Locks a range in memory and touches every page, to prevent later page faults. Without this
   * step, a page fault could occur while the kernel is copying a request into the log. If the
   * process received SIGKILL during that page fault, the kernel would fail the request.
   */
  private void populate(int from, int to) {
    if (LibcFunction.MLOCK.call(address + from, to - from, 0) < 0
        && !LOCK_FAILURE_LOGGED.getAndSet(true)) {
      LOG.log(
          Level.WARNING,
          "cannot lock the request log in memory, so killing the worker may cause an I/O error if this host swaps; grant CAP_IPC_LOCK");
    }
    for (int at = from; at < to; at += PAGE_BYTES) {
      boolean _ = INTS.compareAndSet(buffer, at, 0, 0);
    }
  }

  private void punch(int from, int to) {
    int start = Math.ceilDiv(from, HOLE_ALIGNMENT) * HOLE_ALIGNMENT;
    int bytes = to / HOLE_ALIGNMENT * HOLE_ALIGNMENT - start;
    if (bytes <= 0) {
      return;
    }
    // The kernel refuses to remove locked pages.
    int _ = LibcFunction.MUNLOCK.call(address + start, bytes, 0);
    int result = LibcFunction.MADVISE.call(address + start, bytes, MADV_REMOVE);
    if (result < 0) {
      LOG.log(
          Level.WARNING,
          "the request log keeps its unused memory until the array is detached, because madvise failed with errno {0}",
          -result);
    }
  }

  /** Unmaps the log without changing it, and returns its share of the budget. */
  synchronized void close() {
    if (!closed) {
      closed = true;
      share.set(0);
      arena.close();
    }
  }
}
