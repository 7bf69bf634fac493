package io.mirrorctl.core.block;

import java.lang.foreign.MemorySegment;

/**
 * An interface for making system calls on one open disk.
 *
 * <p>Threading: thread-safe. Calls block.
 */
@FunctionalInterface
public interface DiskCalls {
  /**
   * Performs an ioctl.
   *
   * @param argument the input or output argument, in native memory
   * @return the call's return value, or the negated errno
   * @throws DeviceException if the disk is closed
   */
  int ioctl(long request, MemorySegment argument) throws DeviceException;
}
