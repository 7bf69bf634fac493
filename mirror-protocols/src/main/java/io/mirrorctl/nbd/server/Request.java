package io.mirrorctl.nbd.server;

import io.mirrorctl.nbd.NbdProtocolConstants;
import java.nio.ByteBuffer;
import org.jspecify.annotations.Nullable;

/**
 * An NBD request as received from a client.
 *
 * @param flags the 16-bit command flags
 * @param type the 16-bit command type
 * @param cookie the client's identifier for the request, which is echoed in the reply
 * @param offset the offset in bytes; it is unsigned on the wire, so a negative value is far out of
 *     range
 * @param length the length in bytes, also unsigned on the wire
 * @param payload the data of a write that will be executed, from position 0 to the limit; null for
 *     all other requests and for an empty write
 * @param reservedBytes the number of bytes of the connection's memory quota that the payload uses
 * @param fault the reason why the request is rejected, or null if it will be executed
 */
record Request(
    int flags,
    int type,
    long cookie,
    long offset,
    long length,
    @Nullable ByteBuffer payload,
    int reservedBytes,
    @Nullable RequestError fault) {

  /** Creates a request from its header, without a payload. */
  Request(int flags, int type, long cookie, long offset, long length) {
    this(flags, type, cookie, offset, length, null, 0, null);
  }

  /**
   * Returns a copy of this request with its payload and reserved memory attached. The copy is ready
   * to be executed.
   */
  Request withPayload(@Nullable ByteBuffer data, int bytes) {
    return new Request(flags, type, cookie, offset, length, data, bytes, null);
  }

  boolean has(int flag) {
    return (flags & flag) != 0;
  }

  /** Returns a copy that is marked as rejected and holds no memory. */
  Request withFault(RequestError error) {
    return new Request(flags, type, cookie, offset, length, null, 0, error);
  }

  /** Returns whether the request modifies the device's contents. */
  boolean modifies() {
    return fault == null
        && (type == NbdProtocolConstants.CMD_WRITE
            || type == NbdProtocolConstants.CMD_TRIM
            || type == NbdProtocolConstants.CMD_WRITE_ZEROES);
  }
}
