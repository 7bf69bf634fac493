package io.mirrorctl.dlm.cluster;

import com.google.common.primitives.Longs;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ClusterPort.InSyncMembers;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.record.ClusterTextRecord;
import io.mirrorctl.dlm.record.ClusterTextRecordStore;
import io.mirrorctl.dlm.record.RecordUpdateResult;
import java.io.IOException;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.Set;
import java.util.UUID;

/**
 * A check that an array's {@link ReleasedInSyncDisksRecord} has not missed any change of the
 * members. If the check passes, the array is allowed to start degraded without an operator's
 * consent. A disk can be out of date even if its superblock matches the record of in-sync disks.
 * For example, another program may have failed one disk and written to the others without updating
 * the record. The check covers three cases:
 *
 * <ul>
 *   <li>The {@link ClusterJoinCounter} detects whether a node of an earlier release has joined the
 *       cluster.
 *   <li>A vote among the nodes detects whether ZooKeeper was restored from a backup. Each node
 *       votes by publishing its local {@linkplain LocalInSyncRecordStore copy} of the record. The
 *       vote passes if a majority of the nodes that are entitled to vote confirm the record that is
 *       stored in ZooKeeper, and no copy is newer.
 *   <li>If an operator has stopped the array, the check assumes that the disks have since been used
 *       outside the cluster.
 * </ul>
 *
 * <p>Threading: any thread except the event loop. Methods block as long as ZooKeeper is
 * unreachable.
 */
public final class ReleasedDegradedStartSafetyCheck {
  private static final String VOTE_ACTION = "exchanging votes on the in-sync disks";

  private final Lockspace.Node node;
  private final UUID array;
  private final LocalInSyncRecordStore localStore;
  private final ReleasedInSyncDiskRecordStore inSyncStore;

  public ReleasedDegradedStartSafetyCheck(
      Lockspace.Node node, UUID array, LocalInSyncRecordStore localStore) {
    this.node = node;
    this.array = array;
    this.localStore = localStore;
    this.inSyncStore =
        new ReleasedInSyncDiskRecordStore(
            node, array, new ClusterNode.StartOptions(localStore, false));
  }

  /** Excludes an ejected node from votes on which disks are in sync, until the node joins again. */
  public static void excludeVoter(Lockspace.Node node, int ejected) throws IOException {
    new ClusterJoinCounter(node).markEjected(ejected);
  }

  /**
   * Votes by publishing this node's copy of the record of in-sync disks. The vote is valid only
   * during the node's current incarnation.
   */
  public void vote() throws IOException {
    String key = key(node.standing().node());
    String text = node.standing().incarnation() + "\n" + localStore.load(array).orElse("");
    Optional<ClusterTextRecord> stored = Await.uninterruptibly(votes().read(key), VOTE_ACTION);
    if (!stored.map(ClusterTextRecord::text).equals(Optional.of(text))) {
      OptionalInt version = stored.stream().mapToInt(ClusterTextRecord::version).findFirst();
      RecordUpdateResult _ = Await.uninterruptibly(votes().put(key, text, version), VOTE_ACTION);
    }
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
    Optional<ReleasedInSyncDisksRecord> stored = inSyncStore.current();
    if (stored.isEmpty() || stored.get().seal().isEmpty()) {
      throw ArrayException.refused(
          "the cluster cannot confirm which disks are current. The array was stopped by an operator, used with an earlier release, or used outside this cluster");
    }
    ReleasedInSyncDisksRecord record = stored.get();
    ClusterJoinCounter.Summary joins = new ClusterJoinCounter(node).read();
    if (!joins.uncounted().equals(record.seal())) {
      throw ArrayException.refused("a node of an earlier release may have used the array");
    }
    int confirmations = 0;
    for (int voter : joins.voters()) {
      Optional<InSyncMembers> vote = voteOf(voter);
      if (vote.isPresent() && vote.get().events() > record.members().events()) {
        throw ArrayException.refused(
            "ZooKeeper's record of the array is older than a node's own record; ZooKeeper may have been restored from a backup");
      }
      if (vote.filter(record::isConfirmedBy).isPresent()) {
        confirmations++;
      }
    }
    if (2 * confirmations <= joins.voters().size()) {
      throw ArrayException.refused(
          "only %d of %d nodes confirm which disks are current, and a majority is required"
              .formatted(confirmations, joins.voters().size()));
    }
    return record.members().disks().keySet();
  }

  /**
   * Returns a node's vote, which is the list of in-sync disks that the node has published. A list
   * from an earlier incarnation of the node is ignored, because it could come from a restored
   * ZooKeeper backup.
   */
  private Optional<InSyncMembers> voteOf(int voter) throws IOException {
    String text =
        Await.uninterruptibly(votes().read(key(voter)), VOTE_ACTION)
            .map(ClusterTextRecord::text)
            .orElse("");
    int end = text.indexOf('\n');
    Long incarnation = Longs.tryParse(text.substring(0, Math.max(0, end)));
    if (incarnation == null || !node.standing().view().contains(incarnation)) {
      return Optional.empty();
    }
    try {
      return Optional.of(ReleasedInSyncDisksRecord.decode(text.substring(end + 1)).members());
    } catch (IllegalArgumentException missingOrDamaged) {
      return Optional.empty();
    }
  }

  private ClusterTextRecordStore votes() {
    return new ClusterTextRecordStore(node, "in-sync-votes");
  }

  private String key(int voter) {
    return array + "." + voter;
  }
}
