package io.mirrorctl.core.block;

/**
 * The ranges of a device that several nodes share. The nodes serialize their requests within each
 * range. The node that owns a range executes requests in that range immediately. A node that does
 * not own the range has to wait for a transfer of ownership, which takes longer than a small
 * request.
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
    /** This node does not own the ranges. */
    REFUSED,
    SERVED,
    /** This node serves the request, but the forwarding node should own the ranges from now on. */
    LAST
  }

  /** Returns whether this node owns none of the ranges and is not about to acquire any. */
  boolean areElsewhere(long offset, long length);

  /**
   * Decides whether to serve a request that another node has forwarded to this node. If this node
   * owns the ranges, the request is started right after this call.
   */
  Visit visit(long offset, long length, boolean writes);

  /**
   * Makes this node acquire the ranges with its next request. Call this method when the ranges'
   * owner replies with {@link Visit#LAST}, which asks this node to take over the ranges.
   */
  void takeNext(long offset, long length);

  /**
   * Records that another node has executed a write on behalf of this node, and that the write is
   * not yet durable. The device's next flush covers the forwarded write like a local write.
   *
   * @return false if the device has been out of use since {@link BlockDevice#ranges} returned this
   *     object. If the result is false, a flush cannot cover the write, so this node must repeat
   *     the write
   */
  default boolean adoptWrite() {
    return true;
  }
}
