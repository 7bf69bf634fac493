package io.mirrorctl.core.block;

/**
 * The ranges of a device that several nodes share. Requests from different nodes to the same range
 * are serialized. The node that owns a range executes requests in that range immediately. A node
 * that does not own the range has to wait for a transfer of ownership. Transferring ownership takes
 * longer than executing a small request.
 *
 * <p>The methods of this interface return only hints and grant no ownership, so a later request may
 * still have to wait.
 *
 * <p>Threading: thread-safe; no method blocks.
 */
public interface SharedRanges {

  /** The instance for a device that does not serialize its requests with other nodes. */
  SharedRanges NONE =
      new SharedRanges() {
        @Override
        public boolean areElsewhere(long offset, long length) {
          return false;
        }

        @Override
        public Visit visit(long offset, long length, boolean writes) {
          return Visit.REFUSED;
        }

        @Override
        public void takeNext(long offset, long length) {}
      };

  /** This node's decision about a request that another node has forwarded. */
  enum Visit {
    /** This node refuses the forwarded request, because it does not own the request's ranges. */
    REFUSED,
    SERVED,
    /**
     * This node serves the forwarded request, and asks the sender to take ownership of the affected
     * ranges.
     */
    LAST
  }

  /**
   * Returns true if this node owns no part of the given byte range and is not acquiring any part of
   * it.
   */
  boolean areElsewhere(long offset, long length);

  /**
   * Decides whether to serve a request that another node has forwarded to this node. If this node
   * owns the affected ranges, the caller starts the request immediately after this call.
   */
  Visit visit(long offset, long length, boolean writes);

  /**
   * Makes this node acquire ownership of the given ranges for its next request, instead of
   * forwarding that request to the current owner. Call this method when the current owner replies
   * with {@link Visit#LAST}, which asks this node to take over the ranges.
   */
  void takeNext(long offset, long length);

  /**
   * Records that another node has executed a write on behalf of this node, and that the write is
   * not yet durable. The device's next flush makes the write durable, just as if this node had
   * executed the write itself.
   *
   * @return false if the device has been out of use since {@link BlockDevice#ranges} returned this
   *     object. If the result is false, a flush cannot cover the write, so this node must repeat
   *     the write
   */
  default boolean adoptWrite() {
    return true;
  }
}
