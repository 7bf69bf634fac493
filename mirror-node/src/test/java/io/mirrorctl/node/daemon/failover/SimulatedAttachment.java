package io.mirrorctl.node.daemon.failover;

import io.mirrorctl.core.env.Loop;
import io.mirrorctl.core.env.Timeouts;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.ExclusiveClientAttachLock.Client;
import io.mirrorctl.node.daemon.failover.SimulatedFailoverNode.Session;
import java.time.Duration;
import java.util.Optional;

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
  private int nextNode;
  private boolean wasAdmitted;
  private boolean ended;
  private SimulatedCandidate server;
  private SimulatedFailoverNode node;
  private Session session;
  private Loop.Timer timeout = () -> {};

  SimulatedAttachment(FailoverSimulation world, SimulatedCandidate host, Client client) {
    this.world = world;
    this.host = host;
    this.loop = host.kernel.loop();
    this.client = client;
    this.nextNode = host.firstNode;
    connect();
  }

  /** Returns the host whose node serves this attachment. */
  SimulatedCandidate server() {
    return server;
  }

  private void connect() {
    if (ended) {
      return;
    }
    SimulatedCandidate peer = world.hosts.get(nextNode++ % world.hosts.size());
    SimulatedFailoverNode target = peer.node;
    var opened = new Session[1];
    opened[0] = new Session(client, () -> respond(peer, opened[0], this::reconnect));
    server = peer;
    node = target;
    session = opened[0];
    boolean reconnecting = wasAdmitted;
    if (host.dataPathBroken) {
      timeout = loop.after(PAUSE, this::reconnect);
      return;
    }
    // A connection to a dead host fails quickly, because the real client probes all nodes first.
    timeout = loop.after(world.answers(host, peer) ? CONNECT_TIMEOUT : PAUSE, this::reconnect);
    request(() -> {
      Optional<String> refusal;
      try {
        refusal = target.admit(opened[0], reconnecting);
      } catch (InterruptedException e) {
        throw new AssertionError(e);
      }
      respond(peer, opened[0], () -> onAnswer(refusal));
    });
  }

  private void request(Runnable task) {
    SimulatedFailoverNode target = node;
    world.send(host, server, () -> target.env.io().execute(task));
  }

  private void respond(SimulatedCandidate from, Session on, Runnable task) {
    world.send(
        from,
        host,
        () ->
            loop.execute(() -> {
              if (on.equals(session)) {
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
    if (host.dataPathBroken || node.process.isKilled()) {
      reconnect();
      return;
    }
    SimulatedFailoverNode target = node;
    SimulatedCandidate peer = server;
    Session on = session;
    timeout = loop.after(Timeouts.NODE_REQUEST, this::reconnect);
    request(() -> target.write(on, () -> respond(peer, on, this::onWritten)));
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
      Session old = session;
      SimulatedFailoverNode target = node;
      Runnable close =
          () -> {
            old.detached = detached;
            target.close(old);
          };
      request(close);
      // The node's keepalive ends the session if the network has lost the end of the connection.
      world.simulation.after(Timeouts.NODE_REQUEST, () -> target.env.io().execute(close));
      session = null;
    }
    host.reportAttachment();
  }

  void end(boolean detached) {
    ended = true;
    disconnect(detached);
  }
}
