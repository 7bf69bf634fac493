package io.mirrorctl.nbd;

import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import java.io.InterruptedIOException;
import java.util.concurrent.Semaphore;
import java.util.function.Predicate;

/**
 * A gate that blocks the operations of a disk before they take effect, until the test releases
 * them.
 */
public final class DiskOperationGate {
  private final Semaphore arrived = new Semaphore(0);
  private final Semaphore passes = new Semaphore(0);

  /**
   * Holds operations so that they can be interrupted, like an array's requests before submission.
   */
  public static DiskOperationGate interruptible(SimDisk disk, Predicate<SimOperation> which) {
    return on(disk, which, true);
  }

  /**
   * Holds operations so that they always complete, like requests that are in flight in a device.
   */
  public static DiskOperationGate uninterruptible(SimDisk disk, Predicate<SimOperation> which) {
    return on(disk, which, false);
  }

  private static DiskOperationGate on(
      SimDisk disk, Predicate<SimOperation> which, boolean interruptible) {
    var hold = new DiskOperationGate();
    disk.setHook(operation -> {
      if (!which.test(operation)) {
        return;
      }
      hold.arrived.release();
      if (!interruptible) {
        hold.passes.acquireUninterruptibly();
        return;
      }
      try {
        hold.passes.acquire();
      } catch (InterruptedException e) {
        throw new InterruptedIOException("given up before it was submitted");
      }
    });
    return hold;
  }

  /** Waits until the given number of further operations are being held. */
  public void awaitHeld(int operations) throws InterruptedException {
    arrived.acquire(operations);
  }

  /** Releases all current and future operations. */
  public void release() {
    passes.release(1 << 20);
  }
}
