package io.mirrorctl.iscsi;

import java.nio.ByteBuffer;
import java.util.concurrent.CountDownLatch;

/**
 * What leaves for an initiator. What answers a request of it is that request, too: it is read,
 * carried out and sent as one object.
 */
sealed interface Message permits IscsiTask, TaskManagement, Message.Answer, Message.Notice {

  /** Something that has its answer when it is read. */
  sealed interface Answer extends Message {}

  /** The answer to a ping of the initiator: its data comes back. */
  record Echo(int tag, ByteBuffer data) implements Answer {}

  /**
   * The answer to keys and values.
   *
   * @param segmentToInitiator bytes of data that the initiator takes in one message from then on
   */
  record Text(int tag, long lun, TextRequests.TextAnswer answer, int segmentToInitiator)
      implements Answer {}

  /**
   * What cannot be carried out.
   *
   * @param header that of the refused message
   */
  record Rejection(int reason, ByteBuffer header) implements Answer {}

  /** The end of a session that the initiator wants. */
  record Logout(int tag, int response) implements Answer {
    static final int DONE = 0;
    static final int UNKNOWN_CONNECTION = 1;
    static final int NO_RECOVERY = 2;

    boolean endsSession() {
      return response == DONE;
    }
  }

  /** An answer that says that the session is about to end, or is given while it is. */
  record Last(Message message) implements Answer {}

  /** Something that the initiator has not asked for, but for that a command needs it. */
  sealed interface Notice extends Message {}

  /** Asks for data (R2T). */
  record Ready(IscsiTask task, int number, long offset, int length) implements Notice {}

  /**
   * Data of a command that has more to return.
   *
   * @param gone open once it has left, or never will
   */
  record Part(IscsiTask task, CountDownLatch gone) implements Notice {}

  /**
   * Says that data of a command was damaged on its way; the command has an answer of its own.
   *
   * @param header that of the message that brought it
   */
  record Damage(ByteBuffer header) implements Notice {}

  /** Asks whether the initiator still uses the connection. */
  record Ping(long lun) implements Notice {}

  /** Reports something that happens to the session. */
  record Event(int code) implements Notice {
    /** The session ends, with all its connections. */
    static final int SESSION_DROPPED = 3;
  }
}
