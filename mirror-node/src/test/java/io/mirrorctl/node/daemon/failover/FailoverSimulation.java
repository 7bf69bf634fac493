package io.mirrorctl.node.daemon.failover;

import com.google.errorprone.annotations.FormatMethod;
import com.google.errorprone.annotations.FormatString;
import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Timeouts;
import io.mirrorctl.dlm.member.FenceAgent;
import io.mirrorctl.dlm.member.Heartbeat;
import io.mirrorctl.dlm.member.Incarnation;
import io.mirrorctl.dlm.record.ClusterTextRecordStore;
import io.mirrorctl.dlm.simulation.SimulatedNode;
import io.mirrorctl.dlm.simulation.SimulatedStoreClient.CommitOutcome;
import io.mirrorctl.dlm.simulation.SimulatedZooKeeper;
import io.mirrorctl.dlm.simulation.Simulation;
import io.mirrorctl.nbd.ExclusiveClientAttachLock.Client;
import io.mirrorctl.nbd.failover.FailoverCodec;
import io.mirrorctl.nbd.failover.FailoverRecord;
import io.mirrorctl.nbd.failover.FailoverReply;
import io.mirrorctl.nbd.failover.FailoverRequest;
import io.mirrorctl.nbd.failover.FailoverService;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.SplittableRandom;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.function.BooleanSupplier;
import java.util.function.UnaryOperator;

/**
 * A seeded simulation of three hosts that compete for one array. It throws as soon as a client
 * writes after its successor was admitted, a client is admitted after its successor, or the
 * services run on two hosts. The only exception is a host whose clock was stopped, for one lease.
 */
final class FailoverSimulation {
  static final UUID ARRAY = new UUID(1, 2);

  /** The timing of a node with the default session timeout of 10 s. */
  static final Heartbeat HEARTBEAT = new Heartbeat(417, 4, 6);

  static final Duration LEASE = Timeouts.failoverLease(HEARTBEAT.sessionTimeout());
  static final Duration TAKEOVER = Timeouts.failoverTakeover(LEASE);

  /**
   * The longest time without ZooKeeper after its leader has died. A simulated client notices that
   * at once, and then needs up to a second to reconnect before it gives up its session.
   */
  static final Duration ELECTION = HEARTBEAT.sessionTimeout().minusMillis(1200);

  final Simulation simulation;
  final SplittableRandom random;
  final List<SimulatedCandidate> hosts = new ArrayList<>();
  final List<SimulatedFailoverNode> nodes = new ArrayList<>();
  SimulatedZooKeeper zooKeeper;
  boolean arrayRuns = true;
  boolean disksWork = true;

  /** The time that a write needs to reach the disks, beyond the usual few milliseconds. */
  Duration diskDelay = Duration.ZERO;

  /** The time by which the replies of nodes are delayed. */
  Duration replyDelay = Duration.ZERO;

  /** Replaces the replies that supervisors receive. */
  UnaryOperator<FailoverReply> replies = reply -> reply;

  /** The clients in the order in which they have acquired the lease. */
  final List<UUID> holders = new ArrayList<>();

  private UUID admitted;

  /** Starts the hosts, and runs until one of them serves and the others stand by. */
  FailoverSimulation(long seed) {
    simulation = new Simulation(seed);
    random = simulation.random();
    newZooKeeper();
    for (int number = 1; number <= 3; number++) {
      hosts.add(new SimulatedCandidate(this, number));
    }
    hosts.forEach(SimulatedCandidate::boot);
    every(Duration.ofMillis(100), this::checkOverlap);
    every(Duration.ofSeconds(2), () -> hosts.forEach(SimulatedCandidate::restartProcesses));
    awaitCalm(Duration.ofMinutes(1));
    run(below(Duration.ofSeconds(6)).plusSeconds(3));
  }

  private void newZooKeeper() {
    zooKeeper = new SimulatedZooKeeper(simulation);
    zooKeeper.onCommit(commit -> {
      if (commit.ops().stream().anyMatch(op -> op.path().startsWith("/failover/"))) {
        record()
            .holder()
            .map(FailoverRecord.Holder::client)
            .filter(client -> holders.isEmpty() || !holders.getLast().equals(client))
            .ifPresent(holders::add);
      }
    });
  }

  private void every(Duration interval, Runnable task) {
    simulation.after(
        interval,
        () -> {
          task.run();
          every(interval, task);
        });
  }

  // ---- Checks

  @FormatMethod
  void check(boolean holds, @FormatString String message, Object... args) {
    if (!holds) {
      throw new AssertionError("%s: %s".formatted(simulation, message.formatted(args)));
    }
  }

  void checkOverlap() {
    List<SimulatedCandidate> running =
        hosts.stream()
            .filter(host -> host.runsServices() && simulation.nanos() >= host.excusedUntil)
            .toList();
    check(running.size() <= 1, "the services overlap on %s", running);
  }

  void onAdmitted(SimulatedFailoverNode node, Client client) {
    if (!node.fenced) {
      check(
          holders.indexOf(client.id()) >= holders.indexOf(admitted),
          "%s is admitted after its successor",
          client.name());
      admitted = client.id();
    }
  }

  /**
   * Starts a write. That of a killed node can take effect much later, unless the node is fenced.
   */
  void write(SimulatedFailoverNode node, Client client, Runnable done) {
    Runnable arrive =
        () -> {
          check(
              node.fenced || client.id().equals(admitted),
              "%s writes after its successor was admitted",
              client.name());
          done.run();
        };
    simulation.after(
        below(Duration.ofMillis(20)).plus(diskDelay),
        () ->
            simulation.after(
                node.process.isKilled() ? below(Duration.ofSeconds(60)) : Duration.ZERO, arrive));
  }

  /** Returns the fencing by disk servers, which {@code setup} provides instead of a command. */
  FenceAgent diskServers() {
    return new FenceAgent() {
      @Override
      public CompletionStage<Answer> fence(Incarnation victim) {
        nodes.stream()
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

  // ---- The network

  private boolean isOpen(SimulatedCandidate from, SimulatedCandidate to) {
    return from.equals(to) || (from.sends && to.receives);
  }

  boolean answers(SimulatedCandidate client, SimulatedCandidate server) {
    return isOpen(client, server) && isOpen(server, client) && server.node.process.isRunning();
  }

  /** Delivers a message after a short delay, unless the network drops it. */
  void send(SimulatedCandidate from, SimulatedCandidate to, Runnable delivery) {
    if (isOpen(from, to)) {
      simulation.after(below(Duration.ofMillis(2)), delivery);
    }
  }

  /** Returns the client through which a supervisor reaches the node of a host. */
  FailoverService client(SimulatedCandidate from, SimulatedCandidate to) {
    SimulatedNode supervisor = from.supervisor;
    return requests -> {
      var result = new CompletableFuture<List<FailoverReply>>();
      var _ =
          supervisor
              .loop()
              .after(
                  Timeouts.FAILOVER_REQUEST.plusSeconds(1),
                  () -> result.completeExceptionally(new IOException("no answer")));
      SimulatedFailoverNode node = to.node;
      Runnable execute =
          () ->
              BackgroundTasks.onCompletion(
                  node.execute(requests),
                  (sent, failure) ->
                      simulation.after(
                          replyDelay,
                          () ->
                              send(
                                  to,
                                  from,
                                  () -> {
                                    boolean _ =
                                        failure == null
                                            ? result.complete(sent.stream().map(replies).toList())
                                            : result.completeExceptionally(failure);
                                  })));
      send(from, to, () -> node.env.io().execute(execute));
      return result;
    };
  }

  // ---- Operators and faults

  /** Executes a request on the node of the given host. */
  FailoverReply execute(SimulatedCandidate on, FailoverRequest request) {
    var reply = on.node.execute(List.of(request));
    await("a command returns", Duration.ofSeconds(6), reply::isDone);
    return reply.resultNow().getFirst();
  }

  void stopZooKeeper(Duration time) {
    SimulatedZooKeeper servers = zooKeeper;
    servers.stop();
    simulation.after(
        time,
        () -> {
          if (servers.equals(zooKeeper)) {
            servers.start();
          }
        });
  }

  /**
   * Replaces ZooKeeper with an empty one. The new cluster fences the old one through the ownership
   * records on the disks.
   */
  void eraseZooKeeper() {
    for (SimulatedFailoverNode node : nodes) {
      node.fenced |= node.store != null;
      if (node.store != null) {
        zooKeeper.expire(node.store.sessionId());
      }
    }
    newZooKeeper();
  }

  void isolate(SimulatedCandidate host, Duration time, boolean sends, boolean receives) {
    host.setNetwork(sends, receives);
    simulation.after(time, () -> host.setNetwork(true, true));
  }

  void pause(SimulatedNode process, Duration time) {
    if (process.isRunning()) {
      process.pause();
      simulation.after(time, process::resume);
    }
  }

  /** Injects a fault that ends within a minute and a half, mostly into the holder. */
  void injectRandomFault() {
    Optional<String> holder = record().holder().map(FailoverRecord.Holder::host);
    SimulatedCandidate host =
        hosts.stream()
            .filter(one -> holder.equals(Optional.of(one.name)) && random.nextBoolean())
            .findFirst()
            .orElseGet(() -> hosts.get(random.nextInt(hosts.size())));
    Duration time = below(Duration.ofSeconds(random.nextBoolean() ? 25 : 70));
    if (!host.kernel.isRunning()) {
      return;
    }
    switch (random.nextInt(14)) {
      case 0 -> {
        host.powerOff();
        simulation.after(time, host::boot);
      }
      case 1 -> host.freeze(time, false);
      case 2 -> host.freeze(time, true);
      case 3 -> isolate(host, time, false, false);
      case 4 -> {
        boolean sends = random.nextBoolean();
        isolate(host, time, sends, !sends);
      }
      case 5 -> host.node.process.kill();
      case 6 -> pause(host.node.process, time);
      case 7 -> host.supervisor.kill();
      case 8 -> pause(host.supervisor, time);
      case 9 -> stopZooKeeper(time);
      case 10 -> {
        if (random.nextInt(3) == 0) {
          eraseZooKeeper();
        } else if (host.node.store != null) {
          List<CommitOutcome> outcomes = List.of(CommitOutcome.values());
          host.node.store.dropResponse(
              random.nextInt(1, 4), outcomes.get(random.nextInt(outcomes.size())));
        }
      }
      case 11 -> {
        diskDelay = below(Duration.ofSeconds(25));
        replyDelay = below(Duration.ofSeconds(5));
        simulation.after(time, () -> diskDelay = replyDelay = Duration.ZERO);
      }
      case 12 -> {
        var left = host.lease.leave(false, true);
        SimulatedNode kernel = host.kernel;
        Runnable reboot =
            () -> {
              if (!kernel.isKilled()) {
                host.powerOff();
                simulation.after(time, host::boot);
              }
            };
        BackgroundTasks.onSuccess(left, _ -> simulation.after(Duration.ZERO, reboot));
        simulation.after(Duration.ofSeconds(10), reboot);
      }
      default -> {
        host.mountBusy = random.nextInt(3) == 0;
        var _ = host.node.execute(List.of(move(Optional.empty(), false)));
      }
    }
  }

  FailoverRequest.Move move(Optional<String> to, boolean force) {
    return new FailoverRequest.Move(ARRAY, random.nextLong(1, Long.MAX_VALUE), to, force);
  }

  // ---- Observations

  /** Returns the record as it is stored now. */
  FailoverRecord record() {
    Optional<String> text =
        zooKeeper.peek("/failover/" + ARRAY).flatMap(ClusterTextRecordStore::textOf);
    try {
      return text.isEmpty()
          ? FailoverRecord.NONE
          : FailoverCodec.decode(text.get(), FailoverRecord.class);
    } catch (IOException e) {
      throw new AssertionError(e);
    }
  }

  SimulatedCandidate holder() {
    String name = record().holder().orElseThrow().host();
    return hosts.stream().filter(host -> host.name.equals(name)).findFirst().orElseThrow();
  }

  List<SimulatedCandidate> others(SimulatedCandidate host) {
    return hosts.stream().filter(other -> !other.equals(host)).toList();
  }

  Duration below(Duration limit) {
    return Duration.ofNanos(random.nextLong(limit.toNanos()));
  }

  void run(Duration time) {
    simulation.run(time);
  }

  /** Runs until the condition holds, and returns the time that this took. */
  Duration await(String what, Duration limit, BooleanSupplier condition) {
    Duration start = simulation.time();
    while (!condition.getAsBoolean()) {
      check(
          simulation.time().minus(start).compareTo(limit) < 0,
          "it takes more than %d s until %s: %s",
          limit.toSeconds(),
          what,
          simulation.time().minus(start).compareTo(limit) < 0 ? "" : record());
      run(Duration.ofMillis(100));
    }
    return simulation.time().minus(start);
  }

  /** Runs until a host other than the given one serves, and returns the time that this took. */
  Duration awaitSuccessor(SimulatedCandidate old, Duration limit) {
    return await(
        "another host serves",
        limit,
        () -> others(old).stream().anyMatch(SimulatedCandidate::serves));
  }

  void awaitCalm(Duration limit) {
    await(
        "one host serves and two stand by",
        limit,
        () ->
            hosts.stream().anyMatch(SimulatedCandidate::serves)
                && hosts.stream().filter(host -> host.attachment != null).count() == 1
                && record().standbys().size() == 2
                && record().holder().filter(FailoverRecord.Holder::running).isPresent());
  }
}
