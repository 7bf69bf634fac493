package io.mirrorctl.dlm.message;

import io.mirrorctl.dlm.lock.RunOutcome;
import io.mirrorctl.dlm.lock.ValueBlock;
import io.mirrorctl.dlm.message.BroadcastProtocolLocks.ResourceRequest;
import io.mirrorctl.dlm.store.Bytes;
import java.util.List;
import java.util.Map;
import java.util.function.Consumer;

/**
 * The locking protocol that carries a message from the sender to the receivers, and carries their
 * answers back. The sender is the node that holds the {@code token} lock. An implementation defines
 * which locks are requested in which modes. See the diagram in docs/protocols/messages.md.
 */
interface BroadcastLockProtocol {
  /**
   * Returns the lock resource through which this node is notified of messages. An idle node holds
   * this lock in concurrent read (CR) mode.
   */
  String ackResource();

  /**
   * Returns the lock requests that publish a message. The list begins with the requests that allow
   * receivers to read the message.
   */
  List<ResourceRequest> publishRequests(Bytes value, boolean exclusive);

  /**
   * Waits until every receiver has answered.
   *
   * @param outcome the outcome of a batch that ends with the requests from {@link #publishRequests}
   * @param sequence the sequence number of the message
   * @param callback receives the answers by slot; {@link Answer.Lost#UNKNOWN} can stand in for an
   *     answer that never arrived
   */
  void collectAnswers(RunOutcome outcome, int sequence, Consumer<Map<Integer, Answer>> callback);

  /** Returns the requests that release the sender's locks once the receivers have answered. */
  List<ResourceRequest> releaseRequests();

  /** Reads the message after this node has been notified of it. */
  void read(Consumer<ValueBlock> callback);

  /** Returns the lock requests that a receiver makes after it has processed the message. */
  List<ResourceRequest> answerRequests(Bytes note);

  /** Returns the lock requests that a receiver issues when it finds no message to process. */
  List<ResourceRequest> skipRequests();

  /**
   * Returns the name of the lock on which a receiver waits after it has answered a message. The
   * wait ends when the sender has finished with the message.
   */
  String waitResource();
}
