package io.mirrorctl.iscsi;

import java.nio.ByteBuffer;
import java.util.concurrent.CountDownLatch;

/**
 * A message that is sent to an initiator. A request and its response are represented by a single
 * object, which is read, executed and then sent.
 */
sealed interface IscsiMessage
    permits IscsiTask, TaskManagementRequest, IscsiMessage.DirectResponse, IscsiMessage.Notice {

  /** A request whose response is known as soon as the request has been read. */
  sealed interface DirectResponse extends IscsiMessage {}

  /** The response to a ping from the initiator, which echoes the ping's data. */
  record Echo(int tag, ByteBuffer data) implements DirectResponse {}

  /**
   * The response to a text request.
   *
   * @param segmentToInitiator the maximum number of data bytes that the initiator accepts in one
   *     PDU after this response
   */
  record Text(int tag, long lun, TextRequestHandler.TextResponse answer, int segmentToInitiator)
      implements DirectResponse {}

  /**
   * The rejection of a request that cannot be executed.
   *
   * @param header the header of the rejected PDU
   */
  record Rejection(int reason, ByteBuffer header) implements DirectResponse {}

  /** The response to a logout request. */
  record Logout(int tag, int response) implements DirectResponse {
    static final int DONE = 0;
    static final int UNKNOWN_CONNECTION = 1;
    static final int NO_RECOVERY = 2;

    boolean endsSession() {
      return response == DONE;
    }
  }

  /**
   * A response that is sent while the session is shutting down, or that announces the end of the
   * session.
   */
  record ShutdownResponse(IscsiMessage message) implements DirectResponse {}

  /**
   * A message from the target that is not the final response to a request, such as a ping or a
   * request for write data.
   */
  sealed interface Notice extends IscsiMessage {}

  /** A request for write data (R2T). */
  record ReadyToTransfer(IscsiTask task, int number, long offset, int length) implements Notice {}

  /**
   * One buffer of data from a read that is too large for a single buffer. A large read is
   * transferred in several pieces, and this message carries any piece except the last.
   *
   * @param released a latch that opens when the data has been sent or discarded
   */
  record DataInPiece(IscsiTask task, CountDownLatch released) implements Notice {}

  /**
   * A report that a command's data was corrupted in transit. The command gets a separate response.
   *
   * @param header the header of the PDU that carried the data
   */
  record DataDigestError(ByteBuffer header) implements Notice {}

  /** A ping that checks whether the initiator is still using the connection. */
  record Ping(long lun) implements Notice {}

  /** An asynchronous message that reports a session event. */
  record AsyncEvent(int code) implements Notice {
    /**
     * The event code that tells the initiator that the target is dropping the session and all its
     * connections.
     */
    static final int SESSION_DROPPED = 3;
  }
}
