package io.mirrorctl.cluster;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.internal.assembly.StartEvidence;
import io.mirrorctl.core.array.internal.assembly.StartRules;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.record.ClusterTextRecord;
import io.mirrorctl.dlm.record.ClusterTextRecordStore;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;

/**
 * A check that an array's {@link InSyncDisksRecord} has not missed any change of the members. If
 * the check passes, the array is allowed to start degraded without an operator's consent. A disk
 * can be out of date even if its superblock matches the record of in-sync disks. For example,
 * another program may have failed one disk and written to the others without updating the record.
 * This class gathers the evidence, and {@link StartRules} judges it. The check covers three cases:
 *
 * <ul>
 *   <li>The {@link ClusterJoinCounter} detects whether a node of an earlier release has joined the
 *       cluster.
 *   <li>A vote among the nodes detects whether ZooKeeper was restored from a backup. Each node
 *       votes by publishing its local {@linkplain LocalInSyncRecordStore copy} of the record. The
 *       vote passes if a majority of the nodes that are entitled to vote have a copy, no copy is
 *       newer than the record in ZooKeeper, and one of them confirms it. A {@link WitnessVoter}
 *       breaks a tie.
 *   <li>If an operator has stopped the array, the check assumes that the disks have since been used
 *       outside the cluster.
 * </ul>
 *
 * <p>Threading: any thread except the event loop. Methods block as long as ZooKeeper is
 * unreachable.
 */
public final class DegradedStartSafetyCheck {
  private static final String VOTE_ACTION = "exchanging votes on the in-sync disks";

  private final Lockspace.Node node;
  private final UUID array;
  private final LocalInSyncRecordStore localStore;
  private final InSyncDiskRecordStore inSyncStore;

  public DegradedStartSafetyCheck(
      Lockspace.Node node, UUID array, LocalInSyncRecordStore localStore) {
    this.node = node;
    this.array = array;
    this.localStore = localStore;
    this.inSyncStore =
        new InSyncDiskRecordStore(node, array, new ClusterNode.StartOptions(localStore, false));
  }

  /**
   * Makes a node store every array's record and vote on it, until its incarnation ends. This method
   * returns immediately.
   */
  public static void followRecords(Lockspace.Node node, LocalInSyncRecordStore localStore) {
    new InSyncRecordFollower(
            node.store(),
            localStore,
            array -> new DegradedStartSafetyCheck(node, array, localStore).vote(),
            node.env()::ioWhenPossible)
        .start();
  }

  /** Excludes an ejected node from votes on which disks are in sync, until the node joins again. */
  public static void excludeVoter(Lockspace.Node node, int ejected) throws IOException {
    new ClusterJoinCounter(node).markEjected(ejected);
  }

  /** Returns whether {@link #excludeVoter} has been called for a node since it last joined. */
  public static boolean isExcludedVoter(Lockspace.Node node, int number) throws IOException {
    return new ClusterJoinCounter(node).isEjected(number);
  }

  /**
   * Votes by publishing this node's copy of the record of in-sync disks. The vote is valid only
   * during the node's current incarnation. No first vote is stored while ZooKeeper has no record,
   * because it would outlast a deleted volume.
   */
  public void vote() throws IOException {
    // Each attempt loads the copy again, so that a retry cannot replace a newer vote.
    votes()
        .update(
            key(node.standing().node()),
            VOTE_ACTION,
            _ ->
                Optional.of(
                    new InSyncVote(node.standing().incarnation(), localStore.load(array).orElse(""))
                        .encode()));
  }

  /** Records that an operator has stopped the array on the last node that was using it. */
  public void recordOperatorStop() throws IOException {
    inSyncStore.unseal();
  }

  /**
   * Checks that the record of in-sync disks has not missed any change to the array's members.
   *
   * @return the device UUIDs of the disks that hold the current data
   * @throws ArrayException if the record may be incomplete; the message gives the reason
   */
  public Set<UUID> currentDisks() throws IOException {
    StartEvidence.Votes votes = gatherVotes(Map.of());
    StartRules.decide(votes).orThrow();
    return votes.record().orElseThrow().members().disks().keySet();
  }

  /** Reads the record, the join counts and the votes, for a start from the given in-sync disks. */
  StartEvidence.Votes gatherVotes(Map<String, Superblock> inSync) throws IOException {
    Optional<InSyncDisksRecord> stored = inSyncStore.current();
    ClusterJoinCounter.Summary joins = new ClusterJoinCounter(node).read();
    List<StartEvidence.Vote> votes = new ArrayList<>();
    for (int voter : joins.voters()) {
      voteOf(voter).ifPresent(votes::add);
    }
    return new StartEvidence.Votes(
        stored.map(InSyncDisksRecord::asEvidence),
        joins.uncounted(),
        joins.voters().size(),
        votes,
        WitnessVoter.votes(node.store(), array, node.standing().incarnation()),
        inSync);
  }

  /** Returns a node's vote, or empty if the node has not published a readable one. */
  private Optional<StartEvidence.Vote> voteOf(int voter) throws IOException {
    return Await.uninterruptibly(votes().read(key(voter)), VOTE_ACTION)
        .map(ClusterTextRecord::text)
        .flatMap(InSyncVote::decode)
        .flatMap(vote ->
            LocalInSyncCopy.decode(vote.copy())
                .map(copy -> copy.asVote(node.standing().view().contains(vote.incarnation()))));
  }

  private ClusterTextRecordStore votes() {
    return ClusterTextRecordStore.dependingOn(
        node, InSyncVote.OF_NODES, InSyncDiskRecordStore.path(array));
  }

  private String key(int voter) {
    return InSyncVote.name(array, Integer.toString(voter));
  }
}
