package io.mirrorctl.node.daemon.inventory;

import io.mirrorctl.node.cluster.ClusterMembership;
import io.mirrorctl.node.daemon.ShortDiskNames;
import java.io.IOException;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.atomic.AtomicLong;

/**
 * Reads the short names of the cluster's disks, and reads them again only after a node has changed
 * its record.
 *
 * <p>Threading: one thread at a time.
 */
public final class ShortDiskNameReader {
  private final NodeAddressRegistry registry;
  private final Optional<ZooKeeperRecordStore> records;
  private final AtomicLong changes = new AtomicLong();
  private long changesRead;
  private ShortDiskNames names = ShortDiskNames.NONE;

  public ShortDiskNameReader(NodeAddressRegistry registry, Optional<ClusterMembership> membership) {
    this.registry = registry;
    this.records = membership.map(cluster -> new ZooKeeperRecordStore(cluster, "directory"));
  }

  /** Returns the current names. This may wait for ZooKeeper. */
  public ShortDiskNames read() throws IOException {
    if (records.isPresent()) {
      records.get().watch(changes::incrementAndGet);
    }
    long seen = changes.get();
    if (seen != changesRead) {
      names = new ShortDiskNames(registry.topology(Set.of()).disks());
      changesRead = seen;
    }
    return names;
  }
}
