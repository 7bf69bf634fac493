package io.mirrorctl.core.block;

import io.mirrorctl.core.env.Api;

/** The kinds of device error, classified by what the device's user can do about them. */
@Api
public enum IoFailure {
  /** The medium cannot read or write these sectors (EIO, EILSEQ, ENODATA). */
  MEDIUM,
  /** The underlying storage is full (ENOSPC, EDQUOT, EFBIG). */
  NO_SPACE,
  /**
   * The device has disappeared (ENODEV, ENXIO), or its connection has been lost for longer than the
   * retry limit.
   */
  GONE,
  /** The device did not respond within the timeout. */
  TIMEOUT,
  /**
   * The storage has returned after an outage and may have lost writes that were acknowledged but
   * not flushed. Every request to a {@link VolatileCacheDevice} fails with this kind until {@link
   * VolatileCacheDevice#acknowledgeLoss} is called. In contrast, an array that has lost writes
   * fails only a single flush.
   */
  VOLATILE_LOSS,
  /** The device is read-only, or the user lacks permission (EROFS, EPERM, EACCES). */
  READ_ONLY,
  /** The device is in use by another user (EBUSY). */
  BUSY,
  /** The device does not support the operation (EOPNOTSUPP). */
  NOT_SUPPORTED,
  /** The request is invalid because it is unaligned, outside the device, or too long (EINVAL). */
  INVALID,
  /** The device was closed by its user. */
  CLOSED,
  /** Any other error. */
  OTHER
}
