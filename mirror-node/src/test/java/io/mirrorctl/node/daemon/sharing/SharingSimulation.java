package io.mirrorctl.node.daemon.sharing;

import com.google.common.collect.Comparators;
import io.mirrorctl.dlm.simulation.SimulatedNode;
import io.mirrorctl.dlm.simulation.Simulation;
import io.mirrorctl.nbd.ExclusiveClientAttachLock.Client;
import io.mirrorctl.nbd.SharedAccess;
import io.mirrorctl.nbd.SharedAttachLock;
import io.mirrorctl.nbd.SharedAttachLock.Revocation;
import io.mirrorctl.nbd.server.SimulatedSession;
import io.mirrorctl.node.simulation.SimulatedNodeProcess;
import io.mirrorctl.node.simulation.SimulatedVolumes;
import io.mirrorctl.node.simulation.VolumeClients;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.SplittableRandom;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.function.BooleanSupplier;
import java.util.stream.Stream;

/**
 * Hosts that attach one volume of a simulated cluster, shared or exclusively. The run fails as soon
 * as a write reaches the disks after it was acknowledged, after its host was revoked, or after a
 * client that excludes its own was admitted.
 */
public final class SharingSimulation implements VolumeClients {

  static final Duration IO_TIMEOUT = Duration.ofSeconds(60);

  /** The number of nodes to which the clients connect. */
  static final int NODES = 3;

  /** A time within which neither a sharer expires nor a grace period ends. */
  private static final Duration RESERVATION = Duration.ofSeconds(50);

  private static final int UNATTACHED_SLOT = 7;

  /** The delays of the writes that pass through one node. */
  static final class Delays {
    /** The time for which a write waits before it starts on the disks. */
    Duration node = Duration.ZERO;

    /** The time that a write needs to reach the disks, beyond the usual few milliseconds. */
    Duration disk = Duration.ZERO;
  }

  final SimulatedVolumes cluster;
  final String volume;
  final UUID array;
  final Simulation simulation;
  final SplittableRandom random;
  final List<SimulatedClient> clients = new ArrayList<>();
  final List<Delays> delays = Stream.generate(Delays::new).limit(NODES).toList();

  /** The clients that a node has admitted, whether or not they have learned of it. */
  private final List<SimulatedClient> admitted = new ArrayList<>();

  private final List<CompletableFuture<Revocation>> revocations = new ArrayList<>();

  /** The hosts that an operator has tried to revoke. */
  private final Set<String> revoking = new HashSet<>();

  /** The sessions of unattached clients that must not write any more. */
  private final Set<SimulatedSession> excluded = new HashSet<>();

  /** The sessions of unattached clients that have begun to write. */
  private final List<SimulatedSession> unattachedWriters = new ArrayList<>();

  private Duration faultsEnd = Duration.ZERO;

  /** Prepares the hosts. They attach the volume as a result of {@link #injectRandomEvent}. */
  public SharingSimulation(SimulatedVolumes cluster, String volume, UUID array) {
    this.cluster = cluster;
    this.volume = volume;
    this.array = array;
    simulation = cluster.simulation();
    random = simulation.random();
    cluster.clientWrites().reserveBlocks(array);
    checkReservation();
  }

  /** Creates a cluster with a volume. */
  static SharingSimulation start(long seed) {
    SimulatedVolumes cluster = SimulatedVolumes.cluster(seed, 2, SimulatedVolumes.Timing.DEFAULT);
    try {
      return new SharingSimulation(cluster, "vol", cluster.create("vol"));
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  SimulatedNodeProcess node(int index) {
    return cluster.nodes().get(index);
  }

  // ---- Checks

  private void checkReservation() {
    if (cluster.isReleased(array)) {
      check(clients.stream().noneMatch(this::hasReserved), "a reserved volume was deleted");
      clients.forEach(client -> client.end(false));
    } else {
      simulation.after(Duration.ofMillis(100), this::checkReservation);
    }
  }

  private boolean hasReserved(SimulatedClient client) {
    return client.acknowledged > 0
        && !client.hasDetached
        && (client.access.isEmpty() || !revoking.contains(client.identity.name()))
        && client.supersededBy.isEmpty()
        && simulation.time().minus(client.lastContact).compareTo(RESERVATION) < 0;
  }

  void onAdmitted(SimulatedSession session, SimulatedClient client) {
    if (cluster.clientWrites().isFenced(session)) {
      return;
    }
    excluded.addAll(unattachedWriters);
    if (!client.wasAdmitted) {
      // A client that has never written may try again after another one has come and gone.
      client.supersededBy = client.supersededBy.filter(why -> why.contains("revocation"));
    }
    for (SimulatedClient other : admitted) {
      boolean coexists =
          client.access.isPresent()
              && other.access.isPresent()
              && !other.identity.name().equals(client.identity.name());
      if (!other.equals(client) && !coexists) {
        other.supersededBy = other.supersededBy.or(() -> Optional.of("a client that excludes it"));
      }
    }
    if (!admitted.contains(client)) {
      admitted.add(client);
    }
  }

  /** Executes a write on the session's node, and returns whether it is acknowledged. */
  boolean write(SimulatedSession session, SimulatedClient client, long number, boolean readsFirst) {
    Runnable onEffect =
        () -> {
          check(number > client.acknowledged, client + " writes after the acknowledgement");
          check(
              client.supersededBy.isEmpty(),
              client + " writes after " + client.supersededBy.orElse(""));
          client.landed = number;
        };
    Delays delay = delays.get(session.node().number() - 1);
    int slot = Integer.parseInt(client.identity.name().substring(1));
    return session.execute(device -> {
      session.node().sleep(delay.node);
      if (readsFirst) {
        cluster.clientWrites().verify(session, device, slot);
      }
      cluster.clientWrites().write(session, device, slot, delay.disk, onEffect);
    });
  }

  /** Connects a client that is no attachment to a node. */
  SimulatedSession connectUnattached(int index) {
    var session = new SimulatedSession(node(index));
    var refusal =
        CompletableFuture.supplyAsync(() -> session.open(volume, array), node(index).env().io());
    await("an unattached client connects", refusal::isDone);
    check(refusal.join().isEmpty(), "an unattached client is refused");
    return session;
  }

  /** Starts a write of an unattached client. The result is whether it is acknowledged. */
  CompletableFuture<Boolean> writeUnattached(SimulatedSession session) {
    Runnable onEffect =
        () ->
            check(
                !excluded.contains(session) && clients.stream().noneMatch(this::hasReserved),
                "an unattached client writes under an attachment");
    Duration delay = delays.get(session.node().number() - 1).disk;
    return CompletableFuture.supplyAsync(
        () ->
            session.execute(device -> {
              unattachedWriters.add(session);
              cluster.clientWrites().write(session, device, UNATTACHED_SLOT, delay, onEffect);
            }),
        session.node().env().io());
  }

  boolean awaitUnattachedWrite(SimulatedSession session) {
    CompletableFuture<Boolean> write = writeUnattached(session);
    await("an unattached write ends", write::isDone);
    return write.join();
  }

  void disconnect(SimulatedSession session) {
    session.node().env().io().execute(() -> session.close(false));
  }

  private void check(boolean holds, String message) {
    if (!holds) {
      throw new AssertionError(simulation + ": " + message);
    }
  }

  // ---- Operators and faults

  SimulatedClient share(String host, int node, Duration ioTimeout) {
    return startClient(host, Optional.of(new SharedAccess(ioTimeout)), node);
  }

  SimulatedClient attachExclusively(String host, int node) {
    return startClient(host, Optional.empty(), node);
  }

  private SimulatedClient startClient(String host, Optional<SharedAccess> access, int node) {
    var identity = new Client(new UUID(random.nextLong(), clients.size()), host);
    clients.add(new SimulatedClient(this, identity, access, node));
    return clients.getLast();
  }

  /** Repeats a revocation until it is no longer pending. */
  CompletableFuture<Revocation> revoke(String host, int node) {
    List<SimulatedClient> victims =
        admitted.stream()
            .filter(client -> client.access.isPresent() && client.identity.name().equals(host))
            .toList();
    var result = new CompletableFuture<Revocation>();
    revocations.add(result);
    repeatRevocation(host, node, victims, result);
    return result;
  }

  private void repeatRevocation(
      String host, int index, List<SimulatedClient> victims, CompletableFuture<Revocation> result) {
    if (result.isDone() || cluster.isReleased(array)) {
      return;
    }
    SimulatedNodeProcess node = node(index);
    node.env()
        .io()
        .execute(() -> {
          Revocation outcome = tryToRevoke(node, host);
          if (outcome == Revocation.COMPLETE) {
            cluster.clientWrites().noteFences();
            victims.stream()
                .filter(client -> client.wasAdmitted)
                .forEach(client -> client.supersededBy = Optional.of("its revocation"));
          }
          if (outcome != Revocation.PENDING) {
            result.complete(outcome);
          }
        });
    simulation.after(Duration.ofSeconds(3), () -> repeatRevocation(host, index, victims, result));
  }

  private Revocation tryToRevoke(SimulatedNodeProcess node, String host) {
    Optional<SharedAttachLock> sharing = SimulatedSession.sharingOf(node, volume);
    try {
      revoking.add(host);
      return sharing.isPresent()
          ? sharing.get().revoke(host, Duration.ofMillis(2500))
          : Revocation.PENDING;
    } catch (IOException e) {
      return Revocation.PENDING;
    } catch (InterruptedException e) {
      throw new AssertionError(e);
    }
  }

  void pause(SimulatedNode process, Duration time) {
    if (process.isRunning()) {
      process.pause();
      simulation.after(time, process::resume);
    }
  }

  @Override
  public void injectRandomEvent() {
    int index = random.nextInt(NODES);
    SimulatedNodeProcess node = node(index);
    String host = "h" + random.nextInt(3);
    List<SimulatedClient> running = clients.stream().filter(one -> !one.isOver()).toList();
    Optional<SimulatedClient> client =
        running.stream().filter(one -> one.identity.name().equals(host)).findFirst();
    Duration time = below(Duration.ofSeconds(random.nextBoolean() ? 15 : 90));
    faultsEnd = Comparators.max(faultsEnd, simulation.time().plus(time).plusSeconds(30));
    int kind = client.isEmpty() ? -1 : random.nextInt(13);
    cluster.log(
        "sharing event %d at node %s or client %s for %s", kind, node.process(), host, time);
    switch (kind) {
      case -1 -> {
        var _ =
            random.nextInt(4) == 0
                ? attachExclusively(host, index)
                : share(host, index, IO_TIMEOUT.multipliedBy(random.nextInt(1, 4)));
      }
      case 0 -> {
        node.process().kill();
        simulation.after(below(Duration.ofSeconds(3)), () -> cluster.restart(node.number()));
      }
      case 1 -> pause(node.process(), time);
      case 2 -> {
        node.process().cut();
        simulation.after(time, node.process()::restore);
      }
      case 3 -> {
        delays.get(index).disk = below(Duration.ofSeconds(25));
        simulation.after(time, () -> delays.get(index).disk = Duration.ZERO);
      }
      case 4 -> {
        delays.get(index).node = below(Duration.ofSeconds(25));
        simulation.after(time, () -> delays.get(index).node = Duration.ZERO);
      }
      case 5 -> node.dropZooKeeperResponse();
      case 6 -> pause(client.get().process, time);
      case 7 -> client.get().process.kill();
      case 8 -> client.get().disconnectFor(time);
      case 9 -> running.forEach(one -> one.disconnectFor(below(time.plusSeconds(1))));
      case 10 -> client.get().end(true);
      case 11 -> {
        var _ = revoke(host, index);
      }
      default -> {
        cluster.zooKeeper().stop();
        run(below(Duration.ofSeconds(15)));
        cluster.zooKeeper().start();
      }
    }
  }

  /** Replaces all clients with two new sharers. */
  @Override
  public void awaitService() {
    run(Comparators.max(Duration.ZERO, faultsEnd.minus(simulation.time())));
    clients.forEach(client -> client.end(false));
    if (!cluster.isReleased(array)) {
      await(
          "the revocations end",
          Duration.ofMinutes(2),
          () -> revocations.stream().allMatch(Future::isDone));
      awaitWrite(share("h0", 0, IO_TIMEOUT), Duration.ofMinutes(3));
      awaitWrite(share("h1", 1, IO_TIMEOUT));
    }
  }

  @Override
  public void detach() {
    run(Duration.ofSeconds(10)); // A node can still admit a client that has given up waiting.
    clients.forEach(client -> client.end(true));
    if (!cluster.isReleased(array)) {
      for (String host : clients.stream().map(one -> one.identity.name()).distinct().toList()) {
        await(host + " is revoked", revoke(host, 0)::isDone);
      }
    }
  }

  Duration below(Duration limit) {
    return Duration.ofNanos(random.nextLong(limit.toNanos()));
  }

  void run(Duration time) {
    simulation.run(time);
  }

  void await(String what, BooleanSupplier condition) {
    await(what, Duration.ofSeconds(50), condition);
  }

  void await(String what, Duration limit, BooleanSupplier condition) {
    check(simulation.runUntil(condition, limit), "it takes too long until " + what);
  }

  /** Runs until another write of the client is acknowledged, and returns the client. */
  SimulatedClient awaitWrite(SimulatedClient client, Duration limit) {
    long before = client.acknowledged;
    await(client + " writes", limit, () -> client.acknowledged > before || client.isRefused);
    check(!client.isRefused, client + " is refused permanently");
    return client;
  }

  SimulatedClient awaitWrite(SimulatedClient client) {
    return awaitWrite(client, Duration.ofSeconds(50));
  }
}
