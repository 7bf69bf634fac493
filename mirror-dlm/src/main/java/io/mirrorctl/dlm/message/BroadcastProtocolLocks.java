package io.mirrorctl.dlm.message;

import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.lock.LockRequest;
import io.mirrorctl.dlm.lock.RunOutcome;
import io.mirrorctl.dlm.lock.ValueBlock;
import io.mirrorctl.dlm.store.Bytes;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;

/**
 * The lock operations that a broadcast channel needs to send and receive messages. Futures complete
 * on the event loop.
 */
interface BroadcastProtocolLocks {
  /**
   * The name of the lock resource that serializes senders. Only the node that holds this lock in EX
   * mode is allowed to send.
   */
  String TOKEN = "token";

  /** The resource whose value block contains the message. */
  String MESSAGE = "message";

  /** The name prefix of the lock resources through which receivers acknowledge messages. */
  String ACK = "ack";

  /** A lock request for a named resource. */
  record ResourceRequest(String resource, LockRequest request) {
    static ResourceRequest of(String resource, LockMode mode) {
      return new ResourceRequest(resource, LockRequest.to(mode));
    }

    static ResourceRequest token(LockMode mode) {
      return of(TOKEN, mode);
    }

    static ResourceRequest message(LockMode mode) {
      return of(MESSAGE, mode);
    }

    ResourceRequest orBusy() {
      return new ResourceRequest(resource, request.orBusy());
    }

    ResourceRequest writing(Bytes value) {
      return new ResourceRequest(resource, request.writing(value));
    }

    ResourceRequest noting(Bytes note) {
      return new ResourceRequest(resource, request.noting(note));
    }
  }

  /** Returns this node's slot. */
  int slot();

  /** Returns the slots of all members of the lockspace. */
  Set<Integer> members();

  /** Executes the requests; see {@link io.mirrorctl.dlm.lock.Lockspace#run}. */
  CompletableFuture<RunOutcome> run(List<ResourceRequest> requests);

  /** Reads the value block of a resource; see {@link io.mirrorctl.dlm.lock.Lock#read}. */
  CompletableFuture<ValueBlock> read(String resource);

  /** Cancels the pending request for a resource; see {@link io.mirrorctl.dlm.lock.Lock#cancel}. */
  void cancel(String resource);

  /**
   * Returns the slots of the nodes that block this node's requests for the {@code message} lock or
   * an {@code ack} lock. The set is empty if no request is waiting.
   */
  CompletableFuture<Set<Integer>> blockingSlots();

  /** Releases all locks of the channel. */
  CompletableFuture<Void> release();
}
