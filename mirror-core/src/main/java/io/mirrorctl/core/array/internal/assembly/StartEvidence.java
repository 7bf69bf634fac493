package io.mirrorctl.core.array.internal.assembly;

import static com.google.common.collect.ImmutableSortedSet.toImmutableSortedSet;

import com.google.common.collect.ImmutableSortedSet;
import io.mirrorctl.core.array.ClusterPort.AvailableDisks;
import io.mirrorctl.core.array.ClusterPort.InSyncMembers;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.format.Superblock;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.Set;
import java.util.UUID;
import java.util.stream.IntStream;

/**
 * The facts from which {@link StartRules} decides whether an array may start. They become available
 * in stages, and there is one record for each stage, in the order of a start. Each stage can refuse
 * the start, and none can overrule the refusal of another.
 */
public sealed interface StartEvidence {
  /**
   * What a node knows before it opens the disks.
   *
   * @param array the name under which the array is to start
   * @param selected the disks from which the array is to start; at least one
   * @param isComplete whether they include every member that their superblocks list
   * @param visible all disks of the array that the node can find, under the names that a command
   *     should use. Finding them can be slow, so the list may be empty unless {@link
   *     StartRules#needsVisibleDisks} is true
   * @param lastUse the node's own record of the array, if it has one
   */
  record Scan(
      String array,
      Consent consent,
      List<Disk> selected,
      boolean isComplete,
      List<Disk> visible,
      Optional<LastUse> lastUse)
      implements StartEvidence {}

  /**
   * A selected disk that cannot be opened, in a start that may omit such disks.
   *
   * @param error the message of the failure, which names the disk
   * @param superblock the disk's superblock, read after the other disks were opened
   * @param opened the superblocks of the other disks
   */
  record UnopenedDisk(String error, Optional<Superblock> superblock, List<Superblock> opened)
      implements StartEvidence {}

  /**
   * The superblocks of the open disks, read while no other node can change them.
   *
   * @param freshest the authoritative superblock
   * @param alone whether no other node is using the array, so that no node writes to the members
   *     that are missing on this node
   */
  record Superblocks(Consent consent, List<PlacedDisk> disks, Superblock freshest, boolean alone)
      implements StartEvidence {}

  /**
   * The evidence that the cluster's record has missed no change of the members. Only a degraded
   * start without an operator's consent needs it.
   *
   * @param record the record; empty if it does not exist or is unreadable
   * @param uncountedJoins how often a node that does not maintain the record may have joined the
   *     cluster; empty if that number is unknown
   * @param voters the number of nodes that are entitled to vote, whether they are up or down
   * @param votes the readable votes of those nodes
   * @param witnesses the readable votes of the hosts that run ZooKeeper but no node
   * @param inSync the disks that are in sync according to their superblocks, by name. The map is
   *     empty while a node only checks whether an attempt is worthwhile
   */
  record Votes(
      Optional<InSyncRecord> record,
      OptionalLong uncountedJoins,
      int voters,
      List<Vote> votes,
      List<Vote> witnesses,
      Map<String, Superblock> inSync)
      implements StartEvidence {
    /** Creates the evidence of a cluster without a witness. */
    public Votes(
        Optional<InSyncRecord> record,
        OptionalLong uncountedJoins,
        int voters,
        List<Vote> votes,
        Map<String, Superblock> inSync) {
      this(record, uncountedJoins, voters, votes, List.of(), inSync);
    }
  }

  /**
   * The node's durable record of an unshared array. Like {@link Votes}, it is needed only for a
   * degraded start without an operator's consent.
   *
   * @param current the superblocks that the node last wrote to the in-sync members; empty if the
   *     node has no valid record
   * @param inSync as in {@link Votes}
   */
  record NodeRecord(Set<SuperblockVersion> current, Map<String, Superblock> inSync)
      implements StartEvidence {}

  /**
   * The node's durable record of an unshared array, for an automatic start that misses no member.
   * The components are those of {@link NodeRecord}.
   */
  record UnattendedStart(Set<SuperblockVersion> current, Map<String, Superblock> inSync)
      implements StartEvidence {}

  /**
   * The identity of one write of a disk's superblock. The event count alone is not enough, because
   * Linux decrements it when an array becomes clean again.
   */
  record SuperblockVersion(UUID device, long events, long utime) {
    public static SuperblockVersion of(Superblock superblock) {
      return new SuperblockVersion(
          superblock.deviceUuid(), superblock.events(), superblock.utime());
    }
  }

  /**
   * The cluster's record, which the first node of a shared array reads while it holds the token.
   * With {@code --run --force}, the node does not read the record.
   */
  record Cluster(AvailableDisks disks, StoredRecord record) implements StartEvidence {}

  /** The options with which an operator accepts the risks of a start. */
  record Consent(boolean run, boolean force, boolean readOnly) {
    /** Returns whether the disks may be stale. Read-only access to stale disks does no harm. */
    boolean acceptsStaleDisks() {
      return run && (force || readOnly);
    }
  }

  /** A disk that a scan has found. */
  record Disk(String name, Superblock superblock) {}

  /**
   * The state of the array when this node last used it.
   *
   * @param holders the device UUIDs of the disks that held all data; empty if they are unknown
   * @param names the names of the array's disks
   */
  record LastUse(Set<UUID> holders, List<String> names) {}

  /** An open disk with its role and state. The role is -1 if the disk has no role. */
  record PlacedDisk(String name, Superblock superblock, int role, MemberState state) {
    boolean isInSync() {
      return state instanceof MemberState.InSync;
    }

    /** Returns the numbers of the members for which none of the given disks is usable. */
    static ImmutableSortedSet<Integer> missingNumbers(List<PlacedDisk> disks, Superblock freshest) {
      return IntStream.range(0, freshest.raidDisks())
          .flatMap(freshest::holders)
          .filter(number ->
              disks.stream()
                  .noneMatch(disk -> disk.role() >= 0 && disk.superblock().devNumber() == number))
          .boxed()
          .collect(toImmutableSortedSet(Comparator.naturalOrder()));
    }
  }

  /**
   * A node's published copy of the cluster's record.
   *
   * @param copy the members that the voter last knew to be in sync. It lists no disk if the voter
   *     has never used the array, or if an operator has stopped the array there
   * @param isFromLiveNode whether the vote was published by a running voter, so that it cannot come
   *     from a backup
   * @param seen the event count of the latest record that the voter has read. It is empty if the
   *     voter stores the record only while it runs the array, as earlier releases do
   */
  record Vote(InSyncMembers copy, boolean isFromLiveNode, OptionalLong seen) {
    /** Creates the vote of an earlier release. */
    public Vote(InSyncMembers copy, boolean isFromLiveNode) {
      this(copy, isFromLiveNode, OptionalLong.empty());
    }
  }

  /** The result of reading the cluster's record of the in-sync disks. */
  sealed interface StoredRecord {}

  /** The cluster has no record of the array. */
  record NoRecord() implements StoredRecord {}

  /** The record is damaged or has an unknown version. */
  record UnreadableRecord(String error) implements StoredRecord {}

  /**
   * The content of the cluster's record.
   *
   * @param dropped the last event count at which each former member was in sync
   * @param since the event count at which the set of in-sync members last changed
   * @param seal the number of uncounted joins when the record was last known to be complete; empty
   *     if the record may be incomplete
   */
  record InSyncRecord(InSyncMembers members, Map<UUID, Long> dropped, long since, OptionalLong seal)
      implements StoredRecord {}
}
