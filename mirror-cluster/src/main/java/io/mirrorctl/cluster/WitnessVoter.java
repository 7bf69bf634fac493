package io.mirrorctl.cluster;

import io.mirrorctl.core.array.internal.assembly.StartEvidence;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.dlm.record.ClusterTextRecordStore;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreEntry;
import io.mirrorctl.dlm.store.StoreOp;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.Executor;

/**
 * The voter on a witness, which is a host that runs a ZooKeeper server but no node. Its vote breaks
 * a tie when exactly half of the nodes want to start an array degraded; see {@link
 * DegradedStartSafetyCheck}.
 *
 * <p>A witness is not a member of the cluster, so it has no incarnation that could show that its
 * vote is recent. It therefore repeats the highest incarnation that it finds in the votes of the
 * nodes. A vote from a backup cannot name an incarnation that joined after the restore.
 */
public final class WitnessVoter {
  private static final String NODE_VOTES = "/" + InSyncVote.OF_NODES;
  private static final String WITNESS_VOTES = "/" + InSyncVote.OF_WITNESSES;
  private static final String ACTION = "exchanging votes with a witness";

  private final Store store;
  private final String host;
  private final LocalInSyncRecordStore copies;

  private WitnessVoter(Store store, String host, LocalInSyncRecordStore copies) {
    this.store = store;
    this.host = host;
    this.copies = copies;
  }

  /**
   * Starts to store the cluster's in-sync records and to vote, until the session ends. This method
   * returns immediately. It must not be called on a host that runs a node, which would then have
   * two votes.
   *
   * @param host the name of this host
   * @param copies a durable store outside ZooKeeper's data directory
   */
  public static void start(Store store, String host, LocalInSyncRecordStore copies, Executor io) {
    var follower =
        new InSyncRecordFollower(store, copies, new WitnessVoter(store, host, copies)::vote, io);
    follower.voteOnChangesOf(NODE_VOTES);
    follower.start();
  }

  private void vote(UUID array) throws IOException {
    long incarnation =
        entriesOf(store, NODE_VOTES, array).stream()
            .flatMap(
                entry -> ClusterTextRecordStore.textOf(entry).flatMap(InSyncVote::decode).stream())
            .mapToLong(InSyncVote::incarnation)
            .reduce(0, Math::max);
    var data = Bytes.utf8(new InSyncVote(incarnation, copies.load(array).orElse("")).encode());
    String path = WITNESS_VOTES + "/" + InSyncVote.name(array, host);
    // If a commit has an unknown outcome, the follower votes again after the reconnect.
    Optional<StoreEntry> stored = Await.uninterruptibly(store.read(path), ACTION);
    if (stored.isEmpty()) {
      createVote(array, path, data);
    } else if (!stored.get().data().equals(data)) {
      commit(new StoreOp.Put(path, data, stored.get().version()));
    }
  }

  /**
   * Stores a first vote only while the record exists, so that it cannot outlast a deleted volume.
   * If the record changes in the meantime, the follower votes again.
   */
  private void createVote(UUID array, String path, Bytes data) throws IOException {
    String recordPath = InSyncDiskRecordStore.path(array);
    Optional<StoreEntry> record = Await.uninterruptibly(store.read(recordPath), ACTION);
    if (record.isPresent()) {
      commit(new StoreOp.Create(WITNESS_VOTES, Bytes.EMPTY, StoreOp.Lifetime.PERSISTENT));
      commit(
          new StoreOp.Check(recordPath, record.get().version()),
          new StoreOp.Create(path, data, StoreOp.Lifetime.PERSISTENT));
    }
  }

  private void commit(StoreOp... ops) throws IOException {
    CommitResult _ = Await.uninterruptibly(store.commit(List.of(ops)), ACTION);
  }

  /** Returns the readable votes of the witnesses, for the node with the given incarnation. */
  static List<StartEvidence.Vote> votes(Store store, UUID array, long incarnation)
      throws IOException {
    return entriesOf(store, WITNESS_VOTES, array).stream()
        .flatMap(entry -> InSyncVote.decode(entry.data().text()).stream())
        .flatMap(vote ->
            LocalInSyncCopy.decode(vote.copy()).stream()
                .map(copy -> copy.asVote(vote.incarnation() >= incarnation)))
        .toList();
  }

  private static List<StoreEntry> entriesOf(Store store, String parent, UUID array)
      throws IOException {
    List<StoreEntry> entries = new ArrayList<>();
    for (String name : Await.uninterruptibly(store.children(parent), ACTION)) {
      if (name.startsWith(InSyncVote.name(array, ""))) {
        Await.uninterruptibly(store.read(parent + "/" + name), ACTION).ifPresent(entries::add);
      }
    }
    return entries;
  }
}
