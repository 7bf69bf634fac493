package io.mirrorctl.core.array;

import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Predicate;

/** Keeps operations of a disk from their end until it is told otherwise. */
public final class StuckDisk implements AutoCloseable {
  private final SimDisk disk;
  private final CountDownLatch end = new CountDownLatch(1);
  private final AtomicInteger stuck = new AtomicInteger();

  /**
   * @param which of those that begin from now on
   */
  public StuckDisk(SimDisk disk, Predicate<SimOperation> which) {
    this.disk = disk;
    disk.hook(operation -> {
      if (which.test(operation)) {
        stuck.incrementAndGet();
        try {
          end.await();
        } catch (InterruptedException e) {
          throw new AssertionError(e);
        }
      }
    });
  }

  public static StuckDisk all(SimDisk disk) {
    return new StuckDisk(disk, _ -> true);
  }

  /** How many have not come to their end, or had not when it answered again. */
  public int stuck() {
    return stuck.get();
  }

  /** What is stuck happens now, and later operations as on any disk. */
  public void answer() {
    disk.hook(_ -> {});
    end.countDown();
  }

  @Override
  public void close() {
    answer();
  }
}
