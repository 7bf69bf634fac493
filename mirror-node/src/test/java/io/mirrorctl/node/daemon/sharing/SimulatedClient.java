package io.mirrorctl.node.daemon.sharing;

import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.simulation.SimulatedNode;
import io.mirrorctl.nbd.DiskClientIdentity;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.ExclusiveClientAttachLock.Client;
import io.mirrorctl.nbd.SharedAccess;
import io.mirrorctl.nbd.server.SimulatedSession;
import java.time.Duration;
import java.util.Optional;

/**
 * A shared or exclusive attachment. It makes one write at a time, and resends an unanswered one
 * until it is refused permanently. It has no I/O timeout of its own, like a virtual machine whose
 * clock was stopped, so that everything depends on the nodes.
 */
final class SimulatedClient {
  private static final Duration PAUSE = Duration.ofMillis(500);
  private static final Duration TIMEOUT = Duration.ofSeconds(7);

  final Client identity;
  final Optional<SharedAccess> access;
  final SimulatedNode process;

  /** The number of the last write that was acknowledged. */
  long acknowledged;

  /** The number of the last write that has reached the disks. */
  long landed;

  /** The time at which the last acknowledged write was sent. */
  Duration lastContact = Duration.ZERO;

  boolean hasDetached;
  boolean wasAdmitted;
  boolean isRefused;

  /** Why no write of this client may reach the disks any more. */
  Optional<String> supersededBy = Optional.empty();

  /** The index of the node for the next connection. */
  int nextNode;

  /** Whether the client tries another node after a failure. */
  boolean roams = true;

  private final SharingSimulation world;
  private final Loop loop;
  private long connections;
  private boolean ended;
  private SimulatedSession session;
  private Loop.Timer timer = () -> {};

  SimulatedClient(
      SharingSimulation world, Client identity, Optional<SharedAccess> access, int firstNode) {
    this.world = world;
    this.identity = identity;
    this.access = access;
    this.process = world.simulation.node(identity.name() + "@" + world.clients.size());
    this.loop = process.loop();
    this.nextNode = firstNode;
    loop.execute(this::connect);
    loop.execute(this::ping);
  }

  boolean isOver() {
    return ended || process.isKilled();
  }

  private void connect() {
    long number = ++connections;
    var opened =
        new SimulatedSession(
            world.node(nextNode),
            new DiskClientIdentity.Attached(identity.id(), wasAdmitted, identity.name(), access),
            number,
            () -> session != null && number == connections && !process.isKilled(),
            () -> {});
    if (roams) {
      nextNode = (nextNode + 1) % SharingSimulation.NODES;
    }
    session = opened;
    timer = loop.after(opened.node().process().isRunning() ? TIMEOUT : PAUSE, this::reconnect);
    request(
        opened,
        () -> {
          Optional<String> refusal = opened.open(world.volume, world.array);
          if (refusal.isEmpty()) {
            world.onAdmitted(opened, this);
          }
          respond(opened, () -> onAnswer(refusal));
        });
  }

  private void request(SimulatedSession on, Runnable task) {
    on.node().env().io().execute(task);
  }

  private void respond(SimulatedSession on, Runnable task) {
    loop.execute(() -> {
      if (on.equals(session)) {
        timer.cancel();
        task.run();
      }
    });
  }

  private void onAnswer(Optional<String> refusal) {
    if (refusal.isEmpty()) {
      wasAdmitted = true;
      write(true);
    } else if (refusal.get().contains(ExclusiveClientAttachLock.PERMANENT_REFUSAL)) {
      isRefused = true;
      end(false);
    } else {
      reconnect();
    }
  }

  private void write(boolean isFirst) {
    SimulatedSession on = session;
    long number = acknowledged + 1;
    Duration sent = world.simulation.time();
    Runnable next =
        () -> {
          acknowledged = number;
          lastContact = sent;
          timer = loop.after(PAUSE, () -> write(false));
        };
    timer = loop.after(TIMEOUT, this::reconnect);
    request(
        on,
        () -> {
          if (world.write(on, this, number, isFirst)) {
            respond(on, next);
          }
        });
  }

  private void ping() {
    SimulatedSession on = session;
    if (access.isPresent() && !ended) {
      if (on != null) {
        request(on, on::ping);
      }
      var _ = loop.after(access.get().pingInterval(), this::ping);
    }
  }

  private void reconnect() {
    disconnectFor(PAUSE);
  }

  /** Closes the connection, and opens the next one after the given time. */
  void disconnectFor(Duration time) {
    disconnect(false);
    if (!ended) {
      timer = loop.after(time, this::connect);
    }
  }

  private void disconnect(boolean detached) {
    timer.cancel();
    SimulatedSession old = session;
    if (old != null) {
      session = null;
      request(old, () -> old.close(detached));
    }
  }

  void end(boolean detached) {
    ended = true;
    hasDetached |= detached;
    disconnect(detached);
  }

  @Override
  public String toString() {
    return process.name();
  }
}
