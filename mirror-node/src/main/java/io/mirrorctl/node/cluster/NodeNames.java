package io.mirrorctl.node.cluster;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.dlm.store.Entry;
import io.mirrorctl.dlm.store.Store;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.Optional;

/**
 * What people call the nodes. A number may get another name while its node is away, so the names
 * are read again when a node comes. Threading: any thread.
 */
final class NodeNames {
  private static final System.Logger LOG = System.getLogger(NodeNames.class.getName());

  private volatile Optional<Store> store = Optional.empty();
  private volatile NodeNumbers known = NodeNumbers.NONE;

  /** Reads from this store from now on; there is none while the node is out of the cluster. */
  void use(Optional<Store> now) {
    store = now;
  }

  /** That of this incarnation, if there is one now. */
  Optional<Store> store() {
    return store;
  }

  void learn(NodeNumbers numbers) {
    known = numbers;
  }

  /** The name, or the number as one if it cannot be found out. May block. */
  String of(int node) {
    return known.names().containsKey(node) ? known.nameOf(node) : ofNewcomer(node);
  }

  /** The same for a node that has just come. Blocks. */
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
   * The name of a node that is in the cluster's view, as it is now: what is done to a node by its
   * name must not be done to another. Blocks.
   *
   * @throws IOException if it cannot be read
   */
  String ofMember(int node) throws IOException {
    Store from = store.orElseThrow(() -> new IOException("this node is not in the cluster"));
    known = read(from);
    return known.nameOf(node);
  }

  /** Reads all. Blocks. */
  static NodeNumbers read(Store from) throws IOException {
    return read(from, Await.PATIENCE);
  }

  /** The same, waiting for so long. */
  static NodeNumbers read(Store from, Duration limit) throws IOException {
    Optional<Entry> entry =
        Await.answer(from.read(NodeNumbers.PATH), limit, "the names of the nodes");
    try {
      return entry.map(Entry::data).map(NodeNumbers::decode).orElse(NodeNumbers.NONE);
    } catch (IllegalArgumentException e) {
      throw new IOException(e.getMessage(), e);
    }
  }

  /** The number that this name has, as far as it is known here. */
  Optional<Integer> numberOf(String name) {
    return known.numberOf(name);
  }
}
