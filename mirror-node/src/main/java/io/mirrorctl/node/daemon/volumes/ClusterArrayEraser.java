package io.mirrorctl.node.daemon.volumes;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.lock.SlotOccupancyReader;
import io.mirrorctl.dlm.lock.SlotState;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.StoreEntry;
import io.mirrorctl.dlm.store.StoreOp;
import io.mirrorctl.node.daemon.inventory.RememberedSyncLimits;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.UUID;

/**
 * Removes the ZooKeeper entries of an array that has been deleted.
 *
 * <p>Threading: any thread except the event loop.
 */
record ClusterArrayEraser(Lockspace.Node node) {
  private static final String ACTION = "removing the cluster's records of a deleted volume";

  /**
   * The collections in which the name of an entry begins with an array's UUID. The in-sync record
   * comes first, because voters repeat their votes for as long as it exists.
   */
  private static final List<String> COLLECTIONS =
      List.of(
          "/in-sync",
          "/in-sync-votes",
          "/in-sync-witnesses",
          "/failures",
          "/paths",
          "/handover",
          "/failover",
          "/sharers",
          "/" + RememberedSyncLimits.KIND);

  /** Returns whether a node of the cluster has a bitmap slot of the array. */
  boolean isInUse(UUID array) throws IOException {
    return Await.response(SlotOccupancyReader.slots(node.store(), lockspace(array)), ACTION)
        .stream()
        .anyMatch(slot ->
            slot instanceof SlotState.Member member
                && !node.standing().isGone(member.incarnation()));
  }

  /**
   * Removes all entries of an array.
   *
   * @throws IOException if a node still uses the array or changes its entries; try again later
   */
  void erase(UUID array) throws IOException {
    // The versions are read before the check, so that a node that joins later voids the commit.
    List<StoreOp> lockspace = new ArrayList<>();
    addRemovals("/lockspaces/" + lockspace(array), lockspace);
    if (isInUse(array)) {
      throw new IOException(ACTION + " must wait until all nodes have stopped the volume");
    }
    commit(lockspace);
    for (String collection : COLLECTIONS) {
      List<StoreOp> removals = new ArrayList<>();
      for (String name : Await.response(node.store().children(collection), ACTION)) {
        if (name.startsWith(array.toString())) {
          addRemovals(collection + "/" + name, removals);
        }
      }
      commit(removals);
    }
  }

  static String lockspace(UUID array) {
    return "md-" + array;
  }

  /** Adds the operations that remove an entry and everything below it. */
  private void addRemovals(String path, List<StoreOp> removals) throws IOException {
    Optional<StoreEntry> entry = Await.response(node.store().read(path), ACTION);
    if (entry.isPresent()) {
      for (String child : Await.response(node.store().children(path), ACTION)) {
        addRemovals(path + "/" + child, removals);
      }
      removals.add(new StoreOp.Delete(path, entry.get().version()));
    }
  }

  private void commit(List<StoreOp> removals) throws IOException {
    if (removals.isEmpty()) {
      return;
    }
    List<StoreOp> ops = new ArrayList<>(removals);
    ops.addFirst(node.standing().check());
    if (!(Await.response(node.store().commit(ops), ACTION) instanceof CommitResult.Committed)) {
      throw new IOException(ACTION + " failed, because another node has changed them");
    }
  }
}
