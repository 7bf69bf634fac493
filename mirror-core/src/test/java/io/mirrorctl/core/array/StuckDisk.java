package io.mirrorctl.core.array;

import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Predicate;

/** Blocks operations of a disk until it is released. */
public final class StuckDisk implements AutoCloseable {
  private final SimDisk disk;
  private final CountDownLatch released = new CountDownLatch(1);
  private final AtomicInteger stuck = new AtomicInteger();

  /**
   * Starts blocking.
   *
   * @param which selects the future operations to block
   */
  public StuckDisk(SimDisk disk, Predicate<SimOperation> which) {
    this.disk = disk;
    disk.setHook(operation -> {
      if (which.test(operation)) {
        stuck.incrementAndGet();
        try {
          released.await();
        } catch (InterruptedException e) {
          throw new AssertionError(e);
        }
      }
    });
  }

  public static StuckDisk all(SimDisk disk) {
    return new StuckDisk(disk, _ -> true);
  }

  /**
   * Returns the number of operations that are blocked, or were blocked when the disk was released.
   */
  public int stuck() {
    return stuck.get();
  }

  /** Releases the blocked operations. Later operations run normally. */
  public void release() {
    disk.setHook(_ -> {});
    released.countDown();
  }

  @Override
  public void close() {
    release();
  }
}
