package io.mirrorctl.ha.link;

import io.mirrorctl.core.env.DualClockTimestamp;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.simulation.SimulatedNode;
import io.mirrorctl.dlm.simulation.Simulation;
import io.mirrorctl.ha.ScsiCommandForwarder;
import io.mirrorctl.net.ConnectionInputBuffer;
import io.mirrorctl.net.Endpoint;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.time.Duration;

/** One interlink connection between two simulated heads, which can stall or break. */
public final class SimulatedLink {
  private static final Endpoint.Tcp NOWHERE = new Endpoint.Tcp("", 0);

  private final SimulatedWire wire;
  private final Side first;
  private final Side second;

  /**
   * The head at one end of the connection.
   *
   * @param group the tag of its portal group, which equals the node number
   * @param proxy receives the incoming messages
   */
  public record End(
      SimulatedNode node, Env env, int group, long incarnation, ScsiCommandForwarder proxy) {}

  public SimulatedLink(Simulation simulation, End first, End second) {
    this.wire = new SimulatedWire(simulation);
    this.first = new Side(first, wire.first, second);
    this.second = new Side(second, wire.second, first);
  }

  /** Stalls all delivery for the given time, without notifying either head. */
  public void stall(Duration time) {
    wire.hold(time);
  }

  /** Breaks the connection, and notifies both heads. */
  public void disconnect() {
    wire.first.abort();
  }

  /** Returns whether each head that is still alive knows that the connection has ended. */
  public boolean hasEnded() {
    return first.hasEnded() && second.hasEnded();
  }

  private static final class Side {
    private final End head;
    private boolean ended;

    Side(End head, SimulatedWire.End wire, End other) {
      this.head = head;
      head.env.io().execute(() -> serve(wire, other));
    }

    private void serve(SimulatedWire.End wire, End other) {
      Env env = head.env;
      try {
        // This makes the heads ping at different times.
        env.sleep(Duration.ofMillis(env.random().nextInt(500)));
      } catch (InterruptedException e) {
        throw new AssertionError(e);
      }
      var memory =
          ByteBuffer.allocate(2 * InterlinkFrameHeader.MAX_BYTES).order(ByteOrder.LITTLE_ENDIAN);
      var peer = new InterlinkPeer(other.group, other.node.name(), other.incarnation, NOWHERE);
      var now = DualClockTimestamp.now(env.ticker(), env.wallClock());
      var session =
          new InterlinkSession(
              env, wire, new ConnectionInputBuffer(wire, memory), peer, head.proxy, now, true);
      var checks =
          env.repeat("look", Duration.ofMillis(100), () -> session.check(env.ticker().read()));
      session.run();
      checks.cancel(false);
      ended = true;
    }

    boolean hasEnded() {
      return ended || head.node.isKilled();
    }
  }
}
