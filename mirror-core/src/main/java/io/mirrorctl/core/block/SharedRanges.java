package io.mirrorctl.core.block;

/**
 * The ranges of a device in which several nodes serialize their requests. The node that owns a
 * range executes requests in that range immediately. Any other node has to wait for a transfer of
 * ownership, which takes longer than a small request.
 *
 * <p>The methods of this interface return only hints and grant no ownership, so a later request may
 * still have to wait.
 *
 * <p>Threading: thread-safe; no method blocks.
 */
public interface SharedRanges {

  /** The ranges of a device whose requests are not serialized with those of other nodes. */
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

  /** The decision on a request that another node forwards to this node. */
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
   * owns the ranges, the request is started next.
   */
  Visit visit(long offset, long length, boolean writes);

  /**
   * Makes the next request on this node acquire the ranges, after another node has replied with
   * {@link Visit#LAST}.
   */
  void takeNext(long offset, long length);

  /**
   * Records that another node has executed a write on behalf of this node, and that the write is
   * not yet durable. The device's next flush covers that write as if it were the device's own.
   *
   * @return false if the device has been out of use since {@link BlockDevice#ranges} returned this
   *     object. A flush then cannot cover the write, which must be repeated on this node
   */
  default boolean adoptWrite() {
    return true;
  }
}
