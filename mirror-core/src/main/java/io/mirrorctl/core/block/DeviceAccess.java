package io.mirrorctl.core.block;

import static com.google.common.base.Preconditions.checkArgument;

/**
 * The mode in which a file or block device is opened, which determines who else may use it at the
 * same time.
 *
 * <p>Opening a device for writing places a lock on it, called a claim. The claim is visible to
 * every process on the host that uses this class, even if it opens the file by another path. On
 * network file systems with locking, a claim is also visible on other hosts. A claim ends when the
 * device is closed or its process dies. Closing another descriptor of the same file does not end
 * the claim. A block device is claimed through its device file. One device can have several device
 * files, for example if a container has its own {@code /dev}. Only an exclusive claim covers all
 * device files of a device.
 *
 * <p>This class also detects QEMU programs that are writing to an image. QEMU, in turn, sees a
 * claimed file as being in use.
 */
public sealed interface DeviceAccess {

  /**
   * Read-only access. A reader takes no lock and does not affect other users, but may see data that
   * those users are changing.
   */
  record ReadOnly() implements DeviceAccess {}

  /**
   * Exclusive read-write access. Opening fails with {@link IoFailure#BUSY} while any other claim is
   * held, or while a block device is mounted, used for swap, or part of another device.
   */
  record Exclusive() implements DeviceAccess {}

  /**
   * Read-write access that is shared only with the other nodes of one cluster.
   *
   * @param cluster identifies the cluster and the array; users with the same name may share the
   *     device, and every other claim is refused with {@link IoFailure#BUSY}
   */
  record SharedBy(String cluster) implements DeviceAccess {
    public SharedBy {
      checkArgument(!cluster.isEmpty(), "the name of the cluster is empty");
    }
  }
}
