package io.mirrorctl.core.block;

import java.io.IOException;
import java.util.Optional;

/**
 * A write that a cluster node sends to a member disk. The write may consist of several steps, such
 * as system calls or messages to a server. A node can stall between two steps for so long that its
 * lease expires. If the node then continued the write, it could overwrite newer data from other
 * nodes. A device therefore checks the lease before each step that modifies data.
 *
 * <p>Threading: the thread that runs the write obtains this object from {@link #current}. Any
 * thread may perform a step of the write.
 */
public final class LeaseCheckedWrite {
  /**
   * The maximum number of bytes that one step modifies. The limit applies to operations such as
   * zeroing, which can take as long as writing every byte.
   */
  static final int MAX_STEP_BYTES = 1 << 20;

  private static final ScopedValue<LeaseCheckedWrite> CURRENT = ScopedValue.newInstance();

  private final IoLease lease;
  private volatile boolean begun;
  private volatile boolean refused;

  /** The steps of a write. */
  @FunctionalInterface
  interface Steps {
    void run() throws IOException;
  }

  LeaseCheckedWrite(IoLease lease) {
    this.lease = lease;
  }

  /**
   * Runs the steps of the write.
   *
   * @return false if a step was not performed because the lease was invalid
   */
  boolean run(Steps steps) throws IOException {
    try {
      ScopedValue.where(CURRENT, this)
          .call(() -> {
            steps.run();
            return null;
          });
      return true;
    } catch (IOException e) {
      if (refused) {
        return false;
      }
      throw e;
    }
  }

  /**
   * Returns whether the write might have modified data. If the device never checked the lease,
   * nothing prevented the write, so the result is true.
   */
  boolean mayHaveBegun() {
    return begun || !refused;
  }

  /**
   * Returns the write that the calling thread is running, or empty if the thread is not running a
   * lease-checked write.
   */
  public static Optional<LeaseCheckedWrite> current() {
    return CURRENT.isBound() ? Optional.of(CURRENT.get()) : Optional.empty();
  }

  /**
   * Returns whether the lease permits the next step of the write now. If the result is false, the
   * caller must fail the write. This method does not block.
   */
  public boolean mayContinue() {
    if (lease.isValid()) {
      begun = true;
      return true;
    }
    refused = true;
    return false;
  }

  /**
   * Throws an exception if the calling thread is running a lease-checked write and the lease is not
   * valid.
   */
  static void check() throws DeviceException {
    if (CURRENT.isBound() && !CURRENT.get().mayContinue()) {
      throw new DeviceException(IoFailure.CLOSED, "the node's lease is not valid");
    }
  }
}
