package io.mirrorctl.core.array.internal.assembly;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ClusterPort.InSyncMembers;
import io.mirrorctl.core.array.internal.assembly.AssemblyNotice.FaultyMember;
import java.util.List;

/** The decision of {@link StartRules} on whether an array may start from a set of disks. */
public sealed interface StartVerdict {
  /**
   * Returns the notices of an allowed start.
   *
   * @throws ArrayException if the start is refused
   */
  default List<AssemblyNotice> orThrow() throws ArrayException {
    return switch (this) {
      case Allowed allowed -> allowed.notices();
      case Refused refused -> throw StartRefusalRenderer.toException(refused);
    };
  }

  /** The evidence allows the start. The evidence of a later stage can still refuse it. */
  record Allowed(List<AssemblyNotice> notices) implements StartVerdict {}

  /** The array must not start. */
  record Refused(Cause cause, Remedy remedy) implements StartVerdict {}

  /** The action that lets a refused array start. */
  enum Remedy {
    /** Start from the disks that have the current data. */
    USE_CURRENT_DISKS,
    /** Start from the disks that have the current data, or force the start if they are lost. */
    USE_CURRENT_DISKS_OR_FORCE,
    /** Start from the disks that the other nodes use. */
    USE_DISKS_OF_PEERS,
    /** Start with the disk that has replaced a member. */
    USE_REPLACEMENT,
    /** Start with the disk that has replaced a member, or force the start if it is lost. */
    USE_REPLACEMENT_OR_FORCE,
    /** Reconnect the missing disks. */
    RECONNECT,
    /** Reconnect the missing disks, or start degraded. */
    RECONNECT_OR_RUN,
    /** Choose the side of a split brain whose data is to be kept. */
    CHOOSE_ONE_SIDE
  }

  /** The reason for a refusal. Disks are given by their names. */
  sealed interface Cause {}

  /**
   * All selected disks had failed when this node last used the array.
   *
   * @param lastUsed the array's disks at that time
   * @param current the visible disks whose superblocks confirm the failure, if there are any
   */
  record FailedOnThisNode(
      String array, List<String> disks, List<String> lastUsed, List<String> current)
      implements Cause {}

  /** The superblocks of other visible disks show that the array removed all selected disks. */
  record RemovedFromArray(String array, List<String> disks, List<String> current)
      implements Cause {}

  /** A disk that cannot be opened is newer than all disks that can. */
  record NewestDiskUnopened(String error) implements Cause {}

  /** A disk and the in-sync members each continued without the other. */
  record UsedSeparately(String disk, long events, List<String> inSync, long inSyncEvents)
      implements Cause {}

  /** A disk has the array's event count, but its superblock records other roles. */
  record RolesDiffer(String disk, long events) implements Cause {}

  /** None of the disks holds all data. */
  record NoInSyncMember(List<FaultyMember> faulty) implements Cause {}

  /** Other nodes write to members that this node lacks. */
  record PeersUseMissingMembers(List<MissingMember> missing, List<FaultyMember> faulty)
      implements Cause {}

  /** The disk that was replacing a member is missing, and the replacement may have completed. */
  record ReplacementMayBeNewer(String original, List<MissingMember> missing) implements Cause {}

  /** Disks have been replaced by disks that are now missing. */
  record ReplacedByMissingDisk(List<FaultyMember> replaced) implements Cause {}

  /** Members are missing, and a degraded start was not requested. */
  record MembersMissing(List<MissingMember> missing, int raidDisks, List<FaultyMember> faulty)
      implements Cause {}

  /** The cluster has no readable record, or the disks may have been used without updating it. */
  record RecordNotSealed() implements Cause {}

  /** A node that does not maintain the record may have joined since the record was sealed. */
  record UncountedJoin() implements Cause {}

  /** A node's copy of the record is newer than the cluster's. */
  record NewerVote() implements Cause {}

  /** No majority of the nodes confirms the record. */
  record NoMajority(int confirmations, int voters) implements Cause {}

  /** A majority knows no later state, but none of its nodes has known the record to be current. */
  record NoConfirmation() implements Cause {}

  /** The record is complete, and does not list a disk whose superblock says that it is in sync. */
  record NotInRecord(String disk) implements Cause {}

  /** The node has no valid record of the array's current disks. */
  record NoNodeRecord() implements Cause {}

  /** The node's record does not list a disk whose superblock says that it is in sync. */
  record NotInNodeRecord(String disk) implements Cause {}

  /** The disks list no other member, but the node has recorded that only others are current. */
  record SupersededInNodeRecord(List<String> disks) implements Cause {}

  /** A disk's superblock is not the one that the node has recorded. */
  record ChangedSinceNodeRecord(String disk) implements Cause {}

  /** Members are missing, and the cluster's record cannot be read. */
  record RecordUnreadable(String error) implements Cause {}

  /** The cluster's record shows that all in-sync disks are stale. */
  record StaleByRecord(List<String> disks, InSyncMembers current) implements Cause {}
}
