package io.mirrorctl.core.block;

import java.io.IOException;
import java.util.Map;

/**
 * A device whose storage may be able to identify the node that sends each request, and to reject
 * all further requests of a dead node.
 */
public interface FencingDevice extends BlockDevice {

  /** The result of a fence. */
  enum Fence {
    /**
     * The storage accepts no further requests from the victim, and none of the victim's requests is
     * in flight.
     */
    DONE,
    /**
     * The storage could not be notified. It will be notified before it receives this device's next
     * request.
     */
    BEFORE_USE,
    /** The storage cannot fence, because it cannot identify the node that sends a request. */
    NOT_POSSIBLE
  }

  /**
   * Fences nodes of the cluster for which this device was opened. No request of a victim reaches
   * the storage after any request that is submitted to this device from now on. Blocks for at most
   * a few seconds. May be called repeatedly, and by several nodes.
   *
   * @param victims a map from node number to incarnation; that incarnation and all earlier ones are
   *     fenced, but later ones are not
   * @throws IOException if the fence is not yet in effect; the message gives the reason, and the
   *     call should be retried
   */
  Fence fence(Map<Integer, Long> victims) throws IOException;

  /**
   * Like {@link #fence}, but returns immediately. Requests submitted from now on wait until the
   * storage has been notified, unless it has been notified already.
   */
  void fenceFirst(Map<Integer, Long> victims);
}
