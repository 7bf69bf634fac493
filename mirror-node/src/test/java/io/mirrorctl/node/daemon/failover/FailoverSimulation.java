package io.mirrorctl.node.daemon.failover;

import com.google.common.collect.Comparators;
import com.google.errorprone.annotations.FormatMethod;
import com.google.errorprone.annotations.FormatString;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Timeouts;
import io.mirrorctl.dlm.record.ClusterTextRecordStore;
import io.mirrorctl.dlm.simulation.SimulatedNode;
import io.mirrorctl.dlm.simulation.SimulatedZooKeeper;
import io.mirrorctl.dlm.simulation.Simulation;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreOp;
import io.mirrorctl.nbd.ExclusiveClientAttachLock.Client;
import io.mirrorctl.nbd.failover.FailoverCodec;
import io.mirrorctl.nbd.failover.FailoverRecord;
import io.mirrorctl.nbd.failover.FailoverReply;
import io.mirrorctl.nbd.failover.FailoverRequest;
import io.mirrorctl.nbd.failover.FailoverService;
import io.mirrorctl.nbd.failover.FailoverSettings;
import io.mirrorctl.nbd.server.SimulatedSession;
import io.mirrorctl.node.simulation.SimulatedNodeProcess;
import io.mirrorctl.node.simulation.SimulatedVolumes;
import io.mirrorctl.node.simulation.VolumeClients;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.SplittableRandom;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.function.BooleanSupplier;
import java.util.function.UnaryOperator;

/**
 * Three hosts that compete for one volume of a simulated cluster. The run fails as soon as a client
 * writes after its successor was admitted, a client is admitted after its successor, or the
 * services run on two hosts. The only exception is a host whose clock was stopped, for one lease.
 */
public final class FailoverSimulation implements VolumeClients {

  /** The lease in a cluster from {@link #start}. */
  static final Duration LEASE = Timeouts.failoverLease(SimulatedVolumes.Timing.DEFAULT.session());

  static final Duration TAKEOVER = Timeouts.failoverTakeover(LEASE);

  /**
   * The longest time without ZooKeeper after its leader has died. A simulated client notices that
   * at once, and then needs up to a second to reconnect before it gives up its session.
   */
  static final Duration ELECTION = SimulatedVolumes.Timing.DEFAULT.session().minusMillis(1200);

  final SimulatedVolumes cluster;
  final String volume;
  final UUID array;
  final Simulation simulation;
  final SplittableRandom random;
  final List<SimulatedCandidate> hosts = new ArrayList<>();

  /** The time that a write needs to reach the disks, beyond the usual few milliseconds. */
  Duration diskDelay = Duration.ZERO;

  /** The time by which the replies of nodes are delayed. */
  Duration replyDelay = Duration.ZERO;

  /** Replaces the replies that supervisors receive. */
  UnaryOperator<FailoverReply> replies = reply -> reply;

  /** The clients in the order in which they have acquired the lease. */
  final List<UUID> holders = new ArrayList<>();

  /** When each revision of the settings was committed. */
  private final Map<Long, Duration> changeTimes = new HashMap<>();

  private UUID admitted;

  private boolean detaching;
  private Duration faultsEnd = Duration.ZERO;
  private Optional<String> recordText = Optional.empty();
  private FailoverRecord record = FailoverRecord.NONE;

  /** Starts a candidate on each of the first three hosts of a cluster, without waiting. */
  public FailoverSimulation(SimulatedVolumes cluster, String volume, UUID array) {
    this.cluster = cluster;
    this.volume = volume;
    this.array = array;
    simulation = cluster.simulation();
    random = simulation.random();
    cluster.clientWrites().reserveBlocks(array);
    observeHolders();
    for (int number = 1; number <= 3; number++) {
      hosts.add(new SimulatedCandidate(this, number));
    }
    hosts.forEach(SimulatedCandidate::boot);
    every(Duration.ofMillis(100), this::checkOverlap);
    every(Duration.ofMillis(100), this::checkReservation);
    every(Duration.ofSeconds(2), () -> hosts.forEach(SimulatedCandidate::restartSupervisor));
  }

  /** Creates a cluster with a volume, and runs until one host serves and the others stand by. */
  static FailoverSimulation start(long seed) {
    SimulatedVolumes cluster = SimulatedVolumes.cluster(seed, 2, SimulatedVolumes.Timing.DEFAULT);
    try {
      var world = new FailoverSimulation(cluster, "vol", cluster.create("vol"));
      world.every(
          Duration.ofSeconds(2), () -> world.hosts.forEach(SimulatedCandidate::restartNode));
      world.awaitCalm(Duration.ofMinutes(1));
      world.run(world.below(Duration.ofSeconds(6)).plusSeconds(3));
      return world;
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  private void observeHolders() {
    cluster
        .zooKeeper()
        .onCommit(commit -> {
          if (commit.ops().stream().anyMatch(op -> op.path().startsWith("/failover/"))) {
            if (record().sharedSettings().revision() > 0) {
              changeTimes.putIfAbsent(record().sharedSettings().revision(), simulation.time());
            }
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

  /** A host starts no settings that had been replaced when it last renewed its lease. */
  void checkSettings(SimulatedCandidate host) {
    Duration replaced = changeTimes.get(host.revision() + 1);
    check(
        replaced == null
            || simulation.nanos() < host.excusedUntil
            || replaced.plusMillis(100).compareTo(host.renewedAt) > 0,
        "%s starts old settings",
        host);
  }

  /** A deletion can still overtake the enrollment, until the first host has been admitted. */
  private void checkReservation() {
    check(
        admitted == null || detaching || !cluster.isReleased(array),
        "a reserved volume was deleted");
  }

  void onAdmitted(SimulatedSession session, Client client) {
    if (!cluster.clientWrites().isFenced(session)) {
      check(
          holders.indexOf(client.id()) >= holders.indexOf(admitted),
          "%s is admitted after its successor",
          client.name());
      admitted = client.id();
    }
  }

  /** Executes a write on the session's node, and returns whether it is acknowledged. */
  boolean write(SimulatedSession session, Client client, boolean readsFirst) {
    Runnable onEffect =
        () ->
            check(
                client.id().equals(admitted),
                "%s writes after its successor was admitted",
                client.name());
    return session.execute(device -> {
      if (readsFirst) {
        cluster.clientWrites().verify(session, device, 0);
      }
      cluster.clientWrites().write(session, device, 0, diskDelay, onEffect);
    });
  }

  // ---- The network

  private boolean isOpen(SimulatedCandidate from, SimulatedCandidate to) {
    return from.equals(to) || (from.sends && to.receives);
  }

  boolean answers(SimulatedCandidate client, SimulatedCandidate server) {
    return isOpen(client, server) && isOpen(server, client) && server.node().process().isRunning();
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
      SimulatedNodeProcess node = to.node();
      Runnable execute =
          () ->
              BackgroundTasks.onCompletion(
                  submit(node, requests),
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
      send(from, to, execute);
      return result;
    };
  }

  // ---- Operators and faults

  /** Executes a request on the node of the given host. */
  FailoverReply execute(SimulatedCandidate on, FailoverRequest request) {
    var reply = submit(on.node(), List.of(request));
    await("a command returns", Duration.ofSeconds(6), reply::isDone);
    return reply.resultNow().getFirst();
  }

  /** Passes requests to a node. The result never completes if the node is killed. */
  CompletableFuture<List<FailoverReply>> submit(
      SimulatedNodeProcess node, List<FailoverRequest> requests) {
    return Await.start(
            node.env().io(),
            () ->
                SimulatedSession.failoverOf(node)
                    .orElseThrow(() -> new IOException("connection refused")))
        .thenCompose(service -> service.execute(requests));
  }

  void stopZooKeeper(Duration time) {
    cluster.zooKeeper().stop();
    simulation.after(time, cluster.zooKeeper()::start);
  }

  /** Erases ZooKeeper, and then restarts the nodes and adopts the volume as an operator must. */
  void eraseZooKeeper() {
    cluster.log("ZooKeeper is erased");
    cluster.eraseZooKeeperImmediately();
    try {
      cluster.await("the nodes run", () -> cluster.liveNodes().size() == hosts.size());
      cluster.adopt(volume, Optional.of(array));
      cluster.execute(node -> node.startByOperator(volume, true));
    } catch (IOException e) {
      throw new AssertionError(e);
    }
  }

  /** Removes only the failover record from ZooKeeper. */
  void removeRecord() {
    String path = "/failover/" + array;
    SimulatedZooKeeper servers = cluster.zooKeeper();
    Store operator = servers.connect(simulation.node("operator"), cluster.timing().session());
    CompletableFuture<CommitResult> removal;
    do {
      removal =
          operator.commit(
              List.of(new StoreOp.Delete(path, servers.peek(path).orElseThrow().version())));
      await("ZooKeeper responds", Duration.ofSeconds(1), removal::isDone);
    } while (!(removal.resultNow() instanceof CommitResult.Committed));
  }

  void isolate(SimulatedCandidate host, Duration time, boolean sends, boolean receives) {
    host.setNetwork(sends, receives);
    simulation.after(time, () -> host.setNetwork(true, true));
  }

  void pause(SimulatedNode process, Duration time) {
    if (process.isRunning()) {
      process.pause();
      simulation.after(
          time,
          () -> {
            // A process that ran while its host's clock is stopped would later see it go back.
            if (hosts.stream().noneMatch(host -> host.hasFrozen(process))) {
              process.resume();
            }
          });
    }
  }

  /** Most faults hit the holder. */
  @Override
  public void injectRandomEvent() {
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
    faultsEnd = Comparators.max(faultsEnd, simulation.time().plus(time).plusSeconds(10));
    int kind = random.nextInt(14);
    cluster.log("failover event %d at %s for %s", kind, host, time);
    switch (kind) {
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
      case 5 -> {
        host.node().process().kill();
        simulation.after(Duration.ofSeconds(2), host::restartNode);
      }
      case 6 -> pause(host.node().process(), time);
      case 7 -> host.supervisor.kill();
      case 8 -> pause(host.supervisor, time);
      case 9 -> stopZooKeeper(time);
      case 10 -> host.node().dropZooKeeperResponse();
      case 11 -> {
        diskDelay = below(Duration.ofSeconds(25));
        replyDelay = below(Duration.ofSeconds(5));
        simulation.after(time, () -> diskDelay = replyDelay = Duration.ZERO);
      }
      case 12 -> {
        var left = host.lease.handOver();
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
        var _ = submit(host.node(), List.of(move(Optional.empty(), false)));
      }
    }
  }

  @Override
  public void awaitService() {
    run(Comparators.max(Duration.ZERO, faultsEnd.minus(simulation.time())));
    await(
        "a host serves",
        Duration.ofMinutes(3),
        () -> cluster.isReleased(array) || hosts.stream().anyMatch(SimulatedCandidate::serves));
    if (!cluster.isReleased(array)) {
      awaitCalm(Timeouts.FAILOVER_ABSTENTION.plusMinutes(2));
    }
  }

  @Override
  public void detach() {
    // A real unmount waits for its writes, and therefore for a working session.
    if (hosts.stream()
        .anyMatch(host -> host.attachment != null && host.attachment.usesDeadSession())) {
      run(Timeouts.NODE_REQUEST);
      awaitService();
    }
    await(
        "the delayed writes have ended",
        Duration.ofMinutes(1),
        () -> !cluster.clientWrites().hasDelayedWrite(array));
    detaching = true;
    leave(true);
  }

  /** Makes all hosts leave without a handover, and optionally withdraw as candidates. */
  void leave(boolean forget) {
    hosts.forEach(host -> host.shuttingDown = true);
    var departures = hosts.stream().map(host -> host.lease.leave(forget, true)).toList();
    await(
        "the hosts have left",
        Duration.ofMinutes(1),
        () -> cluster.isReleased(array) || departures.stream().allMatch(Future::isDone));
    run(Duration.ofSeconds(1));
  }

  FailoverRequest.Move move(Optional<String> to, boolean force) {
    return new FailoverRequest.Move(array, random.nextLong(1, Long.MAX_VALUE), to, force);
  }

  /** Returns a request that replaces the units. */
  FailoverRequest.Configure change(String unit) {
    var next =
        new FailoverSettings(
            Optional.of("/data"),
            List.of(unit),
            Optional.empty(),
            Optional.empty(),
            record().sharedSettings().revision() + 1);
    return new FailoverRequest.Configure(array, next.toMap());
  }

  // ---- Observations

  /** Returns the record as it is stored now. */
  FailoverRecord record() {
    Optional<String> text =
        cluster.zooKeeper().peek("/failover/" + array).flatMap(ClusterTextRecordStore::textOf);
    try {
      if (!text.equals(recordText)) {
        recordText = text;
        record =
            text.isEmpty()
                ? FailoverRecord.NONE
                : FailoverCodec.decode(text.get(), FailoverRecord.class);
      }
      return record;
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
