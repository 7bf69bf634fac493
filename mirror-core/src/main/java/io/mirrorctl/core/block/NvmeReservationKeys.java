package io.mirrorctl.core.block;

import static java.lang.foreign.ValueLayout.JAVA_BYTE;
import static java.lang.foreign.ValueLayout.JAVA_INT;
import static java.lang.foreign.ValueLayout.JAVA_LONG;
import static java.lang.foreign.ValueLayout.JAVA_SHORT_UNALIGNED;

import com.google.common.collect.ImmutableSet;
import java.lang.foreign.Arena;
import java.lang.foreign.MemorySegment;
import java.lang.foreign.ValueLayout;
import java.util.Optional;
import java.util.Set;

/**
 * A helper that lists the keys registered with an NVMe disk and removes this host's key. This class
 * sends NVMe passthrough commands, because the kernel's own interface requires Linux 6.19 to list
 * the keys and Linux 7.3 to remove a key.
 */
final class NvmeReservationKeys {
  static final long ID = 0x4e40;
  static final long IO_COMMAND = 0xc0484e43L;

  static final long ADMIN_COMMAND = 0xc0484e41L;

  private static final byte IDENTIFY = 0x06;
  private static final int IDENTIFY_BYTES = 4096;

  /** The offset of a namespace's reservation capabilities (RESCAP). */
  private static final int CAPABILITIES_OFFSET = 31;

  private static final int WRITE_EXCLUSIVE_ALL_REGISTRANTS = 0x20;

  private static final byte REGISTER = 0x0d;
  private static final byte REPORT = 0x0e;
  private static final int UNREGISTER = 1;

  /**
   * Requests a report with 128-bit host identifiers, which some controllers require and others do
   * not support.
   */
  private static final int EXTENDED = 1;

  /** The offset of the reservation type in a report. */
  private static final int TYPE_OFFSET = 4;

  /** The mask for the status code and its type, without flags such as "do not retry". */
  private static final int STATUS_MASK = 0x7ff;

  private static final int STATUS_TYPE_MASK = 0x700;
  private static final int PATH_RELATED = 0x300;
  private static final int INVALID_NAMESPACE = 0x0b;
  private static final int NAMESPACE_NOT_READY = 0x82;
  private static final int CONFLICT = 0x83;

  private static final int MAX_KEYS = 1023;
  private static final int TIMEOUT_MILLIS = 30_000;

  private final String name;
  private final DiskCalls disk;
  private final int namespace;

  private NvmeReservationKeys(String name, DiskCalls disk, int namespace) {
    this.name = name;
    this.disk = disk;
    this.namespace = namespace;
  }

  /** Returns an instance for the disk, or empty if it is not an NVMe disk. */
  static Optional<NvmeReservationKeys> of(String name, DiskCalls disk) throws DeviceException {
    int namespace = disk.ioctl(ID, MemorySegment.NULL);
    if (Errno.EAGAIN.is(namespace)) {
      throw DiskReservations.toException(namespace, "identifying " + name);
    }
    return namespace > 0
        ? Optional.of(new NvmeReservationKeys(name, disk, namespace))
        : Optional.empty();
  }

  /** Returns whether the disk reports that it does not support the required reservation type. */
  boolean lacksReservationType() throws DeviceException {
    try (Arena arena = Arena.ofConfined()) {
      MemorySegment identifyData = arena.allocate(IDENTIFY_BYTES, 8);
      int status = sendCommand(ADMIN_COMMAND, IDENTIFY, identifyData, 0, 0);
      if (status != 0) {
        throw refused("does not report its capabilities", status);
      }
      return (identifyData.get(JAVA_BYTE, CAPABILITIES_OFFSET) & WRITE_EXCLUSIVE_ALL_REGISTRANTS)
          == 0;
    }
  }

  /** Returns the keys of all registered hosts. */
  Set<Long> read() throws DeviceException {
    return readReport().keys();
  }

  /**
   * Returns whether the key is registered and the namespace has a Write Exclusive - All Registrants
   * reservation.
   */
  boolean isHeldBy(long key) throws DeviceException {
    Report report = readReport();
    return report.type() == DiskReservations.WRITE_EXCLUSIVE_ALL_REGISTRANTS
        && report.keys().contains(key);
  }

  /**
   * A snapshot of a namespace's reservation type and registered keys. The type is 0 if there is no
   * reservation.
   */
  private record Report(int type, Set<Long> keys) {}

  private Report readReport() throws DeviceException {
    try (Arena arena = Arena.ofConfined()) {
      MemorySegment report = arena.allocate(64L * (1 + MAX_KEYS), 8);
      int dwords = (int) report.byteSize() / 4 - 1;
      if (sendCommand(IO_COMMAND, REPORT, report, dwords, EXTENDED) == 0) {
        return decode(report, 64, 8);
      }
      int status = sendCommand(IO_COMMAND, REPORT, report, dwords, 0);
      if (status != 0) {
        throw refused("does not list its registered keys", status);
      }
      return decode(report, 24, 16);
    }
  }

  /** Decodes a reservation report. The report's header has the same size as each of its entries. */
  private Report decode(MemorySegment report, int entryBytes, int keyOffset)
      throws DeviceException {
    int count = Short.toUnsignedInt(report.get(JAVA_SHORT_UNALIGNED, 5));
    if (count > MAX_KEYS) {
      throw new DeviceException(
          IoFailure.OTHER, "%s reports too many registered hosts: %d".formatted(name, count));
    }
    var found = ImmutableSet.<Long>builder();
    for (long entry = 1; entry <= count; entry++) {
      found.add(report.get(JAVA_LONG, entry * entryBytes + keyOffset));
    }
    return new Report(report.get(JAVA_BYTE, TYPE_OFFSET), found.build());
  }

  /**
   * Removes this host's registration. Does nothing if the host has a different key or is not
   * registered.
   */
  void unregister(long ownKey) throws DeviceException {
    try (Arena arena = Arena.ofConfined()) {
      MemorySegment keys = arena.allocate(16, 8);
      keys.set(JAVA_LONG, 0, ownKey);
      int status = sendCommand(IO_COMMAND, REGISTER, keys, UNREGISTER, 0);
      if (status != 0 && !isConflict(status)) {
        throw refused("refused to remove this host's registration", status);
      }
    }
  }

  /** Runs a {@code struct nvme_passthru_cmd}, and returns the disk's status. */
  private int sendCommand(long call, byte opcode, MemorySegment data, int cdw10, int cdw11)
      throws DeviceException {
    try (Arena arena = Arena.ofConfined()) {
      MemorySegment command = arena.allocate(72, 8);
      command.set(JAVA_BYTE, 0, opcode);
      command.set(JAVA_INT, 4, namespace);
      command.set(ValueLayout.ADDRESS, 24, data);
      command.set(JAVA_INT, 36, (int) data.byteSize());
      command.set(JAVA_INT, 40, cdw10);
      command.set(JAVA_INT, 44, cdw11);
      command.set(JAVA_INT, 64, TIMEOUT_MILLIS);
      int result = disk.ioctl(call, command);
      String what = "asking %s for its reservations".formatted(name);
      if (result < 0) {
        throw DiskReservations.toException(result, what);
      }
      if (isUnreachable(result)) {
        throw DiskReservations.unreachable(what, "NVMe status 0x%x".formatted(result));
      }
      return result;
    }
  }

  static boolean isConflict(int status) {
    return (status & STATUS_MASK) == CONFLICT;
  }

  /** Returns whether a status means that this host has lost its access to the namespace. */
  static boolean isUnreachable(int status) {
    return (status & STATUS_TYPE_MASK) == PATH_RELATED
        || (status & STATUS_MASK) == INVALID_NAMESPACE
        || (status & STATUS_MASK) == NAMESPACE_NOT_READY;
  }

  private DeviceException refused(String what, int status) {
    return new DeviceException(
        IoFailure.NOT_SUPPORTED, "%s %s (NVMe status 0x%x)".formatted(name, what, status));
  }
}
