package io.mirrorctl.core.block;

/**
 * The ranges of a device on which several nodes order their requests. The node that has a range
 * carries out requests there at once. Any other one has to wait until the range is handed over,
 * which costs more than a small request itself.
 *
 * <p>Nothing here grants anything: a request that comes later may have to wait all the same.
 *
 * <p>Threading: safe from any thread; nothing here waits.
 */
public interface SharedRanges {

  /** Those of a device whose requests are not ordered with those of other nodes. */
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

  /** What becomes of a request that another node sends to this one. */
  enum Visit {
    /** This node does not have the ranges. */
    REFUSED,
    SERVED,
    /** The same, and from now on the other node had better have the ranges itself. */
    LAST
  }

  /** Whether this node has none of the ranges, and is not about to get one. */
  boolean areElsewhere(long offset, long length);

  /**
   * Another node wants to have a request carried out here; it is begun next, if this node has the
   * ranges.
   */
  Visit visit(long offset, long length, boolean writes);

  /** The next request here takes the ranges, after {@link Visit#LAST} from another node. */
  void takeNext(long offset, long length);

  /**
   * Another node has carried out a write for this one that is not durable yet. The next flush of
   * the device answers for it as for a write of its own.
   *
   * @return false if it cannot, as the device has been out of use since {@link BlockDevice#ranges}
   *     returned this: the write has to be repeated here
   */
  default boolean adoptWrite() {
    return true;
  }
}
