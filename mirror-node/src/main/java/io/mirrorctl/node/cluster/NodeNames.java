package io.mirrorctl.node.cluster;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.dlm.store.Entry;
import io.mirrorctl.dlm.store.Store;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.Optional;

/**
 * A cache of the node names. A number may be reassigned while its node is absent, so the names are
 * read again when a node joins.
 *
 * <p>Threading: thread-safe.
 */
final class NodeNames {
  private static final System.Logger LOG = System.getLogger(NodeNames.class.getName());

  private volatile Optional<Store> store = Optional.empty();
  private volatile NodeNumbers known = NodeNumbers.NONE;

  /**
   * Sets the store from which names are read. The store is empty while the node is out of the cluster.
   */
  void use(Optional<Store> now) {
    store = now;
  }

  /** Returns the store of the current incarnation, if there is one. */
  Optional<Store> store() {
    return store;
  }

  void learn(NodeNumbers numbers) {
    known = numbers;
  }

  /**
   * Returns the name of a node, or its number if the name cannot be determined. This method may
   * block.
   */
  String of(int node) {
    return known.names().containsKey(node) ? known.nameOf(node) : ofNewcomer(node);
  }

  /**
   * Returns the name of a node that has just joined, after reading the names again. This method
   * blocks.
   */
  String ofNewcomer(int node) {
    if (store.isPresent()) {
      try {
        return ofMember(node);
      } catch (IOException e) {
        LOG.log(Level.WARNING, "the name of node {0} is not known: {1}", node, e.getMessage());
      }
    }
    return known.nameOf(node);
  }

  /**
   * Reads the current name of a node in the cluster's view, so that an action addressed by name
   * cannot hit another node. This method blocks.
   *
   * @throws IOException if the name cannot be read
   */
  String ofMember(int node) throws IOException {
    Store from = store.orElseThrow(() -> new IOException("this node is not in the cluster"));
    known = read(from);
    return known.nameOf(node);
  }

  /** Reads all names. This method blocks. */
  static NodeNumbers read(Store from) throws IOException {
    return read(from, Await.DEFAULT_TIMEOUT);
  }

  /** Reads all names, with the given timeout. */
  static NodeNumbers read(Store from, Duration limit) throws IOException {
    Optional<Entry> entry =
        Await.answer(from.read(NodeNumbers.PATH), limit, "the names of the nodes");
    try {
      return entry.map(Entry::data).map(NodeNumbers::decode).orElse(NodeNumbers.NONE);
    } catch (IllegalArgumentException e) {
      throw new IOException(e.getMessage(), e);
    }
  }

  /** Returns the number of the node with the given name, as far as this node knows. */
  Optional<Integer> numberOf(String name) {
    return known.numberOf(name);
  }
}
