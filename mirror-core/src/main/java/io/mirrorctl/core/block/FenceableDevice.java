package io.mirrorctl.core.block;

import java.io.IOException;
import java.util.Map;

/**
 * A device that can ask its storage to fence a dead node, that is, to reject all further requests
 * from that node. Fencing works only if the storage can identify the sender of each request.
 */
public interface FenceableDevice extends BlockDevice {

  /** The result of a fence. */
  enum FenceResult {
    /**
     * The storage accepts no further requests from the fenced nodes, and none of their requests is
     * in flight.
     */
    DONE,
    /**
     * The fence request could not be delivered to the storage. The device will resend the fence
     * request before it sends any further I/O.
     */
    BEFORE_USE,
    /** The storage cannot fence, because it cannot identify the node that sends a request. */
    NOT_POSSIBLE
  }

  /** Returns whether {@link #fence} can have any other result than {@code NOT_POSSIBLE}. */
  default boolean supportsFencing() {
    return true;
  }

  /**
   * Fences nodes of the cluster for which this device was opened. The storage applies the fence
   * before it executes any request that is submitted after this call. Once the fence is in effect,
   * the storage accepts no more requests from the fenced nodes. This method blocks for at most a
   * few seconds. It is safe to call this method repeatedly and from several nodes.
   *
   * @param victims a map from node number to incarnation; that incarnation and all earlier ones are
   *     fenced, but later ones are not
   * @throws IOException if the fence is not yet in effect; the message gives the reason, and the
   *     call should be retried
   */
  FenceResult fence(Map<Integer, Long> victims) throws IOException;

  /**
   * Fences nodes like {@link #fence}, but returns immediately. Requests submitted after this call
   * wait until the storage has been notified of the fence.
   */
  void fenceBeforeNextRequest(Map<Integer, Long> victims);

  /**
   * Notifies the device that the incarnation for which it was opened is dead, and that every node
   * fences it before its next request. Requests that wait for a connection fail, and so do all
   * later requests. A request in flight fails early only if the storage completes or drops it
   * before it serves a node that has fenced this incarnation. This method does not block.
   */
  default void onIncarnationFenced() {}

  /**
   * Returns whether the storage executes a write of this node either before every request of a node
   * that has fenced it, or never. Such a write cannot overwrite newer data, however late its result
   * arrives. This method does not block.
   */
  default boolean excludesLateWrites() {
    return false;
  }
}
