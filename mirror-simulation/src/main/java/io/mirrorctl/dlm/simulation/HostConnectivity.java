package io.mirrorctl.dlm.simulation;

import com.google.common.collect.HashMultiset;
import com.google.common.collect.Multiset;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;

/** The state of the paths from one simulated host to the disks. */
final class HostConnectivity {
  private final Set<String> cut = new HashSet<>();
  private final Set<String> unconnected = new HashSet<>();
  private final Set<String> inDisk = new HashSet<>();
  private final Multiset<String> reconnects = HashMultiset.create();

  /** The requests that are queued on each blocked path, by disk name. */
  private final Map<String, List<Runnable>> stuck = new HashMap<>();

  /** Makes requests to the disk fail until {@link #restore} is called. */
  void cut(SimulatedSharedDisk disk) {
    cut.add(disk.name());
  }

  /** Blocks the path, so that requests reach the disk only after {@link #restore} is called. */
  void clog(SimulatedSharedDisk disk) {
    stuck.putIfAbsent(disk.name(), new ArrayList<>());
  }

  /**
   * Marks the disk as disconnected if its path is blocked, so that callers of {@link #isConnected}
   * detect the outage.
   */
  void detectDisconnection(SimulatedSharedDisk disk) {
    if (isClogged(disk)) {
      unconnected.add(disk.name());
    }
  }

  boolean isConnected(SimulatedSharedDisk disk) {
    return !unconnected.contains(disk.name());
  }

  /** Returns the number of times that the host has reconnected to the disk's server. */
  int reconnects(SimulatedSharedDisk disk) {
    return reconnects.count(disk.name());
  }

  /** Sets whether the disk itself is still processing requests that this host has sent. */
  void inDisk(SimulatedSharedDisk disk, boolean still) {
    boolean _ = still ? inDisk.add(disk.name()) : inDisk.remove(disk.name());
  }

  boolean isInDisk(SimulatedSharedDisk disk) {
    return inDisk.contains(disk.name());
  }

  void restore(SimulatedSharedDisk disk) {
    if (unconnected.remove(disk.name())) {
      reconnects.add(disk.name());
    }
    inDisk.remove(disk.name());
    cut.remove(disk.name());
    List<Runnable> late = stuck.remove(disk.name());
    if (late != null) {
      late.forEach(Runnable::run);
    }
  }

  boolean isCut(SimulatedSharedDisk disk) {
    return cut.contains(disk.name());
  }

  boolean isClogged(SimulatedSharedDisk disk) {
    return stuck.containsKey(disk.name());
  }

  /**
   * Runs the request immediately, or queues it until the path is restored if the path is blocked.
   */
  void deliver(SimulatedSharedDisk disk, Runnable request) {
    List<Runnable> before = stuck.get(disk.name());
    if (before == null) {
      request.run();
    } else {
      before.add(request);
    }
  }
}
