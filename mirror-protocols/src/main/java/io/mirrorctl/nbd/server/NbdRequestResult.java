package io.mirrorctl.nbd.server;

import com.google.common.primitives.ImmutableLongArray;
import java.nio.ByteBuffer;
import java.util.List;

/** The result of an NBD request. */
sealed interface NbdRequestResult {
  Request request();

  /** A success without data. */
  record Done(Request request) implements NbdRequestResult {}

  /** A failure. The client cannot assume that any part of the request took effect. */
  record Failed(Request request, RequestError fault) implements NbdRequestResult {}

  /**
   * The data of a read.
   *
   * @param payload the data, from position 0 to the limit
   * @param runs the adjacent runs in which the data is sent; together they cover the whole length
   */
  record Data(Request request, ByteBuffer payload, List<Run> runs) implements NbdRequestResult {}

  /**
   * The allocation status of a range.
   *
   * @param descriptors pairs of length in bytes and status flags
   */
  record BlockStatus(Request request, ImmutableLongArray descriptors) implements NbdRequestResult {}

  /**
   * A contiguous part of a read.
   *
   * @param start the byte offset in the payload
   * @param length the length in bytes
   * @param zero whether all of the bytes are zero
   */
  record Run(int start, int length, boolean zero) {}
}
