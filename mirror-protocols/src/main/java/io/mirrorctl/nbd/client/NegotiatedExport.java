package io.mirrorctl.nbd.client;

import io.mirrorctl.core.block.BlockSizes;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.SessionId;
import io.mirrorctl.net.ProtocolViolation;
import java.util.EnumSet;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.Set;
import java.util.UUID;

/**
 * The properties of an export as negotiated with its server.
 *
 * @param sizeBytes the size that the server reports
 * @param flags the transmission flags, {@code NbdProtocolConstants.FLAG_*}
 * @param blockSizes the request size limits that this client obeys. The minimum is at least 512
 *     bytes, because mirrorctl does not use smaller units. The maximum request size never exceeds
 *     the payload size that every NBD server accepts.
 * @param structuredReplies whether replies arrive in chunks
 * @param allocationContext the ID of the {@code base:allocation} metadata context, if extents can
 *     be queried
 * @param description the server's human-readable description; empty if there is none
 * @param storageId the server's storage ID, which stays the same as long as the server has lost no
 *     data. Only a server that identifies its clients reports a storage ID
 * @param endsSessions whether the server terminates this client's abandoned {@linkplain SessionId
 *     sessions} before admitting a new session
 */
record NegotiatedExport(
    long sizeBytes,
    int flags,
    BlockSizes blockSizes,
    boolean structuredReplies,
    OptionalInt allocationContext,
    String description,
    Optional<UUID> storageId,
    boolean endsSessions) {

  /** The protocol's upper limit on the minimum block size that a server can advertise. */
  private static final int LARGEST_MINIMUM = 64 << 10;

  /** The block sizes that apply if the server does not advertise any. */
  static final BlockSizes DEFAULT_SIZES =
      new BlockSizes(SectorRange.SECTOR_BYTES, 4096, NbdProtocolConstants.DEFAULT_MAX_PAYLOAD);

  /**
   * Returns whether the client can safely reset a connection. A reset is safe only if the server
   * gives two guarantees. First, the server never executes the original request after the client
   * has resent it. Second, the server reports in the next session whether unflushed writes may have
   * been lost.
   */
  boolean toleratesResets() {
    return endsSessions && storageId.isPresent();
  }

  /**
   * Converts the server's block sizes, which are unsigned values, to the limits that the client
   * obeys.
   *
   * @throws ProtocolViolation if the values are invalid
   */
  static BlockSizes sizesFor(int minimum, int preferred, int maximum) throws ProtocolViolation {
    long largest = Integer.toUnsignedLong(maximum);
    boolean sane =
        Integer.bitCount(minimum) == 1
            && minimum > 0
            && minimum <= LARGEST_MINIMUM
            && Integer.bitCount(preferred) == 1
            && preferred >= minimum
            && largest >= preferred;
    if (!sane) {
      throw new ProtocolViolation(
          "impossible block sizes: minimum %s, preferred %s, maximum %d"
              .formatted(
                  Integer.toUnsignedString(minimum), Integer.toUnsignedString(preferred), largest));
    }
    int ourMinimum = Math.max(minimum, SectorRange.SECTOR_BYTES);
    int ourMaximum = (int) Math.min(largest, NbdProtocolConstants.DEFAULT_MAX_PAYLOAD);
    ourMaximum -= ourMaximum % ourMinimum;
    if (ourMaximum == 0) {
      throw new ProtocolViolation("the maximum request size is only " + largest + " bytes");
    }
    int ourPreferred = Math.min(Math.max(preferred, ourMinimum), Integer.highestOneBit(ourMaximum));
    return new BlockSizes(ourMinimum, ourPreferred, ourMaximum);
  }

  /** Returns a copy with another size. */
  NegotiatedExport withSize(long bytes) {
    return new NegotiatedExport(
        bytes,
        flags,
        blockSizes,
        structuredReplies,
        allocationContext,
        description,
        storageId,
        endsSessions);
  }

  /** Returns whether the server has set the given transmission flag. */
  boolean has(int flag) {
    return (flags & flag) != 0;
  }

  /** Returns the size of the export, rounded down to whole blocks. */
  long usableBytes() {
    return sizeBytes - sizeBytes % blockSizes.minimum();
  }

  /**
   * Returns whether discarded ranges can be made to read as zeroes. NBD does not guarantee that a
   * trimmed range reads as zeroes, so the client discards a range by zeroing it. The client
   * nevertheless requires trim support, because trim support shows that the server can deallocate
   * storage.
   */
  boolean discardsToZeroes() {
    return has(NbdProtocolConstants.FLAG_SEND_TRIM)
        && has(NbdProtocolConstants.FLAG_SEND_WRITE_ZEROES);
  }

  /** Returns the features that an NBD device has when it is connected to this export. */
  Set<DeviceFeature> features(boolean readOnly) {
    var features = EnumSet.noneOf(DeviceFeature.class);
    if (readOnly || has(NbdProtocolConstants.FLAG_READ_ONLY)) {
      features.add(DeviceFeature.READ_ONLY);
    } else {
      if (has(NbdProtocolConstants.FLAG_SEND_TRIM)) {
        features.add(DeviceFeature.DISCARD);
      }
      if (discardsToZeroes()) {
        features.add(DeviceFeature.DISCARD_ZEROES);
      }
      if (has(NbdProtocolConstants.FLAG_SEND_WRITE_ZEROES)) {
        features.add(DeviceFeature.FAST_ZEROES);
      }
    }
    if (has(NbdProtocolConstants.FLAG_CAN_MULTI_CONN)) {
      features.add(DeviceFeature.SHARED_FLUSH);
    }
    return features;
  }

  /**
   * Rejects an export that cannot be used as a disk.
   *
   * @throws DeviceException if the export is unusable; the message gives the reason but not the
   *     export's name
   */
  void checkUsable(boolean readOnly) throws DeviceException {
    if (sizeBytes < 0) {
      throw new DeviceException(
          IoFailure.NOT_SUPPORTED,
          "the server reports an impossible export size of %s bytes"
              .formatted(Long.toUnsignedString(sizeBytes)));
    }
    if (usableBytes() == 0) {
      throw new DeviceException(
          IoFailure.NOT_SUPPORTED,
          "the export has %s bytes, less than one block of %d"
              .formatted(Long.toUnsignedString(sizeBytes), blockSizes.minimum()));
    }
    if (!readOnly && has(NbdProtocolConstants.FLAG_READ_ONLY)) {
      throw new DeviceException(
              IoFailure.READ_ONLY,
              "the export is read-only; make it writable on its server (if the array is a"
                  + " LUN, use mirrorctl target unmap; if it is attached, detach it)")
          .selfExplanatory();
    }
    if (!readOnly && !has(NbdProtocolConstants.FLAG_SEND_FLUSH)) {
      throw new DeviceException(
          IoFailure.NOT_SUPPORTED,
          "the server does not support flushes, so writes to it cannot be made durable");
    }
  }

  /**
   * Checks whether an open device can continue with the export that the server now offers. Returns
   * the reason why the new export is incompatible, or empty if it is compatible. The new export
   * must still have every capability that this client relies on. Additional capabilities are
   * allowed.
   */
  Optional<String> incompatibilityWith(NegotiatedExport current) {
    if (current.sizeBytes != sizeBytes) {
      return Optional.of(
          "the export now has %s bytes instead of %s"
              .formatted(
                  Long.toUnsignedString(current.sizeBytes), Long.toUnsignedString(sizeBytes)));
    }
    if (!has(NbdProtocolConstants.FLAG_READ_ONLY)
        && current.has(NbdProtocolConstants.FLAG_READ_ONLY)) {
      return Optional.of("the export is read-only now");
    }
    if (current.blockSizes.minimum() > blockSizes.minimum()
        || current.blockSizes.maximum() < blockSizes.maximum()) {
      return Optional.of(
          "the export now accepts requests of %d to %d bytes, but previously accepted %d to %d"
              .formatted(
                  current.blockSizes.minimum(),
                  current.blockSizes.maximum(),
                  blockSizes.minimum(),
                  blockSizes.maximum()));
    }
    if (allocationContext.isPresent() && current.allocationContext.isEmpty()) {
      return Optional.of(
          "the server no longer offers " + NbdProtocolConstants.CONTEXT_BASE_ALLOCATION);
    }
    if (storageId.isPresent() && current.storageId.isEmpty()) {
      return Optional.of(
          "the server no longer identifies its clients, so it cannot fence dead nodes");
    }
    for (Capability capability : Capability.values()) {
      if (has(capability.flag) && !current.has(capability.flag)) {
        return Optional.of("the server no longer offers " + capability.description);
      }
    }
    return Optional.empty();
  }

  /**
   * The optional features of an export. Once the server has advertised a feature with its
   * transmission flag, the client relies on that feature.
   */
  private enum Capability {
    FLUSH(NbdProtocolConstants.FLAG_SEND_FLUSH, "flush"),
    FUA(NbdProtocolConstants.FLAG_SEND_FUA, "durable writes (FUA)"),
    TRIM(NbdProtocolConstants.FLAG_SEND_TRIM, "trim"),
    WRITE_ZEROES(NbdProtocolConstants.FLAG_SEND_WRITE_ZEROES, "write zeroes"),
    FAST_ZERO(NbdProtocolConstants.FLAG_SEND_FAST_ZERO, "fast zeroes"),
    MULTI_CONN(
        NbdProtocolConstants.FLAG_CAN_MULTI_CONN, "a flush for all connections (multi-conn)");

    private final int flag;
    private final String description;

    Capability(int flag, String description) {
      this.flag = flag;
      this.description = description;
    }
  }
}
