package io.mirrorctl.dlm.simulation;

import com.google.common.collect.HashMultiset;
import com.google.common.collect.Multiset;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;

/** How a host reaches the disks. */
final class Ways {
  private final Set<String> cut = new HashSet<>();
  private final Set<String> unconnected = new HashSet<>();
  private final Set<String> inDisk = new HashSet<>();
  private final Multiset<String> reconnects = HashMultiset.create();

  /** What waits on the way to each disk from which nothing comes through. */
  private final Map<String, List<Runnable>> stuck = new HashMap<>();

  /** Requests to the disk end in errors until {@link #restore}. */
  void cut(SharedDisk disk) {
    cut.add(disk.name());
  }

  /** Requests to the disk come there only after {@link #restore}. */
  void clog(SharedDisk disk) {
    stuck.putIfAbsent(disk.name(), new ArrayList<>());
  }

  /**
   * If nothing comes through, callers that ask about the disk learn that there is no connection.
   */
  void notice(SharedDisk disk) {
    if (isClogged(disk)) {
      unconnected.add(disk.name());
    }
  }

  boolean isConnected(SharedDisk disk) {
    return !unconnected.contains(disk.name());
  }

  /** How often the host has had a new connection to the disk's server. */
  int reconnects(SharedDisk disk) {
    return reconnects.count(disk.name());
  }

  /** Whether the disk itself is still working on requests that this host has sent. */
  void inDisk(SharedDisk disk, boolean still) {
    boolean _ = still ? inDisk.add(disk.name()) : inDisk.remove(disk.name());
  }

  boolean isInDisk(SharedDisk disk) {
    return inDisk.contains(disk.name());
  }

  void restore(SharedDisk disk) {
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

  boolean isCut(SharedDisk disk) {
    return cut.contains(disk.name());
  }

  boolean isClogged(SharedDisk disk) {
    return stuck.containsKey(disk.name());
  }

  /** Runs it when it comes through. */
  void pass(SharedDisk disk, Runnable request) {
    List<Runnable> before = stuck.get(disk.name());
    if (before == null) {
      request.run();
    } else {
      before.add(request);
    }
  }
}
