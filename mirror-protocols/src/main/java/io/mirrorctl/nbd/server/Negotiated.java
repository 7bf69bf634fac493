package io.mirrorctl.nbd.server;

import io.mirrorctl.nbd.DiskClient;
import io.mirrorctl.nbd.Nbd;
import io.mirrorctl.nbd.SessionId;
import java.util.Optional;

/**
 * What client and server agreed on.
 *
 * @param export which one is served
 * @param rules for requests
 * @param headers of requests and replies
 * @param client the client's identity, as far as it has stated that to a disk server
 * @param session of the client's device, if it has said that too
 */
record Negotiated(
    Export export, Rules rules, Headers headers, DiskClient client, Optional<SessionId> session) {
  /** In which form requests and replies go over the wire. */
  enum Headers {
    /** Replies have no type, and lengths 32 bits. */
    SIMPLE,
    /** Replies to reads, and errors, come in chunks. */
    STRUCTURED,
    /** Every reply comes in chunks, lengths have 64 bits, and requests say whether data follow. */
    EXTENDED;

    /** Whether replies can come in chunks. */
    boolean haveChunks() {
      return this != SIMPLE;
    }

    /** Of a request. */
    int requestBytes() {
      return this == EXTENDED ? Nbd.EXTENDED_REQUEST_BYTES : Nbd.REQUEST_BYTES;
    }
  }
}
