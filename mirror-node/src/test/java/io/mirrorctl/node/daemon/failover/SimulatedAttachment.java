package io.mirrorctl.node.daemon.failover;

import io.mirrorctl.core.env.Loop;
import io.mirrorctl.core.env.Timeouts;
import io.mirrorctl.dlm.simulation.SimulatedNode;
import io.mirrorctl.nbd.DiskClientIdentity;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.ExclusiveClientAttachLock.Client;
import io.mirrorctl.nbd.server.SimulatedSession;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.Executor;

/**
 * The attachment of one client. It writes and reconnects until it is ended or refused permanently,
 * and knows nothing about the lease, like the write-back of a real file system.
 */
final class SimulatedAttachment {
  private static final Duration PAUSE = Duration.ofMillis(300);
  private static final Duration CONNECT_TIMEOUT = Duration.ofSeconds(6);

  final Client client;
  boolean connected;
  Optional<String> permanentRefusal = Optional.empty();

  private final FailoverSimulation world;
  private final SimulatedCandidate host;
  private final Loop loop;
  private final SimulatedNode kernel;
  private long connections;
  private int nextNode;
  private boolean wasAdmitted;
  private boolean ended;
  private SimulatedCandidate server;
  private SimulatedSession session;
  private Loop.Timer timeout = () -> {};

  SimulatedAttachment(FailoverSimulation world, SimulatedCandidate host, Client client) {
    this.world = world;
    this.host = host;
    this.kernel = host.kernel;
    this.loop = kernel.loop();
    this.client = client;
    this.nextNode = host.firstNode;
    connect();
  }

  /** Returns the host whose node serves this attachment. */
  SimulatedCandidate server() {
    return server;
  }

  /** Returns whether the attachment has yet to notice the end of its node or its session. */
  boolean usesDeadSession() {
    return session != null && (session.node().process().isKilled() || session.isEnding());
  }

  private void connect() {
    if (ended) {
      return;
    }
    SimulatedCandidate peer = world.hosts.get(nextNode++ % world.hosts.size());
    long number = ++connections;
    var opened =
        new SimulatedSession(
            peer.node(),
            new DiskClientIdentity.Attached(
                client.id(), wasAdmitted, client.name(), Optional.empty()),
            number,
            () -> kernel.isRunning() && world.answers(host, peer),
            () -> respond(peer, number, this::reconnect));
    server = peer;
    session = opened;
    if (host.dataPathBroken) {
      timeout = loop.after(PAUSE, this::reconnect);
      return;
    }
    // A connection to a dead host fails quickly, because the real client probes all nodes first.
    timeout = loop.after(world.answers(host, peer) ? CONNECT_TIMEOUT : PAUSE, this::reconnect);
    request(() -> {
      Optional<String> refusal = opened.open(world.volume, world.array);
      if (refusal.isEmpty()) {
        world.onAdmitted(opened, client);
      }
      respond(peer, number, () -> onAnswer(refusal));
    });
  }

  private void request(Runnable task) {
    Executor node = session.node().env().io();
    world.send(host, server, () -> node.execute(task));
  }

  private void respond(SimulatedCandidate from, long connection, Runnable task) {
    world.send(
        from,
        host,
        () ->
            loop.execute(() -> {
              if (session != null && connection == connections) {
                timeout.cancel();
                task.run();
              }
            }));
  }

  private void onAnswer(Optional<String> refusal) {
    permanentRefusal =
        refusal.filter(text -> text.contains(ExclusiveClientAttachLock.PERMANENT_REFUSAL));
    if (permanentRefusal.isPresent()) {
      end(false);
    } else if (refusal.isPresent()) {
      reconnect();
    } else {
      wasAdmitted = true;
      write();
    }
  }

  private void write() {
    if (host.dataPathBroken || session.node().process().isKilled()) {
      reconnect();
      return;
    }
    SimulatedCandidate peer = server;
    SimulatedSession on = session;
    timeout = loop.after(Timeouts.NODE_REQUEST, this::reconnect);
    long number = connections;
    boolean isFirst = !connected;
    request(() -> {
      if (world.write(on, client, isFirst)) {
        respond(peer, number, this::onWritten);
      }
    });
  }

  private void onWritten() {
    connected = true;
    host.reportAttachment();
    timeout = loop.after(PAUSE, this::write);
  }

  private void reconnect() {
    disconnect(false);
    timeout = loop.after(PAUSE, this::connect);
  }

  private void disconnect(boolean detached) {
    timeout.cancel();
    connected = false;
    if (session != null) {
      SimulatedSession old = session;
      Runnable close = () -> old.close(detached);
      request(close);
      // The node's keepalive ends the session if the network has lost the end of the connection.
      world.simulation.after(Timeouts.NODE_REQUEST, () -> old.node().env().io().execute(close));
      session = null;
    }
    host.reportAttachment();
  }

  void end(boolean detached) {
    ended = true;
    disconnect(detached);
  }
}
