package io.mirrorctl.core.block;

import static java.lang.foreign.ValueLayout.JAVA_BYTE;
import static java.lang.foreign.ValueLayout.JAVA_INT_UNALIGNED;
import static java.lang.foreign.ValueLayout.JAVA_LONG_UNALIGNED;

import com.google.common.collect.ImmutableSet;
import java.lang.foreign.Arena;
import java.lang.foreign.MemorySegment;
import java.lang.foreign.ValueLayout;
import java.nio.ByteOrder;
import java.util.Set;

/**
 * A reader for the reservation state of a SCSI disk. The reader sends the PERSISTENT RESERVE IN
 * command through {@code SG_IO}, because drivers before Linux 6.19 do not report the registered
 * keys.
 */
final class ScsiReservationKeyReader {
  private static final ValueLayout.OfInt WORD = JAVA_INT_UNALIGNED.withOrder(ByteOrder.BIG_ENDIAN);
  private static final ValueLayout.OfLong KEY = JAVA_LONG_UNALIGNED.withOrder(ByteOrder.BIG_ENDIAN);

  private static final int HEADER_BYTES = 8;
  private static final int RESPONSE_BYTES = HEADER_BYTES + 1023 * Long.BYTES;
  private static final byte PERSISTENT_RESERVE_IN = 0x5e;
  private static final byte READ_KEYS = 0;
  private static final byte REPORT_CAPABILITIES = 2;

  /** The TMV bit, which indicates that the mask of supported types is valid. */
  private static final int TYPE_MASK_VALID = 0x80;

  private static final int WRITE_EXCLUSIVE_ALL_REGISTRANTS = 0x80;

  private final String name;
  private final DiskCalls disk;

  ScsiReservationKeyReader(String name, DiskCalls disk) {
    this.name = name;
    this.disk = disk;
  }

  /** Returns the keys of all registered hosts. */
  Set<Long> read() throws DeviceException {
    try (Arena arena = Arena.ofConfined()) {
      MemorySegment keys = arena.allocate(RESPONSE_BYTES, 8);
      query(READ_KEYS, keys);
      int bytes = keys.get(WORD, 4);
      if (bytes < 0 || bytes > RESPONSE_BYTES - HEADER_BYTES || bytes % Long.BYTES != 0) {
        throw new DeviceException(
            IoFailure.OTHER,
            "%s reports an invalid length for its list of registered keys: %d bytes"
                .formatted(name, bytes));
      }
      var found = ImmutableSet.<Long>builder();
      for (int at = 0; at < bytes; at += Long.BYTES) {
        found.add(keys.get(KEY, HEADER_BYTES + at));
      }
      return found.build();
    }
  }

  /** Returns whether the disk reports that it does not support the required reservation type. */
  boolean lacksReservationType() throws DeviceException {
    try (Arena arena = Arena.ofConfined()) {
      MemorySegment capabilities = arena.allocate(HEADER_BYTES, 8);
      query(REPORT_CAPABILITIES, capabilities);
      return (capabilities.get(JAVA_BYTE, 3) & TYPE_MASK_VALID) != 0
          && (capabilities.get(JAVA_BYTE, 4) & WRITE_EXCLUSIVE_ALL_REGISTRANTS) == 0;
    }
  }

  private void query(byte action, MemorySegment into) throws DeviceException {
    byte[] command = new byte[10];
    command[0] = PERSISTENT_RESERVE_IN;
    command[1] = action;
    command[7] = (byte) (into.byteSize() >> 8);
    command[8] = (byte) into.byteSize();
    SgIoQuerySender.Outcome outcome = SgIoQuerySender.send(disk, command, into);
    if (outcome.result() < 0) {
      throw DiskReservations.toException(
          outcome.result(), "asking %s for its reservations".formatted(name));
    }
    if (!outcome.isSuccess()) {
      throw new DeviceException(
          outcome.hostStatus() == 0 ? IoFailure.NOT_SUPPORTED : IoFailure.GONE,
          "%s does not report its reservations (SCSI status 0x%x, host status 0x%x)"
              .formatted(name, outcome.status(), outcome.hostStatus()));
    }
  }
}
