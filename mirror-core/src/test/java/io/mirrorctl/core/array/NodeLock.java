package io.mirrorctl.core.array;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.Optional;

/**
 * A lock that one node of an {@link InProcessTestCluster} holds at a time. The lock is granted in
 * request order.
 */
public final class NodeLock {
  /** A position in the queue. The owner of the first ticket holds the lock. */
  public static final class Ticket {
    private final TestNode node;
    private final boolean urgent;

    private Ticket(TestNode node, boolean urgent) {
      this.node = node;
      this.urgent = urgent;
    }
  }

  private final Deque<Ticket> queue = new ArrayDeque<>();

  public Ticket acquire(TestNode node) throws DeviceException, InterruptedException {
    return acquire(node, false);
  }

  /**
   * Acquires the lock, and throws an exception if the node dies while waiting.
   *
   * @param urgent whether the current holder is notified of the request
   */
  synchronized Ticket acquire(TestNode node, boolean urgent)
      throws DeviceException, InterruptedException {
    Ticket mine = new Ticket(node, urgent);
    queue.add(mine);
    return await(mine, false).orElseThrow();
  }

  /**
   * Acquires the lock for a node that recovers from another node's death. Returns an empty result
   * while a dead node holds the lock.
   */
  synchronized Optional<Ticket> acquireFromLiving(TestNode node)
      throws DeviceException, InterruptedException {
    Ticket mine = new Ticket(node, false);
    queue.add(mine);
    return await(mine, true);
  }

  private Optional<Ticket> await(Ticket mine, boolean fromLiving)
      throws DeviceException, InterruptedException {
    TestNode node = mine.node;
    try {
      while (queue.peek() != mine && !node.isDead()) {
        if (fromLiving && deadOwner().isPresent()) {
          release(mine);
          return Optional.empty();
        }
        wait();
      }
    } catch (InterruptedException e) {
      release(mine);
      throw e;
    }
    if (node.isDead()) {
      release(mine);
      throw new DeviceException(IoFailure.CLOSED, node + " is dead");
    }
    return Optional.of(mine);
  }

  synchronized Optional<TestNode> deadOwner() {
    return Optional.ofNullable(queue.peek()).map(ticket -> ticket.node).filter(TestNode::isDead);
  }

  public synchronized void release(Ticket ticket) {
    queue.remove(ticket);
    notifyAll();
  }

  /** Releases the lock and the queue positions that a dead node held. */
  synchronized void forget(TestNode dead) {
    queue.removeIf(ticket -> ticket.node == dead);
    notifyAll();
  }

  /**
   * Wakes the waiting threads after a node has died, so that the dead node's threads notice the
   * death.
   */
  synchronized void wakeWaiters() {
    notifyAll();
  }

  synchronized boolean isWanted() {
    return queue.stream().skip(1).anyMatch(ticket -> ticket.urgent);
  }

  public synchronized int waiting() {
    return Math.max(0, queue.size() - 1);
  }
}
