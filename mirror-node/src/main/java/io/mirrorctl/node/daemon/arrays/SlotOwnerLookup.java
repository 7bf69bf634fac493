package io.mirrorctl.node.daemon.arrays;

import io.mirrorctl.cluster.ClusterArray;
import io.mirrorctl.cluster.ResyncLockHolder;
import io.mirrorctl.core.array.ArrayStatus;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.dlm.lock.SlotState;
import io.mirrorctl.node.answer.ReportedState.OfSlot;
import io.mirrorctl.node.cluster.ClusterMembership;
import io.mirrorctl.node.cluster.OfflineNode;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.SyncState;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;

/**
 * Finds the node that occupies each bitmap slot of an array. It also finds any resync, rebuild or
 * check that is running on another node.
 *
 * @param self the name of this node
 */
public record SlotOwnerLookup(String self, Optional<ClusterMembership> membership) {
  private static final System.Logger LOG = System.getLogger(SlotOwnerLookup.class.getName());

  /**
   * The timeout for querying the activity of other nodes. If the query times out, the status report
   * omits the activity of those nodes.
   */
  private static final Duration QUERY_TIMEOUT = Duration.ofSeconds(1);

  private static final long OVERVIEW_TIMEOUT_MILLIS = 400;

  /**
   * Returns the resync, rebuild or check that is running on the array. Apart from a rebuild, an
   * operation that runs on another node is reported only if ZooKeeper responds in time. A
   * computation of checksums is reported only if no other operation is found.
   */
  public Optional<SyncState> syncState(RunningArray array) {
    return syncState(array, () -> remoteSync(array));
  }

  /**
   * Returns the result of {@link #syncState} for each array. The queries run concurrently and share
   * one short timeout.
   */
  public Map<RunningArray, Optional<SyncState>> syncStates(Collection<RunningArray> arrays) {
    Map<RunningArray, Future<Optional<ResyncLockHolder>>> queries = new LinkedHashMap<>();
    arrays.forEach(array ->
        queries.put(
            array,
            queryResyncLockHolder(array)
                .copy()
                .completeOnTimeout(
                    Optional.empty(), OVERVIEW_TIMEOUT_MILLIS, TimeUnit.MILLISECONDS)));
    Map<RunningArray, Optional<SyncState>> syncs = new LinkedHashMap<>();
    queries.forEach(
        (array, query) -> syncs.put(array, syncState(array, () -> remoteSync(array, query))));
    return syncs;
  }

  private static Optional<SyncState> syncState(
      RunningArray array, Await.Task<Optional<SyncState>> remote) {
    Optional<SyncState> rebuild = array.account().rebuild();
    if (rebuild.isPresent()) {
      return rebuild;
    }
    Optional<SyncState> local = ArrayStatusReportBuilder.sync(array.status(), array.sync());
    try {
      if (local.isPresent() && !ArrayStatusReportBuilder.computesChecksums(local.get())) {
        return local;
      }
      return remote
          .run()
          .filter(other -> local.isEmpty() || !ArrayStatusReportBuilder.computesChecksums(other))
          .or(() -> local);
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "{0}", e.getMessage());
      return local;
    }
  }

  private static CompletableFuture<Optional<ResyncLockHolder>> queryResyncLockHolder(
      RunningArray array) {
    return array
        .shared()
        .filter(ClusterArray::isInUseElsewhere)
        .map(ClusterArray::resyncLockHolder)
        .orElseGet(() -> CompletableFuture.completedFuture(Optional.empty()));
  }

  private Optional<SyncState> remoteSync(RunningArray array) throws IOException {
    return remoteSync(array, queryResyncLockHolder(array));
  }

  private Optional<SyncState> remoteSync(
      RunningArray array, Future<Optional<ResyncLockHolder>> query) throws IOException {
    return Await.response(query, QUERY_TIMEOUT, "determining which node is copying")
        .filter(holder -> holder.slot() != array.shared().orElseThrow().slot())
        .map(holder ->
            ArrayStatusReportBuilder.remoteSync(
                array.status(), holder.work(), nameOf(array, holder.slot())))
        .map(array.account()::withProgress);
  }

  /**
   * Returns whether the other nodes are idle. The nodes are not idle if one of them is copying or
   * checking data, or if a dead node's slot is waiting for a takeover. Returns false if ZooKeeper
   * does not respond. The computation of checksums does not count as activity.
   */
  public boolean areOthersIdle(RunningArray array) {
    try {
      return remoteSync(array)
              .filter(sync -> !ArrayStatusReportBuilder.computesChecksums(sync))
              .isEmpty()
          && array.shared().stream()
              .flatMap(shared -> shared.lockspace().view().slots().stream())
              .noneMatch(SlotState.NeedsTakeover.class::isInstance);
    } catch (IOException e) {
      return false;
    }
  }

  public List<ArrayDetail.Slot> of(RunningArray array) {
    ArrayStatus status = array.status();
    if (status.bitmapKind() == BitmapKind.NONE) {
      return List.of();
    }
    if (membership.isPresent() && array.shared().isPresent()) {
      return of(array.shared().get(), membership.get(), status);
    }
    return List.of(
        new ArrayDetail.Slot(
            status.slot(), self, OfSlot.ACTIVE.word(), OptionalLong.of(status.dirtyChunks())));
  }

  /** Returns the current slots of the other nodes. This method blocks. */
  public List<ArrayDetail.Slot> peerSlots(RunningArray array) throws IOException {
    if (array.shared().isPresent()) {
      array.shared().get().catchUp();
    }
    return of(array).stream().filter(slot -> !slot.node().equals(self)).toList();
  }

  /** Returns the name of the node that occupies a slot of an array. */
  public String nameOf(RunningArray array, int slot) {
    return of(array).stream()
        .filter(one -> one.slot() == slot)
        .findFirst()
        .map(ArrayDetail.Slot::node)
        .orElse("of slot " + slot);
  }

  /**
   * Returns the nodes that are offline, or an empty list on a standalone node; see {@link
   * ClusterMembership#offlineNodes}.
   */
  public List<OfflineNode> offlineNodes() throws IOException {
    return membership.isPresent() ? membership.get().offlineNodes() : List.of();
  }

  private static List<ArrayDetail.Slot> of(
      ClusterArray array, ClusterMembership cluster, ArrayStatus status) {
    List<ArrayDetail.Slot> found = new ArrayList<>();
    List<SlotState> slots = array.lockspace().view().slots();
    for (int slot = 0; slot < slots.size(); slot++) {
      switch (slots.get(slot)) {
        case SlotState.Free _ -> {}
        case SlotState.Member member ->
            found.add(
                new ArrayDetail.Slot(
                    slot,
                    cluster.nameOf(member.node()),
                    OfSlot.ACTIVE.word(),
                    slot == status.slot()
                        ? OptionalLong.of(status.dirtyChunks())
                        : OptionalLong.empty()));
        case SlotState.NeedsTakeover dead ->
            found.add(
                new ArrayDetail.Slot(
                    slot,
                    cluster.nameOf(dead.node()),
                    OfSlot.NEEDS_TAKEOVER.word(),
                    OptionalLong.empty()));
      }
    }
    return found;
  }
}
