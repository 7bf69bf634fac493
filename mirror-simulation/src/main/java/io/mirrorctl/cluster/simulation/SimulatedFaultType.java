package io.mirrorctl.cluster.simulation;

/**
 * A fault that a simulation injects, or an operator action that it performs at an inconvenient
 * time.
 */
enum SimulatedFaultType {
  /** A node's process is killed, and restarts later. */
  KILL,
  /** A node's process is paused for a while. */
  PAUSE,
  /** A node cannot reach the ZooKeeper servers. */
  CUT,
  /** ZooKeeper expires a node's session. */
  EXPIRE,
  /** No node can reach the ZooKeeper servers. */
  ZOOKEEPER_OUTAGE,
  /** A node stops the array, and assembles it again later. */
  STOP_ARRAY,
  /** An operator makes a node leave the cluster, and the node rejoins immediately. */
  LEAVE,
  /** A disk is slow for all requests. */
  SLOW_DISK,
  /** All hosts and disks lose power. */
  POWER_CUT,
  /** A disk does not respond for a while. */
  HANGING_DISK,
  /** A disk does not respond for up to two minutes. */
  SILENT_DISK,
  /** A disk goes offline. */
  LOST_DISK,
  /** A disk cannot read or write some sectors. */
  BAD_SECTORS,
  /** A disk is very slow for some writes. */
  SLOW_WRITES,
  /** A disk is very slow for some writes of client data. */
  SLOW_DATA,
  /** All disks go offline. */
  NO_STORAGE,
  /** All disks reject writes to some sectors. */
  NO_SPACE,
  /** Some sectors can be neither read nor written on any disk. */
  BAD_EVERYWHERE,
  /** Some sectors become unreadable on all disks, and a member is failed and rebuilt. */
  LOST_SECTORS,
  /** A node cannot reach a disk. */
  LOST_PATH,
  /** A node's requests reach a disk only after a delay of several seconds. */
  STALLED_PATH,
  /** A node temporarily loses its path to a disk server that other nodes can still reach. */
  SHORT_DISCONNECT,
  /**
   * A node loses its path to a disk server, as in {@link #SHORT_DISCONNECT}, but for longer. The
   * fault may affect several nodes or disks. During the outage, the disk servers can still
   * terminate the disconnected sessions.
   */
  LONG_DISCONNECT,
  /** After an outage, a disk server exports a different disk for a while. */
  SWAPPED_DISK,
  /** An operator fails a member, and re-adds it later. */
  FAIL_MEMBER,
  /** An operator starts a check, which compares the members. */
  CHECK,
  /**
   * On an array with checksums, an operator starts a check that uses the checksums to find and
   * repair corrupt copies.
   */
  REPAIRING_CHECK,
  /** A checksum page is corrupted on one disk. */
  CORRUPT_CHECKSUM_PAGE,
  /**
   * Some blocks are corrupted on one member and are read soon afterwards. No client writes to these
   * blocks.
   */
  CORRUPTION,
  /** An operator disables checksums if they are enabled, or enables them if they are disabled. */
  TOGGLE_CHECKSUMS,
  /** An operator grows an array with checksums. */
  MOVE_CHECKSUMS,
  /** An operator converts the checksums, which start as CRC-32C in a profile with this fault. */
  CONVERT_CHECKSUMS,
  /** An operator immediately re-adds the faulty members. */
  RE_ADD,
  /** An operator adds a disk. */
  ADD,
  /** An operator removes a disk that is not in use. */
  REMOVE,
  /** An operator replaces a member. */
  REPLACE,
  /** An operator grows the array to its full size. */
  GROW,
  /**
   * All hosts crash at about the time of a membership change, and then one host restarts with only
   * one disk.
   */
  BLACKOUT,
  /**
   * A disk is unreachable or full for a while, and often a second failure follows during its
   * rebuild.
   */
  OUTAGE,
  /** Two hosts lose each other's disks until some node serves the array again. */
  PAIRWISE_PARTITION,
  /** Like {@link #PAIRWISE_PARTITION}, but only one of the hosts loses the other's disk. */
  ONE_WAY_PARTITION,
  /** Like {@link #PAIRWISE_PARTITION}, but the connections look alive, as small packets pass. */
  BLACK_HOLE,
  /** A host dies together with its disk, and stays dead until another node serves the array. */
  HOST_DEATH;

  /** Returns whether {@link LastingFaults} injects this fault. */
  boolean isLasting() {
    return this == PAIRWISE_PARTITION
        || this == ONE_WAY_PARTITION
        || this == BLACK_HOLE
        || this == HOST_DEATH;
  }
}
