package io.mirrorctl.cluster;

import com.google.common.collect.ImmutableSet;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.dlm.message.Begun;
import io.mirrorctl.dlm.message.BroadcastChannel;
import io.mirrorctl.dlm.message.ClusterMessage;
import io.mirrorctl.dlm.message.Delivery;
import io.mirrorctl.dlm.message.DiskFailureReport;
import io.mirrorctl.dlm.message.Pending;
import io.mirrorctl.dlm.message.Transaction;
import java.io.IOException;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Supplier;

/**
 * This node's access to the array's token, a cluster-wide lock. A node must hold the token to
 * change the array. No broadcast message arrives while this node holds the token. The token also
 * keeps other nodes from joining, leaving, changing the members or taking over a slot.
 *
 * <p>Threads of this node share the token if they need it concurrently. Otherwise, the thread that
 * holds the token could deadlock by waiting for a member change, which another thread can make only
 * with the token. Only one thread at a time is allowed to change the members; {@link
 * Handle#memberChangeLock} enforces this rule.
 *
 * <p>Threading: may be called from any thread except the event loop; all methods may block.
 */
final class ArrayTokenLock {

  /**
   * Reports which other nodes use the array. This node queries the source when it acquires the
   * array's token. The result stays valid until the token is released.
   */
  interface ActivePeerSource {
    /** Returns the slots of the other nodes that have the array in use. */
    Set<Integer> readActiveSlots() throws IOException;
  }

  private final BroadcastChannel channel;
  private final ActivePeerSource peerSource;
  private final ReentrantLock lock = new ReentrantLock();
  private final Condition changed = lock.newCondition();
  private final ReentrantLock memberChangeLock = new ReentrantLock();
  private Transaction openTransaction;
  private int users;
  private boolean busy;

  /**
   * The slots of the other nodes that are using the array. The field is null unless this node holds
   * the array's token lock.
   */
  private volatile Set<Integer> activePeerSlots;

  ArrayTokenLock(BroadcastChannel channel, ActivePeerSource peerSource) {
    this.channel = channel;
    this.peerSource = peerSource;
  }

  /** Joins the broadcast channel as a receiver, and acquires the array's token. */
  Handle join() throws IOException {
    return acquire(channel::join);
  }

  /**
   * Waits for the array's token. If another thread of this node already holds the token, the
   * calling thread shares it.
   */
  Handle acquire() throws IOException {
    return acquire(channel::begin);
  }

  /**
   * Acquires the array's token, like {@link #acquire}. Until the returned handle is closed, no
   * other thread of this node can change the array's members.
   */
  Handle acquireForMemberChange() throws IOException {
    Handle held = acquire();
    memberChangeLock.lock();
    held.holdsMemberChangeLock = true;
    return held;
  }

  /**
   * Returns the slots of the other nodes that are using the array. Returns null if this node does
   * not hold the array's {@code token} lock.
   */
  Set<Integer> activePeerSlots() {
    return activePeerSlots;
  }

  private Handle acquire(Supplier<Pending<Begun>> begin) throws IOException {
    lock.lock();
    try {
      while (busy) {
        changed.awaitUninterruptibly();
      }
      if (openTransaction != null) {
        users++;
        return new Handle(openTransaction);
      }
      busy = true;
    } finally {
      lock.unlock();
    }
    Transaction begun = null;
    try {
      begun = begin(begin);
      activePeerSlots = ImmutableSet.copyOf(peerSource.readActiveSlots());
    } finally {
      lock.lock();
      try {
        if (activePeerSlots != null) {
          openTransaction = begun;
          users = 1;
        } else if (begun != null) {
          var _ = begun.end();
        }
        busy = false;
        changed.signalAll();
      } finally {
        lock.unlock();
      }
    }
    return new Handle(begun);
  }

  private static Transaction begin(Supplier<Pending<Begun>> begin) throws IOException {
    return switch (Await.uninterruptibly(begin.get().outcome(), "waiting for the token")) {
      case Begun.Open(var transaction) -> transaction;
      case Begun.Not(var reason) ->
          throw new IOException("cannot send a request to the other nodes: " + reason);
    };
  }

  /** A handle through which a thread holds the array's token until it closes the handle. */
  final class Handle implements AutoCloseable {
    private final Transaction transaction;
    private boolean finishing;
    private boolean holdsMemberChangeLock;

    private Handle(Transaction transaction) {
      this.transaction = transaction;
    }

    /** Returns the lock that a thread holds while it changes members. */
    ReentrantLock memberChangeLock() {
      return memberChangeLock;
    }

    /** Returns the slots of the other nodes that have the array in use. */
    Set<Integer> peerSlots() {
      return activePeerSlots;
    }

    /**
     * Returns whether a node died in the middle of a change to the array, and no node has resolved
     * that change since.
     */
    boolean hasInterruptedChange() {
      return transaction.interrupted();
    }

    void markResolved() {
      transaction.settled();
    }

    /**
     * Sends the message to all nodes, and returns when all have applied it.
     *
     * @return the member failures that the other nodes reported in response to a {@link
     *     ClusterMessage.Hold}
     */
    DiskFailureReport send(ClusterMessage message) throws IOException {
      return awaitAnswers(message, transaction.send(message));
    }

    /**
     * Sends a proposal to all nodes. Only one message can be in flight, so this method first waits
     * for any other thread that is sending a proposal or changing the members.
     *
     * @return the refusal, if a node refused
     */
    Optional<Delivery.Refused> propose(ClusterMessage.Proposal message) throws IOException {
      memberChangeLock.lock();
      try {
        CompletableFuture<Delivery> sent = transaction.send(message);
        if (Await.uninterruptibly(sent, "asking the other nodes")
            instanceof Delivery.Refused refused) {
          return Optional.of(refused);
        }
        var _ = awaitAnswers(message, sent);
        return Optional.empty();
      } finally {
        memberChangeLock.unlock();
      }
    }

    /**
     * Sends a final message to all nodes. After this call, the caller must close this handle
     * without sending another message.
     */
    void finish(ClusterMessage message) throws IOException {
      lock.lock();
      try {
        finishing = users == 1;
        busy |= finishing;
      } finally {
        lock.unlock();
      }
      var _ =
          awaitAnswers(
              message, finishing ? transaction.finish(message) : transaction.send(message));
    }

    @Override
    public void close() throws IOException {
      if (holdsMemberChangeLock) {
        memberChangeLock.unlock();
      }
      lock.lock();
      try {
        users--;
        if (users > 0) {
          return;
        }
        busy = true;
        activePeerSlots = null;
      } finally {
        lock.unlock();
      }
      try {
        Await.uninterruptibly(transaction.end(), "releasing the token");
      } finally {
        lock.lock();
        try {
          openTransaction = null;
          busy = false;
          changed.signalAll();
        } finally {
          lock.unlock();
        }
      }
    }
  }

  /**
   * Waits for the answers of all other nodes to a message.
   *
   * @throws IOException if a node refused the message or did not answer
   */
  static DiskFailureReport awaitAnswers(ClusterMessage message, CompletableFuture<Delivery> sent)
      throws IOException {
    String name = message.getClass().getSimpleName();
    return switch (Await.uninterruptibly(sent, "notifying the other nodes")) {
      case Delivery.Delivered(var losses) -> losses;
      case Delivery.Refused(int slot, var reason) ->
          throw new IOException(
              "the node in bitmap slot %d refused the %s request: %s"
                  .formatted(slot, name, reason));
      case Delivery.NotSent(var reason) ->
          throw new IOException(
              "the %s request was not sent to the other nodes: %s".formatted(name, reason));
      case Delivery.Lost(var reason) ->
          throw new IOException(
              "not all nodes have responded to the %s request: %s".formatted(name, reason));
    };
  }
}
