package io.mirrorctl.core.block;

import static com.google.common.base.Preconditions.checkArgument;

/**
 * The mode in which a file or block device is opened. The mode determines which other users of the
 * device, in this process or another, are allowed to have it open at the same time.
 *
 * <p>Opening a device for writing places a lock on it, called a claim. Every local process that
 * uses this class sees the lock, even through another path to the file. On network file systems
 * with locking, other hosts see the lock too. The lock is released when the device is closed or
 * when the process that opened it dies. Closing another descriptor of the same file does not
 * release the lock. A block device is locked through its device file. One device can have several
 * device files, for example if a container has its own {@code /dev}. Only an exclusive claim
 * applies to all device files of the device, because it also opens the device with O_EXCL.
 *
 * <p>This class also detects QEMU programs that are writing to an image. QEMU, in turn, sees a
 * locked file as being in use.
 */
public sealed interface DeviceAccess {

  /**
   * Read-only access. A reader takes no lock and does not affect other users, but may see data that
   * those users are changing.
   */
  record ReadOnly() implements DeviceAccess {}

  /**
   * Exclusive read-write access. Opening fails with {@link IoFailure#BUSY} if another writer has
   * locked the device. It also fails if a block device is mounted, used for swap, or part of
   * another device.
   */
  record Exclusive() implements DeviceAccess {}

  /**
   * Read-write access that is shared only with the other nodes of one cluster.
   *
   * @param cluster a name that identifies the cluster and the array; users that pass the same name
   *     can share the device, and every other claim is refused with {@link IoFailure#BUSY}
   */
  record SharedBy(String cluster) implements DeviceAccess {
    public SharedBy {
      checkArgument(!cluster.isEmpty(), "the name of the cluster is empty");
    }
  }
}
