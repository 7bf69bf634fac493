package io.mirrorctl.nbd.server;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.RetryOnAnyNodeException;
import io.mirrorctl.nbd.DiskClientIdentity;
import io.mirrorctl.nbd.NbdProtocolConstants;
import java.io.IOException;
import java.util.concurrent.RejectedExecutionException;

/**
 * The reason why a request fails.
 *
 * @param error an NBD error number
 * @param text a human-readable message, which is sent if the client accepts messages
 */
record RequestError(int error, String text) {

  static RequestError invalid(String text) {
    return new RequestError(NbdProtocolConstants.EINVAL, text);
  }

  static final RequestError SHUTDOWN =
      new RequestError(NbdProtocolConstants.ESHUTDOWN, "the export is being closed");

  /**
   * Returns the error to send when the server is out of memory. A client that has attached an array
   * gets ESHUTDOWN, because that client can wait or switch to another node.
   */
  static RequestError outOfMemory(DiskClientIdentity client) {
    return new RequestError(
        client instanceof DiskClientIdentity.Attached
            ? NbdProtocolConstants.ESHUTDOWN
            : NbdProtocolConstants.ENOMEM,
        "the server is out of memory");
  }

  /**
   * Returns the error for a request that the device rejected or failed. If the failure is
   * transient, a client that has attached the array receives ESHUTDOWN. That client then reconnects
   * and replays its unflushed writes, so the reply also suits a flush that reports lost writes.
   */
  static RequestError of(IOException e, Request request, DiskClientIdentity client) {
    String text = e.getMessage() == null ? e.toString() : e.getMessage();
    if (e instanceof RetryOnAnyNodeException
        || (client instanceof DiskClientIdentity.Attached && isTransient(e))) {
      return new RequestError(NbdProtocolConstants.ESHUTDOWN, text);
    }
    int error =
        switch (DeviceException.kindOf(e)) {
          case IoFailure.NO_SPACE -> NbdProtocolConstants.ENOSPC;
          case IoFailure.READ_ONLY -> NbdProtocolConstants.EPERM;
          case IoFailure.INVALID -> NbdProtocolConstants.EINVAL;
          case IoFailure.CLOSED -> NbdProtocolConstants.ESHUTDOWN;
          // The NBD protocol allows ENOTSUP only in the reply to a fast zero request.
          case IoFailure.NOT_SUPPORTED ->
              request.has(NbdProtocolConstants.CMD_FLAG_FAST_ZERO)
                  ? NbdProtocolConstants.ENOTSUP
                  : NbdProtocolConstants.EINVAL;
          case GONE, TIMEOUT, MEDIUM, VOLATILE_LOSS, BUSY, OTHER -> NbdProtocolConstants.EIO;
        };
    return new RequestError(error, text);
  }

  /**
   * Returns whether a failure was caused by an outage, rather than by a disk that has rejected the
   * request or by a bug. The kinds {@code VOLATILE_LOSS} and {@code OTHER} do not say why a request
   * has failed, so their causes decide.
   */
  private static boolean isTransient(Throwable failure) {
    Throwable cause = failure.getCause();
    if (failure instanceof DeviceException e) {
      return switch (e.failure()) {
        case GONE, TIMEOUT, CLOSED, BUSY -> true;
        case MEDIUM, NO_SPACE, READ_ONLY, INVALID, NOT_SUPPORTED -> false;
        case VOLATILE_LOSS -> cause == null || isTransient(cause);
        case OTHER -> cause != null && isTransient(cause);
      };
    }
    if (cause != null) {
      return isTransient(cause);
    }
    return switch (failure) {
      case RejectedExecutionException _, OutOfMemoryError _ -> true;
      case RuntimeException _, Error _ -> false;
      // Disks report a DeviceException, so the coordination with the other nodes has failed.
      default -> true;
    };
  }
}
