package io.mirrorctl.nbd.server;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.ElsewhereException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.nbd.DiskClient;
import io.mirrorctl.nbd.Nbd;
import java.io.IOException;

/**
 * Why a request fails.
 *
 * @param error an error number of the protocol
 * @param text for people, sent where the client takes texts
 */
record RequestError(int error, String text) {

  static RequestError invalid(String text) {
    return new RequestError(Nbd.EINVAL, text);
  }

  static final RequestError SHUTDOWN =
      new RequestError(Nbd.ESHUTDOWN, "the export is being closed");

  /** A client that has an array attached can wait, or continue through another node. */
  static RequestError outOfMemory(DiskClient client) {
    return new RequestError(
        client instanceof DiskClient.Attached ? Nbd.ESHUTDOWN : Nbd.ENOMEM,
        "the server is out of memory");
  }

  /**
   * The answer to a request that the device refused or failed. Where waiting may help, a client
   * that has an array attached is asked to retry the request through another connection.
   */
  static RequestError of(IOException e, Request request, DiskClient client) {
    String text = e.getMessage() == null ? e.toString() : e.getMessage();
    if (e instanceof ElsewhereException) {
      return new RequestError(Nbd.ESHUTDOWN, text);
    }
    int error =
        switch (DeviceException.kindOf(e)) {
          case IoFailure.NO_SPACE -> Nbd.ENOSPC;
          case IoFailure.READ_ONLY -> Nbd.EPERM;
          case IoFailure.INVALID -> Nbd.EINVAL;
          case IoFailure.CLOSED -> Nbd.ESHUTDOWN;
          // the protocol keeps ENOTSUP for this one case
          case IoFailure.NOT_SUPPORTED ->
              request.has(Nbd.CMD_FLAG_FAST_ZERO) ? Nbd.ENOTSUP : Nbd.EINVAL;
          case GONE, TIMEOUT ->
              client instanceof DiskClient.Attached ? Nbd.ESHUTDOWN : Nbd.EIO; // it waits
          case MEDIUM, VOLATILE_LOSS, BUSY, OTHER -> Nbd.EIO;
        };
    return new RequestError(error, text);
  }
}
