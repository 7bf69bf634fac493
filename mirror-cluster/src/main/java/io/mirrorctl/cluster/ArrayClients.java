package io.mirrorctl.cluster;

/**
 * The clients that use a clustered array through this node. They determine which side of a network
 * partition keeps the array; see {@link PartitionRule}.
 *
 * <p>Threading: may be called from any thread except the event loop.
 */
public interface ArrayClients {
  /** The clients of a node that does not report any. */
  ArrayClients NONE =
      new ArrayClients() {
        @Override
        public int count() {
          return 0;
        }

        @Override
        public boolean canUse(int node) {
          return true;
        }
      };

  /** Returns the number of clients. */
  int count();

  /**
   * Returns false if a client is known to be unable to fail over to the node with this number. This
   * method may block for about a second.
   */
  boolean canUse(int node);
}
