package io.mirrorctl.node.cluster;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreEntry;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.Optional;

/**
 * A cache of the node names. A node's number can be reassigned to another name while the node is
 * offline, so the names are read again when a node joins.
 *
 * <p>Threading: thread-safe.
 */
final class NodeNameCache {
  private static final System.Logger LOG = System.getLogger(NodeNameCache.class.getName());

  private volatile Optional<Store> store = Optional.empty();
  private volatile NodeNumberMap known = NodeNumberMap.NONE;

  /**
   * Sets the store from which names are read. The caller passes an empty value when the node is out
   * of the cluster.
   */
  void setStore(Optional<Store> newStore) {
    store = newStore;
  }

  /** Returns the store of the current incarnation, if there is one. */
  Optional<Store> store() {
    return store;
  }

  void update(NodeNumberMap numbers) {
    known = numbers;
  }

  /**
   * Returns the name of a node, or its number if the name cannot be determined. This method may
   * block.
   */
  String nameOf(int node) {
    return known.names().containsKey(node) ? known.nameOf(node) : refreshedNameOf(node);
  }

  /**
   * Returns the name of a node that has just joined, after reading the names again. This method
   * blocks.
   */
  String refreshedNameOf(int node) {
    if (store.isPresent()) {
      try {
        return readNameOf(node);
      } catch (IOException e) {
        LOG.log(
            Level.WARNING, "cannot look up the name of node number {0}: {1}", node, e.getMessage());
      }
    }
    return known.nameOf(node);
  }

  /**
   * Reads the current name of a cluster member from the store. The cache is bypassed, because an
   * outdated name could direct an action at the wrong node. This method blocks.
   *
   * @throws IOException if the name cannot be read
   */
  String readNameOf(int node) throws IOException {
    Store from = store.orElseThrow(() -> new IOException("this node is not in the cluster"));
    known = read(from);
    return known.nameOf(node);
  }

  /** Reads all names. This method blocks. */
  static NodeNumberMap read(Store from) throws IOException {
    return read(from, Await.DEFAULT_TIMEOUT);
  }

  /** Reads all names, with the given timeout. */
  static NodeNumberMap read(Store from, Duration timeout) throws IOException {
    Optional<StoreEntry> entry =
        Await.response(from.read(NodeNumberMap.PATH), timeout, "the names of the nodes");
    try {
      return entry.map(StoreEntry::data).map(NodeNumberMap::decode).orElse(NodeNumberMap.NONE);
    } catch (IllegalArgumentException e) {
      throw new IOException(e.getMessage(), e);
    }
  }

  /** Returns the cached number of the node with the given name. */
  Optional<Integer> numberOf(String name) {
    return known.numberOf(name);
  }
}
