package io.mirrorctl.dlm.lock;

import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.concurrent.CompletableFuture;

/**
 * A reader that determines which nodes occupy slots in the lockspaces of a store. The caller does
 * not have to be a member of those lockspaces.
 */
public final class SlotOccupancyReader {
  private SlotOccupancyReader() {}

  /**
   * Reads the lockspaces in which each node has a slot. The result maps node numbers to lockspace
   * names. A slot that is waiting for a takeover still counts as belonging to its former node. On
   * an error, the future fails with a {@link StoreException}.
   */
  public static CompletableFuture<Map<Integer, Set<String>>> read(Store store) {
    return store
        .children(LockspaceZnodePaths.ROOT)
        .thenCompose(names -> {
          var lockspacesByNode = new TreeMap<Integer, Set<String>>();
          List<CompletableFuture<?>> reads = new ArrayList<>();
          for (String name : names) {
            reads.add(slots(store, name).thenAccept(slots -> add(lockspacesByNode, name, slots)));
          }
          return CompletableFuture.allOf(reads.toArray(CompletableFuture[]::new))
              .thenApply(_ -> lockspacesByNode);
        });
  }

  private static void add(
      Map<Integer, Set<String>> lockspacesByNode, String name, List<SlotState> slots) {
    for (SlotState slot : slots) {
      switch (slot) {
        case SlotState.Free _ -> {}
        case SlotState.Member(int node, long _) -> add(lockspacesByNode, name, node);
        case SlotState.NeedsTakeover(int node, long _, long _) -> add(lockspacesByNode, name, node);
      }
    }
  }

  private static void add(Map<Integer, Set<String>> lockspacesByNode, String name, int node) {
    synchronized (lockspacesByNode) {
      lockspacesByNode.computeIfAbsent(node, _ -> new TreeSet<>()).add(name);
    }
  }

  /**
   * Reads the slots of one lockspace. The list is empty if the lockspace was never created. The
   * result is at least as recent as anything that this session has seen. On an error, the future
   * fails with a {@link StoreException}.
   */
  public static CompletableFuture<List<SlotState>> slots(Store store, String name) {
    return CachedStoreEntry.readOnce(
            store, new LockspaceZnodePaths(name).view(), LockspaceViewCodec::decode)
        .thenApply(view -> view.map(LockspaceMembershipRecord::slots).orElse(List.of()));
  }
}
