package io.mirrorctl.node.daemon.arrays;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.array.ArrayEvent;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.PendingTasks;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.failover.FailoverAdmission;
import io.mirrorctl.node.daemon.disks.AssemblyDiskSelector;
import io.mirrorctl.node.daemon.disks.DiskCatalog;
import io.mirrorctl.node.daemon.disks.LastKnownDisks;
import io.mirrorctl.node.daemon.disks.PersistentDeviceNameResolver;
import io.mirrorctl.node.daemon.events.EventFeed;
import io.mirrorctl.node.daemon.events.NodeEventFactory;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.LinkedHashSet;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Function;

/**
 * Saves the state that the node needs to find the current disks of its arrays after a restart. The
 * recorder stores the disks' names, and reports any disk that the node could not find from its
 * configuration alone. It also stores which host has attached each array.
 *
 * <p>Threading: thread-safe. Files are read and written on background threads that {@code Env}
 * provides.
 */
public final class RestartStateRecorder {
  private static final System.Logger LOG = System.getLogger(RestartStateRecorder.class.getName());

  /** The maximum time that the node's shutdown waits for the file system. */
  private static final Duration SHUTDOWN_TIMEOUT = Duration.ofSeconds(10);

  private final DiskCatalog catalog;
  private final LastKnownDisks lastKnownDisks;
  private final EventFeed events;
  private final Env env;
  private final PendingTasks pendingWrites;

  /** The most recent warning for each array that has disks not covered by the configuration. */
  private final Map<String, String> reportedGaps = new ConcurrentHashMap<>();

  public RestartStateRecorder(DiskCatalog catalog, EventFeed events, Env env) {
    this.catalog = catalog;
    this.lastKnownDisks = catalog.lastKnownDisks();
    this.events = events;
    this.env = env;
    this.pendingWrites = new PendingTasks(env);
  }

  /**
   * Waits until all pending records have been written. The node calls this method before it exits.
   */
  void awaitWritten() {
    if (!pendingWrites.awaitIdle(SHUTDOWN_TIMEOUT)) {
      LOG.log(
          Level.WARNING,
          "timed out while saving the list of each array''s disks; the saved list may be"
              + " out of date");
    }
  }

  /** Handles an event of a running array. */
  void onEvent(RunningArray array, ArrayEvent event) {
    boolean membersChanged =
        event instanceof ArrayEvent.MemberAdded
            || event instanceof ArrayEvent.MemberInSync
            || event instanceof ArrayEvent.MemberFailed
            || event instanceof ArrayEvent.MemberRemoved;
    if (membersChanged) {
      onDisksChanged(array);
    }
  }

  /** Called when the array's set of disks has changed. */
  void onDisksChanged(RunningArray array) {
    pendingWrites.start(() -> recordAndCheck(array));
  }

  /**
   * Returns the lock that lets only one host attach an array. The lock remembers which host last
   * attached the array, even across a restart of the node. For a shared array, the cluster stores
   * that information, so this method invalidates the node's local record of the host.
   *
   * @param failover returns the access to the failover record of a shared array
   */
  public ExclusiveClientAttachLock attachLock(
      RunningArray array, Function<UUID, FailoverAdmission> failover) {
    if (array.shared().isPresent()) {
      if (!lastKnownDisks.claim(array.uuid()).equals(ExclusiveClientAttachLock.Claim.ELSEWHERE)) {
        recordDisks(array);
        lastKnownDisks.setClaim(array.uuid(), ExclusiveClientAttachLock.Claim.ELSEWHERE);
        lastKnownDisks.save();
      }
      return new ClusterWideAttachmentLock(
          array.shared().get().lockspace(),
          failover.apply(array.uuid()),
          new FailedWriteDoubt(
              () -> array.clientDevice().counts().failures(),
              array.shared().get()::hasWritesInDoubt),
          env);
    }
    return ExclusiveClientAttachLock.processLocal(
        lastKnownDisks.claim(array.uuid()),
        claim -> {
          if (claim.wasReleased()) {
            lastKnownDisks.setClaim(array.uuid(), claim);
            pendingWrites.start(lastKnownDisks::save);
            return true;
          }
          // Record the disks first, because the file needs an entry for the array to hold the
          // claim. The claim is recorded before the client writes any data.
          recordDisks(array);
          return lastKnownDisks.persistClaim(array.uuid(), claim);
        });
  }

  private void recordDisks(RunningArray array) {
    if (!AssemblyDiskSelector.isInspection(array.request())) {
      lastKnownDisks.record(
          array.name(),
          new LastKnownDisks.ArrayDisks(array.uuid(), allDiskNames(array), array.inSyncDevices()));
    } else if (catalog.configured(array.name()).isPresent()
        && lastKnownDisks.of(array.name()).isEmpty()) {
      // An assembly for inspection may use only some of the disks, which does not imply that the
      // others were removed.
      lastKnownDisks.record(
          array.name(),
          new LastKnownDisks.ArrayDisks(array.uuid(), allDiskNames(array), ImmutableList.of()));
    }
  }

  /**
   * Returns all known names of the array's disks. The result contains the current names, the
   * persistent names, and any kernel-assigned names from the assemble request. After a reboot, some
   * of these names may refer to disks that the operator never chose for the array.
   */
  private static ImmutableList<String> allDiskNames(RunningArray array) {
    Set<String> names = new LinkedHashSet<>(array.nonFaultyDisks());
    array.nonFaultyDisks().stream()
        .map(PersistentDeviceNameResolver.HOST::preferredName)
        .forEach(names::add);
    array.nonFaultyDisks().stream()
        .map(PersistentDeviceNameResolver.HOST::currentName)
        .forEach(names::add);
    array.request().disks().stream()
        .filter(PersistentDeviceNameResolver.HOST::isKernelAssigned)
        .forEach(names::add);
    return ImmutableList.copyOf(names);
  }

  private void recordAndCheck(RunningArray array) {
    recordDisks(array);
    Optional<String> gap = configurationGap(array);
    String before =
        gap.isPresent()
            ? reportedGaps.put(array.name(), gap.get())
            : reportedGaps.remove(array.name());
    if (gap.isPresent() && !gap.get().equals(before)) {
      events.publish(
          NodeEventFactory.notConfigured(events.now(), array.name(), gap.get()),
          LOG,
          Level.WARNING);
    }
  }

  /**
   * Describes what must be added to the configuration so that the node can find the array's current
   * disks. Returns empty if nothing is missing.
   */
  Optional<String> configurationGap(RunningArray array) {
    return catalog.configurationGap(array.name(), array.uuid(), array.nonFaultyDisks());
  }
}
