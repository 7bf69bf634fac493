package io.mirrorctl.node.daemon.nbd;

import com.google.common.collect.ImmutableMap;
import com.google.common.collect.Maps;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.nbd.server.ExportWriteAccessLock;
import io.mirrorctl.nbd.server.NbdExports;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.sharing.AttachLocks;
import java.io.IOException;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.BooleanSupplier;

/**
 * A guard that prevents a node's NBD clients from writing to arrays that are iSCSI LUNs. The
 * clients can still read those arrays.
 *
 * <p>Threading: safe to call from any thread. No method waits for a disk, or for an array to be
 * assembled or stopped.
 */
public final class LunNbdWriteGuard {
  private final NbdExports exports;

  /** Guards the fields that follow, and the write permissions of {@link #exports}. */
  private final ReentrantLock lock = new ReentrantLock();

  private final Set<UUID> claimed = new HashSet<>();

  /**
   * The exported arrays, by export name. An array can have several exports, for example while it is
   * also assembled for inspection.
   */
  private final Map<String, Exported> exported = new HashMap<>();

  /**
   * One NBD export of an array.
   *
   * @param exclusionLock the cluster lock, if other nodes may use the array too
   */
  private record Exported(UUID array, Optional<NbdIscsiExclusionLock> exclusionLock) {}

  LunNbdWriteGuard(NbdExports exports) {
    this.exports = exports;
  }

  private Map<String, Exported> exportsOf(UUID array) {
    lock.lock();
    try {
      return ImmutableMap.copyOf(
          Maps.filterValues(exported, export -> export.array().equals(array)));
    } finally {
      lock.unlock();
    }
  }

  private List<NbdIscsiExclusionLock> users(UUID array) {
    return exportsOf(array).values().stream()
        .flatMap(export -> export.exclusionLock().stream())
        .toList();
  }

  /**
   * Offers an array to NBD clients.
   *
   * @param exclusionLock the cluster lock, if other nodes may use the array too
   */
  void export(
      UUID array,
      String name,
      BlockDevice device,
      BooleanSupplier neverWritten,
      AttachLocks attached,
      Optional<NbdIscsiExclusionLock> exclusionLock) {
    lock.lock();
    try {
      // Forget the exports that have been removed in the meantime.
      exported.keySet().retainAll(exports.names());
      exported.put(name, new Exported(array, exclusionLock));
      exports.add(
          name,
          device,
          "mirrorctl array %s, UUID %s".formatted(name, MdUuid.format(array)),
          claimed.contains(array),
          attached.exclusive(),
          attached.shared(),
          exclusionLock
              .<ExportWriteAccessLock>map(all -> all)
              .orElse(ExportWriteAccessLock.ALLOW_ALL),
          neverWritten);
      if (claimed.contains(array)) {
        reserveForLun(array);
      }
    } finally {
      lock.unlock();
    }
  }

  /**
   * Claims an array for use as a LUN; see {@link
   * io.mirrorctl.node.targets.BackingArrayProvider#claim}.
   */
  public void claim(UUID array) throws CommandException {
    exportsOf(array).keySet().forEach(exports::awaitDisconnectedSessions);
    Optional<ExportWithWriters> conflict = tryClaim(array);
    if (conflict.isPresent()) {
      throw refusal(conflict.get().export(), conflict.get().writers());
    }
  }

  /** An export and the clients that are allowed to write to it. */
  private record ExportWithWriters(String export, List<String> writers) {}

  /**
   * Tries to claim an array for use as a LUN. If an export prevents the claim, returns that export
   * and changes nothing.
   */
  private Optional<ExportWithWriters> tryClaim(UUID array) {
    lock.lock();
    try {
      for (String name : exportsOf(array).keySet()) {
        List<String> writers = exports.allowWrites(name, false);
        if (!writers.isEmpty()) {
          if (!claimed.contains(array)) {
            allowWrites(array);
          }
          return Optional.of(new ExportWithWriters(name, writers));
        }
      }
      reserveForLun(array);
      return Optional.empty();
    } finally {
      lock.unlock();
    }
  }

  private void allowWrites(UUID array) {
    exportsOf(array).keySet().forEach(name -> exports.allowWrites(name, true));
  }

  /** Marks the array as claimed for use as a LUN. The caller must hold {@link #lock}. */
  private void reserveForLun(UUID array) {
    claimed.add(array);
    users(array).forEach(NbdIscsiExclusionLock::reserveForLun);
  }

  /**
   * Waits until NBD clients on all nodes are prevented from writing to the array; see {@link
   * io.mirrorctl.node.targets.BackingArrayProvider#claimEverywhere}.
   */
  public void claimEverywhere(UUID array) throws IOException {
    for (Map.Entry<String, Exported> export : exportsOf(array).entrySet()) {
      Optional<NbdIscsiExclusionLock> exclusionLock = export.getValue().exclusionLock();
      List<String> nodes =
          exclusionLock.isPresent() ? exclusionLock.get().awaitReserved() : List.of();
      if (!nodes.isEmpty()) {
        throw refusal(export.getKey(), nodes.stream().map("to "::concat).toList());
      }
    }
  }

  private CommandException refusal(String name, List<String> writers) {
    String attached;
    try {
      attached =
          exports
              .attachedBy(name)
              .map(host ->
                  " (host %s has attached it: run mirrorctl detach %s there)".formatted(host, name))
              .orElse("");
    } catch (IOException e) {
      attached = ""; // The host cannot be determined now.
    }
    return new CommandException(
        ExitCode.PROTECTED,
        ("%s is writable by connected NBD clients (%s), which ignore SCSI"
                + " reservations; disconnect them%s, or use --shared-with-nbd to let both NBD"
                + " clients and iSCSI initiators write")
            .formatted(name, String.join(", ", writers), attached));
  }

  /**
   * Makes an array read-only for new NBD clients, because another node has mapped it as a LUN; see
   * {@link io.mirrorctl.node.targets.BackingArrayProvider#claimForRemoteLun}.
   */
  public List<String> claimElsewhere(UUID array) {
    lock.lock();
    try {
      reserveForLun(array);
      return exportsOf(array).keySet().stream()
          .flatMap(name -> exports.admitOnlyReaders(name).stream())
          .toList();
    } finally {
      lock.unlock();
    }
  }

  /**
   * Returns whether an array is write-protected against the NBD clients of all nodes. The
   * protection lasts until {@link #release} is called.
   */
  public boolean isExclusive(UUID array) {
    lock.lock();
    try {
      return claimed.contains(array)
          && exportsOf(array).keySet().stream()
              .allMatch(name -> exports.allowWrites(name, false).isEmpty())
          && users(array).stream().allMatch(NbdIscsiExclusionLock::isReserved);
    } finally {
      lock.unlock();
    }
  }

  /**
   * Releases the claim on an array that was used as a LUN, so that NBD clients can write to it
   * again; see {@link io.mirrorctl.node.targets.BackingArrayProvider#release}.
   */
  public void release(UUID array) {
    lock.lock();
    try {
      claimed.remove(array);
      allowWrites(array);
    } finally {
      lock.unlock();
    }
    users(array).forEach(NbdIscsiExclusionLock::release);
  }
}
