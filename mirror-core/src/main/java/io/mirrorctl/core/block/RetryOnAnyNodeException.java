package io.mirrorctl.core.block;

import java.io.IOException;

/**
 * An exception indicating that this node cannot execute a request now, although no disk is known to
 * be faulty. The request can be retried on another node or on this node.
 */
public final class RetryOnAnyNodeException extends DeviceException {
  private static final long serialVersionUID = 1L;

  /**
   * Creates an exception.
   *
   * @param failure BUSY if this node is expected to be able to execute the request soon, and GONE
   *     otherwise
   */
  public RetryOnAnyNodeException(IoFailure failure, IOException cause) {
    super(failure, cause.getMessage(), cause);
  }
}
