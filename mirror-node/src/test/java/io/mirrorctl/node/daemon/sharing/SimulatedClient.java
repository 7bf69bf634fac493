package io.mirrorctl.node.daemon.sharing;

import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.simulation.SimulatedNode;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.ExclusiveClientAttachLock.Client;
import io.mirrorctl.nbd.SharedAccess;
import io.mirrorctl.node.daemon.sharing.SimulatedSharingNode.Session;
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
  private boolean ended;
  private Session session;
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

  /** Returns whether the host would respond to a probe of a connection. */
  boolean uses(Session one) {
    return one.equals(session) && !process.isKilled();
  }

  private void connect() {
    Session opened = world.nodes.get(nextNode).new Session(this);
    if (roams) {
      nextNode = (nextNode + 1) % world.nodes.size();
    }
    session = opened;
    boolean reconnecting = wasAdmitted;
    timer = loop.after(opened.node().process.isRunning() ? TIMEOUT : PAUSE, this::reconnect);
    request(
        opened,
        () -> {
          Optional<String> refusal = opened.node().admit(opened, reconnecting);
          if (refusal.isEmpty()) {
            world.onAdmitted(opened.node(), this);
          }
          respond(opened, () -> onAnswer(refusal));
        });
  }

  private void request(Session on, Runnable task) {
    on.node().env.io().execute(task);
  }

  private void respond(Session on, Runnable task) {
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
      write();
    } else if (refusal.get().contains(ExclusiveClientAttachLock.PERMANENT_REFUSAL)) {
      isRefused = true;
      end(false);
    } else {
      reconnect();
    }
  }

  private void write() {
    Session on = session;
    long number = acknowledged + 1;
    Runnable next =
        () -> {
          acknowledged = number;
          timer = loop.after(PAUSE, this::write);
        };
    timer = loop.after(TIMEOUT, this::reconnect);
    request(on, () -> on.onWrite(number, () -> respond(on, next)));
  }

  private void ping() {
    Session on = session;
    if (access.isPresent() && !ended) {
      if (on != null) {
        request(on, on::onPing);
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
    Session old = session;
    if (old != null) {
      session = null;
      request(old, () -> old.onDisconnect(detached));
    }
  }

  void end(boolean detached) {
    ended = true;
    disconnect(detached);
  }

  @Override
  public String toString() {
    return process.name();
  }
}
