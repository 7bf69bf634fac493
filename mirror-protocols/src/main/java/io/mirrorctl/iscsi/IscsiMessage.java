package io.mirrorctl.iscsi;

import java.nio.ByteBuffer;
import java.util.concurrent.CountDownLatch;

/**
 * A message that is sent to an initiator. A request and its response are represented by a single
 * object, which is read, executed and then sent.
 */
sealed interface IscsiMessage
    permits IscsiTask, TaskManagementRequest, IscsiMessage.Answer, IscsiMessage.Notice {

  /** A request whose response is known as soon as the request has been read. */
  sealed interface Answer extends IscsiMessage {}

  /** The response to a ping from the initiator, which echoes the ping's data. */
  record Echo(int tag, ByteBuffer data) implements Answer {}

  /**
   * The response to a text request.
   *
   * @param segmentToInitiator the maximum number of data bytes that the initiator accepts in one
   *     PDU after this response
   */
  record Text(int tag, long lun, TextRequestHandler.TextAnswer answer, int segmentToInitiator)
      implements Answer {}

  /**
   * The rejection of a request that cannot be executed.
   *
   * @param header the header of the rejected PDU
   */
  record Rejection(int reason, ByteBuffer header) implements Answer {}

  /** The response to a logout request. */
  record Logout(int tag, int response) implements Answer {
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
  record Last(IscsiMessage message) implements Answer {}

  /**
   * A message from the target that is not the final response to a request, such as a ping or a
   * request for write data.
   */
  sealed interface Notice extends IscsiMessage {}

  /** A request for write data (R2T). */
  record Ready(IscsiTask task, int number, long offset, int length) implements Notice {}

  /**
   * One piece of read data for a command that has more data to return.
   *
   * @param gone released when the data has been sent or discarded
   */
  record Part(IscsiTask task, CountDownLatch gone) implements Notice {}

  /**
   * A report that a command's data was corrupted in transit. The command gets a separate response.
   *
   * @param header the header of the PDU that carried the data
   */
  record Damage(ByteBuffer header) implements Notice {}

  /** A ping that checks whether the initiator is still using the connection. */
  record Ping(long lun) implements Notice {}

  /** An asynchronous message that reports a session event. */
  record Event(int code) implements Notice {
    /**
     * The event code that tells the initiator that the target is dropping the session and all its
     * connections.
     */
    static final int SESSION_DROPPED = 3;
  }
}
