package io.mirrorctl.core.block;

import static java.lang.foreign.ValueLayout.JAVA_INT;
import static java.lang.foreign.ValueLayout.JAVA_LONG;

import com.google.common.collect.ImmutableSet;
import java.lang.foreign.Arena;
import java.lang.foreign.MemorySegment;
import java.util.Optional;
import java.util.Set;

/**
 * The persistent reservation of one SCSI or NVMe disk, accessed through the kernel's interface
 * ({@code linux/pr.h}). Only hosts that have registered a key are allowed to write.
 *
 * <p>Threading: thread-safe. Calls block until the disk responds.
 */
final class DiskReservations {
  static final long REGISTER = 0x401870c8L;
  static final long RESERVE = 0x401070c9L;
  static final long PREEMPT = 0x401870cbL;
  static final long PREEMPT_ABORT = 0x401870ccL;

  /**
   * The reservation type that lets all registered hosts write and makes all of them reservation
   * holders. The reservation lasts until the last registration is removed, regardless of which
   * hosts die or leave earlier.
   */
  static final int WRITE_EXCLUSIVE_ALL_REGISTRANTS = 5;

  /**
   * The SCSI status code for a reservation conflict. Recent kernels return the same code for NVMe
   * disks.
   */
  private static final int CONFLICT = 0x18;

  private static final int SCSI_STATUS = 0xff;

  /**
   * The SCSI host status codes that indicate a lost path. The codes stand for no connection, bus
   * busy, timeout, bad target, and a disrupted, failed or marginal transport. The host status is
   * the third byte of a result. The kernel's {@code enum pr_status} encodes its path failures in
   * the same way.
   */
  private static final ImmutableSet<Integer> PATH_FAILURES =
      ImmutableSet.of(0x01, 0x02, 0x03, 0x04, 0x0e, 0x0f, 0x14);

  /**
   * The maximum number of attempts per command. Retries are needed because the disk reports a
   * reservation change by failing the next command from each host (a unit attention).
   */
  private static final int MAX_ATTEMPTS = 5;

  private final String name;
  private final DiskCalls disk;
  private final Optional<NvmeReservationKeys> nvme;

  DiskReservations(String name, DiskCalls disk) throws DeviceException {
    this.name = name;
    this.disk = disk;
    this.nvme = NvmeReservationKeys.of(name, disk);
  }

  /**
   * Returns whether the disk reports that it does not support the reservation type that {@link
   * #reserve} requests.
   */
  boolean lacksReservationType() throws DeviceException {
    return nvme.isPresent()
        ? nvme.get().lacksReservationType()
        : new ScsiReservationKeyReader(name, disk).lacksReservationType();
  }

  /** Returns the keys of all registered hosts. */
  Set<Long> keys() throws DeviceException {
    return nvme.isPresent() ? nvme.get().read() : new ScsiReservationKeyReader(name, disk).read();
  }

  /**
   * Registers this host with the disk. A registration belongs to a host identity, which is the NVMe
   * host ID or the SCSI initiator port. Cloned hosts share one identity. This method replaces an
   * existing key only if the key belongs to the same node. If this method replaced another node's
   * key, that node would appear to be fenced even though it could still write.
   *
   * @throws DeviceException of kind {@link IoFailure#BUSY} if the identity is registered with
   *     another node's key
   */
  void register(ReservationKey ownKey) throws DeviceException {
    // Another node may preempt the old key between any two of these commands.
    for (int attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
      if (replaceKey(0, ownKey.encode()) || replaceEarlierKey(ownKey)) {
        return;
      }
    }
    for (long key : keys()) {
      // Replacing a key with itself changes nothing, and succeeds only on the host that is
      // registered with that key.
      if (ownKey.isSameCluster(key) && replaceKey(key, key)) {
        throw sharedIdentityError(ownKey.decodePeerKey(key));
      }
    }
    throw new DeviceException(IoFailure.BUSY, name + ": the disk does not let this host register");
  }

  private boolean replaceEarlierKey(ReservationKey ownKey) throws DeviceException {
    for (long key : keys()) {
      if (ownKey.isSameCluster(key)
          && ownKey.decodePeerKey(key).node() == ownKey.node()
          && replaceKey(key, ownKey.encode())) {
        return true;
      }
    }
    return false;
  }

  private DeviceException sharedIdentityError(ReservationKey other) {
    String identity =
        nvme.isPresent()
            ? "NVMe host ID (/etc/nvme/hostid and hostnqn)"
            : "initiator name (for iSCSI, /etc/iscsi/initiatorname.iscsi)";
    String removal =
        nvme.isPresent()
            ? "nvme resv-register --rrega=1 --crkey"
            : "sg_persist --out --register --param-rk";
    return new DeviceException(
        IoFailure.BUSY,
        ("%s: the disk already holds the reservation key of another node (%s) for this"
                + " host, so it cannot fence the two nodes separately. If this host is a clone,"
                + " give it its own %s and reconnect the disk. If the other node ran on this "
                + "host and has stopped, remove its key: %s=0x%x %s")
            .formatted(name, other, identity, removal, other.encode(), ShellQuoter.quote(name)));
  }

  /** Replaces this host's key. Returns false if the host is not registered with the old key. */
  boolean replaceKey(long old, long next) throws DeviceException {
    return sendCommand("registering with", REGISTER, old, next, 0);
  }

  /** Removes this host's registration, if the host is registered with the given key. */
  void unregister(long key) throws DeviceException {
    if (nvme.isPresent()) {
      nvme.get().unregister(key);
    } else {
      var _ = replaceKey(key, 0);
    }
  }

  /**
   * Reserves the disk, so that only registered hosts can write. Returns false if this host is not
   * registered, or if the disk is reserved with a different type.
   */
  boolean reserve(long ownKey) throws DeviceException {
    try (Arena arena = Arena.ofConfined()) {
      MemorySegment reservation = arena.allocate(16, 8);
      reservation.set(JAVA_LONG, 0, ownKey);
      reservation.set(JAVA_INT, 8, WRITE_EXCLUSIVE_ALL_REGISTRANTS);
      // Linux's NVMe target returns a conflict to all registrants but the one that reserved first.
      return sendCommand("reserving", RESERVE, reservation)
          || (nvme.isPresent() && nvme.get().isHeldBy(ownKey));
    }
  }

  /**
   * Removes the registration of every host that is registered with the key {@code victim}. When
   * this method returns true, the disk has no requests in flight from those hosts.
   *
   * @return false if no host has the victim's key, or this host is not registered with its own key
   */
  boolean preempt(long ownKey, long victim) throws DeviceException {
    return sendCommand(
        "preempting on", PREEMPT_ABORT, ownKey, victim, WRITE_EXCLUSIVE_ALL_REGISTRANTS);
  }

  private boolean sendCommand(String operation, long request, long first, long second, int third)
      throws DeviceException {
    try (Arena arena = Arena.ofConfined()) {
      MemorySegment argument = arena.allocate(24, 8);
      argument.set(JAVA_LONG, 0, first);
      argument.set(JAVA_LONG, 8, second);
      argument.set(JAVA_INT, 16, third);
      return sendCommand(operation, request, argument);
    }
  }

  private boolean sendCommand(String operation, long request, MemorySegment argument)
      throws DeviceException {
    int result = 0;
    for (int attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
      result = disk.ioctl(request, argument);
      if (result <= 0) {
        break;
      }
      if (isConflict(result)) {
        return false;
      }
    }
    if (result < 0) {
      throw toException(result, operation + " " + name);
    }
    if (isPathFailure(result)) {
      throw unreachable(operation + " " + name, "status 0x%x".formatted(result));
    }
    if (result > 0) {
      throw new DeviceException(
          IoFailure.OTHER,
          "%s %s: the disk responded with status 0x%x".formatted(operation, name, result));
    }
    return true;
  }

  /**
   * Returns whether a result indicates a reservation conflict. Older kernels return the status of
   * the NVMe command instead of an {@code enum pr_status}.
   */
  private boolean isConflict(int result) {
    return nvme.isPresent()
        ? result == CONFLICT || NvmeReservationKeys.isConflict(result)
        : (result & SCSI_STATUS) == CONFLICT;
  }

  private boolean isPathFailure(int result) {
    return PATH_FAILURES.contains((result >> 16) & 0xff)
        || (nvme.isPresent() && NvmeReservationKeys.isUnreachable(result));
  }

  /**
   * Returns the exception for a command that did not reach the disk, or whose response was lost.
   */
  static DeviceException unreachable(String operation, String cause) {
    return new DeviceException(
        IoFailure.GONE, "%s: the disk is unreachable (%s)".formatted(operation, cause));
  }

  /** Returns the exception for a failed reservation system call. */
  static DeviceException toException(int result, String operation) {
    if (Errno.EPERM.is(result) || Errno.EACCES.is(result)) {
      return new DeviceException(
              IoFailure.READ_ONLY,
              operation
                  + ": not permitted; reservations need root, or CAP_SYS_ADMIN and CAP_SYS_RAWIO")
          .selfExplanatory();
    }
    if (Errno.EAGAIN.is(result)) {
      return unreachable(operation, "it has no usable path");
    }
    if (Errno.EINTR.is(result)) {
      return unreachable(operation, "the driver cancelled the command");
    }
    return Errno.exception(result, operation);
  }
}
