package io.mirrorctl.node.daemon.sharing;

import io.mirrorctl.dlm.member.FenceAgent;
import io.mirrorctl.dlm.member.Incarnation;
import io.mirrorctl.dlm.simulation.SimulatedNode;
import io.mirrorctl.dlm.simulation.SimulatedStoreClient.CommitOutcome;
import io.mirrorctl.dlm.simulation.SimulatedZooKeeper;
import io.mirrorctl.dlm.simulation.Simulation;
import io.mirrorctl.nbd.ExclusiveClientAttachLock.Client;
import io.mirrorctl.nbd.SharedAccess;
import io.mirrorctl.nbd.SharedAttachLock.Revocation;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.SplittableRandom;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.function.BooleanSupplier;

/**
 * A seeded simulation of three nodes, and of hosts that attach one array in both modes. It throws
 * as soon as a write reaches the disks after it was acknowledged, after its host was revoked, or
 * after a client that excludes its own was admitted.
 */
final class SharingSimulation {
  static final Duration IO_TIMEOUT = Duration.ofSeconds(60);

  final Simulation simulation;
  final SplittableRandom random;
  final SimulatedZooKeeper zooKeeper;
  final List<SimulatedClient> clients = new ArrayList<>();

  /** The latest incarnation of each node. */
  final List<SimulatedSharingNode> nodes = new ArrayList<>();

  private final List<SimulatedSharingNode> incarnations = new ArrayList<>();

  /** The clients that a node has admitted, whether or not they have learned of it. */
  private final List<SimulatedClient> admitted = new ArrayList<>();

  SharingSimulation(long seed) {
    simulation = new Simulation(seed);
    random = simulation.random();
    zooKeeper = new SimulatedZooKeeper(simulation);
    for (int number = 1; number <= 3; number++) {
      nodes.add(startNode(number, false));
    }
    restartNodes();
    await("the nodes run", () -> nodes.stream().allMatch(SimulatedSharingNode::runsArray));
  }

  SimulatedSharingNode startNode(int number, boolean isEarlierRelease) {
    incarnations.add(new SimulatedSharingNode(this, number, isEarlierRelease));
    return incarnations.getLast();
  }

  private void restartNodes() {
    for (int i = 0; i < nodes.size(); i++) {
      if (nodes.get(i).isOver()) {
        nodes.get(i).process.kill();
        nodes.set(i, startNode(i + 1, false));
      }
    }
    simulation.after(Duration.ofSeconds(3), this::restartNodes);
  }

  /** Returns the fencing by disk servers. */
  FenceAgent diskServers() {
    return new FenceAgent() {
      @Override
      public CompletionStage<Answer> fence(Incarnation victim) {
        incarnations.stream()
            .filter(node -> node.isIncarnation(victim.number()))
            .forEach(node -> node.fenced = true);
        return CompletableFuture.completedFuture(new Answer.Fenced());
      }

      @Override
      public boolean isNone() {
        return true;
      }
    };
  }

  // ---- Checks

  void onAdmitted(SimulatedSharingNode node, SimulatedClient client) {
    if (node.fenced) {
      return;
    }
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

  /** Starts a write. That of a killed node can take effect much later, unless it is fenced. */
  void write(SimulatedSharingNode node, SimulatedClient client, long number, Runnable done) {
    Runnable arrive =
        () -> {
          if (!node.fenced) {
            check(number > client.acknowledged, client + " writes after the acknowledgement");
            check(
                client.supersededBy.isEmpty(),
                client + " writes after " + client.supersededBy.orElse(""));
            client.landed = number;
          }
          done.run();
        };
    simulation.after(
        below(Duration.ofMillis(20)).plus(node.diskDelay),
        () ->
            simulation.after(
                node.process.isKilled() ? below(Duration.ofSeconds(60)) : Duration.ZERO, arrive));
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
    repeatRevocation(host, node, victims, result);
    return result;
  }

  private void repeatRevocation(
      String host, int index, List<SimulatedClient> victims, CompletableFuture<Revocation> result) {
    if (result.isDone()) {
      return;
    }
    SimulatedSharingNode node = nodes.get(index);
    node.env
        .io()
        .execute(() -> {
          Revocation outcome = node.revoke(host);
          if (outcome == Revocation.COMPLETE) {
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

  void pause(SimulatedNode process, Duration time) {
    if (process.isRunning()) {
      process.pause();
      simulation.after(time, process::resume);
    }
  }

  /** Injects a fault that ends within a minute and a half, or acts as an operator. */
  void injectRandomEvent() {
    int index = random.nextInt(nodes.size());
    SimulatedSharingNode node = nodes.get(index);
    String host = "h" + random.nextInt(3);
    List<SimulatedClient> running = clients.stream().filter(one -> !one.isOver()).toList();
    Optional<SimulatedClient> client =
        running.stream().filter(one -> one.identity.name().equals(host)).findFirst();
    Duration time = below(Duration.ofSeconds(random.nextBoolean() ? 15 : 90));
    switch (client.isEmpty() ? -1 : random.nextInt(13)) {
      case -1 -> {
        var _ =
            random.nextInt(4) == 0
                ? attachExclusively(host, index)
                : share(host, index, IO_TIMEOUT.multipliedBy(random.nextInt(1, 4)));
      }
      case 0 -> node.process.kill();
      case 1 -> pause(node.process, time);
      case 2 -> {
        node.process.cut();
        simulation.after(time, node.process::restore);
      }
      case 3 -> {
        node.diskDelay = below(Duration.ofSeconds(25));
        simulation.after(time, () -> node.diskDelay = Duration.ZERO);
      }
      case 4 -> {
        node.nodeDelay = below(Duration.ofSeconds(25));
        simulation.after(time, () -> node.nodeDelay = Duration.ZERO);
      }
      case 5 -> {
        if (node.store != null) {
          List<CommitOutcome> outcomes = List.of(CommitOutcome.values());
          node.store.dropResponse(
              random.nextInt(1, 4), outcomes.get(random.nextInt(outcomes.size())));
        }
      }
      case 6 -> pause(client.get().process, time);
      case 7 -> client.get().process.kill();
      case 8 -> client.get().disconnectFor(time);
      case 9 -> running.forEach(one -> one.disconnectFor(below(time.plusSeconds(1))));
      case 10 -> client.get().end(true);
      case 11 -> {
        var _ = revoke(host, index);
      }
      default -> {
        zooKeeper.stop();
        run(below(Duration.ofSeconds(15)));
        zooKeeper.start();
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
