package io.mirrorctl.cluster;

import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.block.FenceableDevice;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.dlm.lock.SlotState;
import io.mirrorctl.dlm.lock.Standing;
import io.mirrorctl.dlm.log.Slf4jLoggerBridge;
import io.mirrorctl.dlm.member.Incarnation;
import io.mirrorctl.dlm.member.Membership;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Executor;
import java.util.function.Predicate;

/**
 * Fences dead nodes on the disks of one array, if the disks are on servers that support fencing
 * (docs/protocols/fencing.md).
 *
 * <p>Threading: the methods block, and may be called from any thread except the event loop.
 */
final class DiskServerNodeFencer {
  private static final System.Logger LOG = Slf4jLoggerBridge.of(DiskServerNodeFencer.class);

  /**
   * The number of consecutive ZooKeeper reads needed to refresh this node's view of the cluster.
   * After two reads, the view is at least as recent as anything that this node has read from
   * ZooKeeper before.
   */
  private static final int VIEW_REFRESH_READS = 2;

  private final List<FenceableDevice> disks;
  private final Membership membership;
  private final int highestNode;
  private final Executor io;
  private volatile Predicate<String> isFaulty = _ -> false;

  /**
   * Creates a fencer for the given disks.
   *
   * @param highestNode the highest possible node number
   */
  DiskServerNodeFencer(
      List<? extends FenceableDevice> disks, Membership membership, int highestNode, Executor io) {
    this.highestNode = highestNode;
    this.disks = new CopyOnWriteArrayList<>(disks);
    this.membership = membership;
    this.io = io;
  }

  /**
   * Names the array whose faulty members are not awaited. Such a disk may be silent, and it is
   * enough that it applies the fence before this node uses it again.
   */
  void ignoreFaultyMembersOf(MirrorArray array) {
    isFaulty =
        disk ->
            array.status().members().stream()
                .filter(member -> member.disk().equals(disk))
                .map(member -> member.state() instanceof MemberState.Faulty)
                .reduce(Boolean::logicalAnd)
                .orElse(false);
  }

  /**
   * Registers a new disk before its first use, and makes the disk reject requests from all nodes
   * that have left the cluster.
   *
   * @throws IOException if the nodes could not be fenced yet
   */
  void registerAndFence(FenceableDevice disk) throws IOException {
    disks.add(disk); // Add the disk before fencing, so that a node that dies now is not missed.
    boolean fenced = false;
    try {
      awaitView();
      fence(disk, endedIncarnations(), "every node that is not in the cluster");
      fenced = true;
    } catch (CompletionException e) {
      throw new IOException(e.getCause().getMessage(), e.getCause());
    } finally {
      if (!fenced) {
        unregister(disk);
      }
    }
  }

  /** Unregisters a disk that was not added to the array. */
  void unregister(FenceableDevice disk) {
    disks.remove(disk);
  }

  /**
   * Fences an incarnation of a node. Each disk applies the fence before it executes any request
   * that this node sends after the call. A disk that has applied the fence rejects the fenced
   * node's requests.
   *
   * @throws IOException if the fence is not yet guaranteed on every disk; the message names the
   *     affected disks
   */
  void fence(Incarnation victim) throws IOException {
    fence(Map.of(victim.node(), victim.number()), victim.toString());
  }

  /**
   * Schedules the fencing of the given nodes, and returns without waiting. New requests from this
   * node to a disk wait until that disk has fenced the given nodes.
   */
  void fenceBeforeNextIo(Map<Integer, Long> victims) {
    disks.forEach(disk -> disk.fenceBeforeNextRequest(victims));
  }

  /** Calls {@link FenceableDevice#onIncarnationFenced} on all disks, and does not block. */
  void onIncarnationFenced() {
    disks.forEach(FenceableDevice::onIncarnationFenced);
  }

  /**
   * Fences the node that last used the given bitmap slot, if that node has died. A live node is not
   * fenced, because it might still hold other slots.
   */
  void fence(SlotState.NeedsTakeover departed) throws IOException {
    awaitView();
    boolean isMember =
        Await.uninterruptibly(membership.clusterInfo(), "querying the cluster membership")
            .active()
            .stream()
            .anyMatch(member -> member.number() == departed.incarnation());
    if (!isMember) {
      fence(new Incarnation(departed.node(), departed.incarnation()));
    }
  }

  /**
   * Fences every node incarnation that has ended, including those that were fenced before. Fencing
   * is repeated because a disk may have been unreachable the first time. The node that had to retry
   * the fencing on that disk might have left the cluster in the meantime.
   */
  void fenceEndedIncarnations() throws IOException {
    awaitView();
    fence(endedIncarnations(), "every node that is not in the cluster");
  }

  private Map<Integer, Long> endedIncarnations() throws IOException {
    return endedIncarnations(membership, highestNode);
  }

  /** Returns the latest ended incarnation of every node number, according to the current view. */
  static Map<Integer, Long> endedIncarnations(Membership membership, int highestNode)
      throws IOException {
    Standing standing = membership.standing();
    long next = standing.nextIncarnation();
    var departed = new TreeMap<Integer, Long>();
    for (int node = 1; node <= highestNode; node++) {
      departed.put(node, next - 1);
    }
    for (Incarnation member :
        Await.uninterruptibly(membership.clusterInfo(), "querying the cluster membership")
            .active()) {
      departed.merge(member.node(), member.number() - 1, Math::min);
    }
    departed.merge(standing.node(), standing.incarnation() - 1, Math::min);
    departed.values().removeIf(incarnation -> incarnation < 0);
    return departed;
  }

  private void fence(Map<Integer, Long> victims, String description) throws IOException {
    List<CompletableFuture<Void>> all = new ArrayList<>();
    for (FenceableDevice disk : disks) {
      boolean isAwaited = !isFaulty.test(disk.name());
      if (!isAwaited) {
        disk.fenceBeforeNextRequest(victims);
      }
      var done = CompletableFuture.runAsync(() -> fence(disk, victims, description), io);
      if (isAwaited) {
        all.add(done);
      }
    }
    List<String> failures = new ArrayList<>();
    for (CompletableFuture<Void> one : all) {
      try {
        Void _ = Await.uninterruptibly(one, "fencing " + description);
      } catch (IOException e) {
        failures.add(e.getMessage());
      }
    }
    if (!failures.isEmpty()) {
      throw new IOException(String.join("; ", failures));
    }
  }

  private static void fence(FenceableDevice disk, Map<Integer, Long> victims, String description) {
    try {
      switch (disk.fence(victims)) {
        case DONE -> LOG.log(Level.INFO, "{0}: {1} is fenced", disk.name(), description);
        case BEFORE_USE ->
            LOG.log(
                Level.INFO,
                "{0} is unreachable; {1} will be fenced on that disk before the disk is used again",
                disk.name(),
                description);
        case NOT_POSSIBLE -> {}
      }
    } catch (IOException e) {
      throw new CompletionException(e);
    }
  }

  private void awaitView() throws IOException {
    for (int read = 0; read < VIEW_REFRESH_READS; read++) {
      var _ =
          Await.uninterruptibly(
              membership.store().read(ClusterId.PATH), "querying the cluster membership");
    }
  }
}
