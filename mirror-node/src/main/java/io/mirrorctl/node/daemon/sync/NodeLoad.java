package io.mirrorctl.node.daemon.sync;

import com.google.common.collect.ImmutableList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.UUID;

/** The load of one node's arrays at one moment, beside the reports of the other nodes. */
record NodeLoad(List<ArrayLoad> arrays, List<LoadReport> peers) {
  /** Loads are rounded, so that a steady client causes no writes to ZooKeeper. */
  private static final int STEP_PERCENT = 10;

  /**
   * One running array.
   *
   * @param load the fraction of the time for which its clients have recently waited
   */
  record ArrayLoad(UUID uuid, List<UUID> pools, boolean syncing, double load) {
    List<UUID> storage() {
      return ImmutableList.<UUID>builder().add(uuid).addAll(pools).build();
    }
  }

  /** Returns this node's report, which is empty while no node syncs. */
  LoadReport report() {
    Set<UUID> syncing = new TreeSet<>();
    Map<UUID, Integer> busy = new TreeMap<>();
    for (ArrayLoad array : arrays) {
      int percent = STEP_PERCENT * (int) Math.round(100 * array.load() / STEP_PERCENT);
      for (UUID storage : array.storage()) {
        if (array.syncing()) {
          syncing.add(storage);
        }
        if (percent > 0 && peers.stream().anyMatch(peer -> peer.syncing().contains(storage))) {
          busy.merge(storage, percent, Math::max);
        }
      }
    }
    return new LoadReport(syncing, busy);
  }

  /** Returns the highest load on an array's storage, apart from that of its own local clients. */
  double beside(ArrayLoad array) {
    double load = 0;
    for (UUID storage : array.storage()) {
      for (LoadReport peer : peers) {
        load = Math.max(load, peer.busyPercent().getOrDefault(storage, 0) / 100.0);
      }
      for (ArrayLoad other : arrays) {
        if (!other.uuid().equals(array.uuid()) && other.pools().contains(storage)) {
          load = Math.max(load, other.load());
        }
      }
    }
    return Math.min(1, load);
  }
}
