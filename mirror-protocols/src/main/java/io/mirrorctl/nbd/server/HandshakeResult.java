package io.mirrorctl.nbd.server;

import io.mirrorctl.nbd.DiskClientIdentity;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.SessionId;
import java.util.Optional;

/**
 * The parameters that a client and the server agreed on during the handshake.
 *
 * @param export the export that is served
 * @param validator the rules for validating requests
 * @param headers the header format of requests and replies
 * @param client the identity that the client has sent to a disk server, if any
 * @param session the session ID of the client's device, if the client has sent one
 */
record HandshakeResult(
    Export export,
    RequestValidator validator,
    HeaderFormat headers,
    DiskClientIdentity client,
    Optional<SessionId> session) {
  /** The wire format of requests and replies. */
  enum HeaderFormat {
    /** The format with simple replies, which have no type field. Length fields have 32 bits. */
    SIMPLE,
    /** The format with structured replies, in which read replies and errors are sent in chunks. */
    STRUCTURED,
    /**
     * The format with extended headers, in which every reply is sent in chunks. Length fields have
     * 64 bits, and requests indicate whether a payload follows.
     */
    EXTENDED;

    /** Returns whether replies can be sent in chunks. */
    boolean supportsChunks() {
      return this != SIMPLE;
    }

    /** Returns the size of a request header. */
    int requestBytes() {
      return this == EXTENDED
          ? NbdProtocolConstants.EXTENDED_REQUEST_BYTES
          : NbdProtocolConstants.REQUEST_BYTES;
    }
  }
}
