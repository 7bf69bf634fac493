package io.mirrorctl.core.block;

import java.util.function.Consumer;

/** A block device on which callers can also make system calls directly, such as ioctls. */
public interface KernelDisk extends BlockDevice, DiskCalls {
  /**
   * Registers a final action, which runs once the disk is closed and no request is in flight. The
   * action must not throw.
   */
  void atEnd(Consumer<DiskCalls> last);
}
