package io.mirrorctl.ha.link;

import io.mirrorctl.dlm.simulation.Simulation;
import io.mirrorctl.net.BlockingByteStream;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.channels.ClosedChannelException;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.Queue;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;

/** A connection between two simulated nodes. Data arrives in order, but is sometimes delayed. */
final class SimulatedWire {
  private static final Duration LATENCY = Duration.ofMillis(1);

  private final Simulation simulation;
  final End first = new End();
  final End second = new End();

  /** The time until which nothing is delivered. */
  private Duration heldUntil = Duration.ZERO;

  SimulatedWire(Simulation simulation) {
    this.simulation = simulation;
    first.other = second;
    second.other = first;
  }

  /**
   * Delays all data that is in flight or sent in the meantime by the given time, without notifying
   * either side.
   */
  void hold(Duration time) {
    heldUntil = simulation.time().plus(time);
  }

  /** One end of the connection. */
  final class End extends BlockingByteStream {
    private final ReentrantLock lock = new ReentrantLock();
    private final Condition changed = lock.newCondition();
    private final Queue<ByteBuffer> arrived = new ArrayDeque<>();
    private final Queue<ByteBuffer> inFlight = new ArrayDeque<>();
    private End other;
    private boolean closed;
    private boolean ended;

    @Override
    public int read(ByteBuffer into) throws IOException {
      lock.lock();
      try {
        while (arrived.isEmpty() && !ended && !closed) {
          changed.awaitUninterruptibly();
        }
        if (closed) {
          throw new ClosedChannelException();
        }
        if (arrived.isEmpty()) {
          return -1;
        }
        ByteBuffer from = arrived.element();
        int count = Math.min(from.remaining(), into.remaining());
        into.put(into.position(), from, from.position(), count);
        into.position(into.position() + count);
        from.position(from.position() + count);
        if (!from.hasRemaining()) {
          arrived.remove();
        }
        return count;
      } finally {
        lock.unlock();
      }
    }

    @Override
    public void write(ByteBuffer from) throws IOException {
      if (closed) {
        throw new ClosedChannelException();
      }
      ByteBuffer copy = ByteBuffer.allocate(from.remaining()).put(from).flip();
      other.inFlight.add(copy);
      simulation.after(LATENCY, other::arrive);
    }

    @Override
    public boolean writeNow(ByteBuffer[] from, int count) throws IOException {
      for (int i = 0; i < count; i++) {
        write(from[i]);
      }
      return true;
    }

    /** Delivers the oldest pending data, so that data arrives in the order in which it was sent. */
    private void arrive() {
      Duration late = heldUntil.minus(simulation.time());
      if (late.isPositive()) {
        simulation.after(late, this::arrive);
        return;
      }
      lock.lock();
      try {
        arrived.add(inFlight.remove());
        changed.signalAll();
      } finally {
        lock.unlock();
      }
    }

    /** The other end sees the close after all data that was sent. */
    @Override
    public void abort() {
      lock.lock();
      try {
        closed = true;
        changed.signalAll();
      } finally {
        lock.unlock();
      }
      simulation.after(LATENCY, other::end);
    }

    private void end() {
      Duration late = heldUntil.minus(simulation.time());
      if (late.isPositive()) {
        simulation.after(late, this::end);
        return;
      }
      lock.lock();
      try {
        ended = true;
        changed.signalAll();
      } finally {
        lock.unlock();
      }
    }

    @Override
    public void close() {
      abort();
    }
  }
}
