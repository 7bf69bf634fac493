package io.mirrorctl.core.block;

import static java.lang.foreign.ValueLayout.JAVA_INT;
import static java.lang.foreign.ValueLayout.JAVA_LONG;

import java.lang.foreign.Arena;
import java.lang.foreign.MemorySegment;
import java.util.Optional;
import java.util.Set;

/**
 * The persistent reservation of one disk, as the kernel has it for SCSI and NVMe ({@code
 * linux/pr.h}): only hosts that are registered with a key may write.
 *
 * <p>Threading: any thread; calls block for as long as the disk takes.
 */
final class DiskReservations {
  static final long REGISTER = 0x401870c8L;
  static final long RESERVE = 0x401070c9L;
  static final long PREEMPT = 0x401870cbL;
  static final long PREEMPT_ABORT = 0x401870ccL;

  /**
   * All registered hosts may write, and all hold the reservation: it lasts until the last of them
   * has gone, no matter which hosts die or leave earlier.
   */
  static final int WRITE_EXCLUSIVE_ALL_REGISTRANTS = 5;

  static final int IGNORE_KEY = 1;

  /**
   * What drivers answer for a conflict: SCSI's status, and above it what the kernel thinks of it;
   * NVMe's before Linux 6.5.
   */
  private static final int CONFLICT = 0x18;

  private static final int SCSI_STATUS = 0xff;

  private static final int NVME_CONFLICT = 0x83;
  private static final int NVME_STATUS = 0x7ff;

  /** A disk reports once to each host what others have done, instead of doing what it is asked. */
  private static final int TRIES = 5;

  private final String name;
  private final DiskCalls disk;
  private final Optional<NvmeKeys> nvme;

  DiskReservations(String name, DiskCalls disk) throws DeviceException {
    this.name = name;
    this.disk = disk;
    this.nvme = NvmeKeys.of(name, disk);
  }

  /** Whether the disk says that {@link #reserve} is not possible. */
  boolean lacksType() throws DeviceException {
    return nvme.isPresent() ? nvme.get().lacksType() : new ScsiKeys(name, disk).lacksType();
  }

  /** The keys of all registered hosts. */
  Set<Long> keys() throws DeviceException {
    return nvme.isPresent() ? nvme.get().read() : new ScsiKeys(name, disk).read();
  }

  /**
   * Registers this host, whatever key it has: only for a caller that has the disk to itself on this
   * host.
   */
  void register(long key) throws DeviceException {
    if (!register(0, key, 0) && !register(key, key, IGNORE_KEY)) {
      throw new DeviceException(
          IoFailure.BUSY, name + ": the disk does not let this host register");
    }
  }

  /** Gives this host another key; false if it does not have the old one. */
  boolean change(long old, long next) throws DeviceException {
    return register(old, next, 0);
  }

  /** Takes this host's registration away, if it has this key. */
  void unregister(long key) throws DeviceException {
    if (nvme.isPresent()) {
      nvme.get().unregister(key);
    } else {
      var _ = change(key, 0);
    }
  }

  private boolean register(long old, long next, int flags) throws DeviceException {
    return ask("registering with", REGISTER, old, next, flags);
  }

  /**
   * From now on only registered hosts can write; false if this host is not registered, or if
   * somebody has reserved the disk in another way.
   */
  boolean reserve(long own) throws DeviceException {
    try (Arena arena = Arena.ofConfined()) {
      MemorySegment reservation = arena.allocate(16, 8);
      reservation.set(JAVA_LONG, 0, own);
      reservation.set(JAVA_INT, 8, WRITE_EXCLUSIVE_ALL_REGISTRANTS);
      return ask("reserving", RESERVE, reservation);
    }
  }

  /**
   * Takes the registration of others away. When this returns true, nothing of them is under way at
   * the disk any more.
   *
   * @return false if nobody has that key, or this host does not have its own
   */
  boolean preempt(long own, long victim) throws DeviceException {
    return ask("preempting on", PREEMPT_ABORT, own, victim, WRITE_EXCLUSIVE_ALL_REGISTRANTS);
  }

  private boolean ask(String what, long request, long first, long second, int third)
      throws DeviceException {
    try (Arena arena = Arena.ofConfined()) {
      MemorySegment argument = arena.allocate(24, 8);
      argument.set(JAVA_LONG, 0, first);
      argument.set(JAVA_LONG, 8, second);
      argument.set(JAVA_INT, 16, third);
      return ask(what, request, argument);
    }
  }

  private boolean ask(String what, long request, MemorySegment argument) throws DeviceException {
    int result = 0;
    for (int attempt = 0; attempt < TRIES; attempt++) {
      result = disk.ioctl(request, argument);
      if (result <= 0) {
        break;
      }
      if (isConflict(result)) {
        return false;
      }
    }
    if (result < 0) {
      throw failed(result, what + " " + name);
    }
    if (result > 0) {
      throw new DeviceException(
          IoFailure.OTHER,
          "%s %s: the disk answers with status 0x%x".formatted(what, name, result));
    }
    return true;
  }

  static boolean isConflict(int result) {
    return (result & SCSI_STATUS) == CONFLICT || (result & NVME_STATUS) == NVME_CONFLICT;
  }

  /** Of a call about reservations. */
  static DeviceException failed(int result, String what) {
    if (Errno.EPERM.is(result) || Errno.EACCES.is(result)) {
      return new DeviceException(
          IoFailure.READ_ONLY,
          what + ": not permitted; reservations need root, or CAP_SYS_ADMIN and CAP_SYS_RAWIO");
    }
    return Errno.exception(result, what);
  }
}
