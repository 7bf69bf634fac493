package io.mirrorctl.core.block;

import io.mirrorctl.core.block.BlockDevice.Extent;
import java.util.List;
import java.util.Set;

/**
 * The operations that query and change how a device's storage space is allocated. Files and block
 * devices implement these operations differently. Results follow the conventions of {@link Libc}.
 * EOPNOTSUPP means that the only way to zero the range is to write zeroes.
 */
interface ThinProvisioningOperations {

  /**
   * Returns the supported features other than {@link DeviceFeature#READ_ONLY} and {@link
   * DeviceFeature#SHARED_FLUSH}.
   */
  Set<DeviceFeature> features();

  int discard(int fd, long offset, long length) throws DeviceException;

  /** Makes the range read as zeroes without sending zero-filled buffers to the storage. */
  int zero(int fd, long offset, long length, Set<WriteOption> options) throws DeviceException;

  List<Extent> extents(int fd, long offset, long length) throws DeviceException;
}
