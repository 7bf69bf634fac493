package io.mirrorctl.nbd.server;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.nbd.NbdProtocolConstants;
import org.jspecify.annotations.Nullable;

/**
 * The rules that determine which requests a client may make on its export. The validator checks
 * only the request header, before the server reads any payload.
 *
 * @param device the device; each request is checked against the device's current size
 * @param flags the transmission flags that were sent to the client
 * @param allocationSelected whether the client selected base:allocation
 * @param maxRequestBytes the maximum payload in bytes, in either direction
 */
record RequestValidator(
    BlockDevice device, int flags, boolean allocationSelected, int maxRequestBytes) {

  /**
   * Returns the error for an invalid request, or null if the request may be passed to the device.
   */
  @Nullable RequestError check(Request request) {
    int type = request.type();
    long offset = request.offset();
    long length = request.length();
    int allowed =
        switch (type) {
          case NbdProtocolConstants.CMD_READ ->
              isOffered(NbdProtocolConstants.FLAG_SEND_DF) ? NbdProtocolConstants.CMD_FLAG_DF : 0;
          case NbdProtocolConstants.CMD_WRITE,
              NbdProtocolConstants.CMD_FLUSH,
              NbdProtocolConstants.CMD_TRIM,
              NbdProtocolConstants.CMD_CACHE ->
              0;
          case NbdProtocolConstants.CMD_WRITE_ZEROES ->
              NbdProtocolConstants.CMD_FLAG_NO_HOLE
                  | (isOffered(NbdProtocolConstants.FLAG_SEND_FAST_ZERO)
                      ? NbdProtocolConstants.CMD_FLAG_FAST_ZERO
                      : 0);
          case NbdProtocolConstants.CMD_BLOCK_STATUS -> NbdProtocolConstants.CMD_FLAG_REQ_ONE;
          default -> -1;
        };
    if (allowed < 0) {
      return RequestError.invalid("unknown command " + type);
    }
    int unknown = request.flags() & ~(allowed | NbdProtocolConstants.CMD_FLAG_FUA);
    if (unknown != 0) {
      return RequestError.invalid("command %d does not take flags 0x%x".formatted(type, unknown));
    }
    return switch (type) {
      case NbdProtocolConstants.CMD_FLUSH ->
          offset == 0 && length == 0
              ? null
              : RequestError.invalid(
                  "a flush covers the whole export; offset and length must be 0");
      case NbdProtocolConstants.CMD_WRITE -> checkModification(type, offset, length, true);
      case NbdProtocolConstants.CMD_WRITE_ZEROES -> checkModification(type, offset, length, true);
      case NbdProtocolConstants.CMD_TRIM ->
          checkModification(type, offset, length, isOffered(NbdProtocolConstants.FLAG_SEND_TRIM));
      case NbdProtocolConstants.CMD_BLOCK_STATUS -> {
        if (!allocationSelected) {
          yield RequestError.invalid("block status was requested without a selected context");
        }
        yield length == 0
            ? RequestError.invalid("block status was requested for an empty range")
            : checkRange(type, offset, length);
      }
      default -> checkRange(type, offset, length, request.has(NbdProtocolConstants.CMD_FLAG_DF));
    };
  }

  private @Nullable RequestError checkModification(
      int type, long offset, long length, boolean offered) {
    if (isOffered(NbdProtocolConstants.FLAG_READ_ONLY)) {
      return new RequestError(NbdProtocolConstants.EPERM, "the export is read-only");
    }
    return offered
        ? checkRange(type, offset, length)
        : RequestError.invalid("command %d was not offered for this export".formatted(type));
  }

  private @Nullable RequestError checkRange(int type, long offset, long length) {
    return checkRange(type, offset, length, false);
  }

  private @Nullable RequestError checkRange(
      int type, long offset, long length, boolean dontFragment) {
    if ((type == NbdProtocolConstants.CMD_READ || type == NbdProtocolConstants.CMD_WRITE)
        && Long.compareUnsigned(length, maxRequestBytes) > 0) {
      return new RequestError(
          dontFragment ? NbdProtocolConstants.EOVERFLOW : NbdProtocolConstants.EINVAL,
          "the request is for %s bytes; at most %d are allowed"
              .formatted(Long.toUnsignedString(length), maxRequestBytes));
    }
    long size = device.sizeBytes();
    if (offset < 0 || length < 0 || offset > size || length > size - offset) {
      boolean writes =
          type == NbdProtocolConstants.CMD_WRITE || type == NbdProtocolConstants.CMD_WRITE_ZEROES;
      return new RequestError(
          writes ? NbdProtocolConstants.ENOSPC : NbdProtocolConstants.EINVAL,
          "%s bytes at offset %s extend beyond the end of the export (%d bytes)"
              .formatted(Long.toUnsignedString(length), Long.toUnsignedString(offset), size));
    }
    int block = device.blockSizes().minimum();
    if (((offset | length) & (block - 1)) != 0) {
      return RequestError.invalid(
          "offset %d and length %d are not multiples of the minimum block size %d"
              .formatted(offset, length, block));
    }
    return null;
  }

  /** Returns whether the client has read-only access. */
  boolean isReadOnly() {
    return isOffered(NbdProtocolConstants.FLAG_READ_ONLY);
  }

  private boolean isOffered(int flag) {
    return (flags & flag) != 0;
  }
}
