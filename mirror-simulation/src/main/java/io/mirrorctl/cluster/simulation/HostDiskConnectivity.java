package io.mirrorctl.cluster.simulation;

import com.google.common.collect.HashMultiset;
import com.google.common.collect.Multiset;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;

/** The state of the paths from one simulated host to the disks. */
final class HostDiskConnectivity {
  private final Set<String> cut = new HashSet<>();
  private final Set<String> partitioned = new HashSet<>();
  private final Set<String> disconnected = new HashSet<>();
  private final Set<String> busyDisks = new HashSet<>();
  private final Multiset<String> reconnects = HashMultiset.create();

  /** The requests that are queued on each blocked path, by disk name. */
  private final Map<String, List<Runnable>> queuedRequests = new HashMap<>();

  /** Makes requests to the disk fail until {@link #restore} is called. */
  void cut(SimulatedSharedDisk disk) {
    cut.add(disk.name());
  }

  /** Blocks the path, so that requests reach the disk only after {@link #restore} is called. */
  void stall(SimulatedSharedDisk disk) {
    queuedRequests.putIfAbsent(disk.name(), new ArrayList<>());
  }

  /** Blocks the path like {@link #stall}, and also keeps the host from opening the disk. */
  void partition(SimulatedSharedDisk disk) {
    stall(disk);
    partitioned.add(disk.name());
  }

  /**
   * Marks the disk as disconnected if its path is blocked, so that callers of {@link #isConnected}
   * detect the outage.
   */
  void detectDisconnection(SimulatedSharedDisk disk) {
    if (isStalled(disk)) {
      disconnected.add(disk.name());
    }
  }

  boolean isConnected(SimulatedSharedDisk disk) {
    return !disconnected.contains(disk.name());
  }

  /** Returns the number of times that the host has reconnected to the disk's server. */
  int reconnects(SimulatedSharedDisk disk) {
    return reconnects.count(disk.name());
  }

  /** Sets whether the disk itself is still processing requests that this host has sent. */
  void setDiskBusy(SimulatedSharedDisk disk, boolean busy) {
    boolean _ = busy ? busyDisks.add(disk.name()) : busyDisks.remove(disk.name());
  }

  boolean isDiskBusy(SimulatedSharedDisk disk) {
    return busyDisks.contains(disk.name());
  }

  void restore(SimulatedSharedDisk disk) {
    if (disconnected.remove(disk.name())) {
      reconnects.add(disk.name());
    }
    busyDisks.remove(disk.name());
    cut.remove(disk.name());
    partitioned.remove(disk.name());
    List<Runnable> queued = queuedRequests.remove(disk.name());
    if (queued != null) {
      queued.forEach(Runnable::run);
    }
  }

  /** Returns whether the host cannot open the disk. */
  boolean isCut(SimulatedSharedDisk disk) {
    return failsRequests(disk) || partitioned.contains(disk.name());
  }

  /** Returns whether requests to the disk fail immediately. */
  boolean failsRequests(SimulatedSharedDisk disk) {
    return cut.contains(disk.name());
  }

  boolean isStalled(SimulatedSharedDisk disk) {
    return queuedRequests.containsKey(disk.name());
  }

  /**
   * Runs the request immediately unless the path is blocked. On a blocked path, the request is
   * queued until the path is restored.
   */
  void deliver(SimulatedSharedDisk disk, Runnable request) {
    List<Runnable> queued = queuedRequests.get(disk.name());
    if (queued == null) {
      request.run();
    } else {
      queued.add(request);
    }
  }
}
