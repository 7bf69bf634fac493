package io.mirrorctl.nbd.server;

import io.mirrorctl.nbd.Nbd;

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
