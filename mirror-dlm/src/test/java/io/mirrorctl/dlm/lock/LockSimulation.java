package io.mirrorctl.dlm.lock;

import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.lock.LockRig.RigNode;
import io.mirrorctl.dlm.simulation.SimulatedNode;
import io.mirrorctl.dlm.simulation.SimulatedStoreClient;
import io.mirrorctl.dlm.store.Store;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.SplittableRandom;
import java.util.concurrent.CompletableFuture;
import java.util.function.UnaryOperator;
import java.util.stream.Collectors;

/**
 * One seeded simulation run in which a few nodes acquire, convert, cancel and release locks.
 * Meanwhile the nodes pause, die, lose connections and sessions, are ejected, leave and join, and
 * the responses to commits are lost. At the end the faults stop, and every request must be granted.
 */
final class LockSimulation {
  static final List<String> RESOURCES = List.of("r0", "r1", "r2");

  /** A resource whose value block is not used. */
  static final String WITHOUT_VALUE = "r2";

  private static final Duration BUSY_TIME = Duration.ofSeconds(12);
  private static final Duration LONG = Duration.ofMinutes(2);
  private static final int MAX_NODES = 5;

  private final long seed;
  private final LockRig rig;
  private final SplittableRandom random;
  private final History history = new History();
  private final List<LockWorker> workers = new ArrayList<>();
  private final Map<LockWorker, RigNode> workerNodes = new HashMap<>();

  LockSimulation(long seed, UnaryOperator<Store> storeWrapper) {
    this.seed = seed;
    rig = new LockRig(seed);
    rig.storeWrapper = storeWrapper;
    rig.session = Duration.ofSeconds(3);
    rig.maxNotificationDelay = Duration.ofMillis(200);
    random = rig.simulation.random();
  }

  /** Runs the simulation and returns the violations found. */
  List<String> run() {
    int nodes = random.nextInt(2, 5);
    for (int i = 0; i < nodes; i++) {
      startWorker();
    }
    int faults = random.nextInt(8);
    for (int i = 0; i < faults; i++) {
      rig.simulation.after(randomDelay(BUSY_TIME), this::injectFault);
    }
    detectDeaths();
    rig.simulation.run(BUSY_TIME);
    stopFaults();
    List<String> violations = new ArrayList<>(checkLiveness());
    violations.addAll(HistoryChecker.check(history.events()));
    return violations;
  }

  private Duration randomDelay(Duration max) {
    return Duration.ofMillis(random.nextLong(max.toMillis()));
  }

  private void startWorker() {
    WorkerHost host = new WorkerHost(rig.node());
    LockWorker worker = new LockWorker(host, host::record, random.split());
    workerNodes.put(worker, host.node());
    workers.add(worker);
    worker.join();
  }

  /** A simulated node that hosts a worker. */
  private final class WorkerHost implements LockWorker.Host {
    private final RigNode node;

    WorkerHost(RigNode node) {
      this.node = node;
    }

    RigNode node() {
      return node;
    }

    void record(History.Detail what) {
      history.add(rig.simulation.nanos(), name(), what);
    }

    @Override
    public String name() {
      return "node " + node.node();
    }

    @Override
    public long number() {
      return node.node();
    }

    @Override
    public Loop loop() {
      return node.node.loop();
    }

    @Override
    public CompletableFuture<JoinOutcome> join(LockspaceListener listener) {
      return node.join(LockRig.SETTINGS, listener);
    }

    @Override
    public void entered(Lockspace lockspace) {
      node.lockspace = lockspace;
    }

    @Override
    public void left() {
      rig.declareDead(node);
    }
  }

  private RigNode node(LockWorker worker) {
    return workerNodes.get(worker);
  }

  private List<LockWorker> alive() {
    return workers.stream().filter(worker -> !rig.isGone(node(worker))).toList();
  }

  /**
   * Simulates the membership service: a node that has lost its session is declared dead some time
   * later.
   */
  private void detectDeaths() {
    for (LockWorker worker : alive()) {
      RigNode node = node(worker);
      if (node.node.isKilled() || !rig.servers.isAlive(node.store.sessionId())) {
        rig.simulation.after(randomDelay(Duration.ofSeconds(1)), () -> declareDead(worker));
      }
    }
    rig.simulation.after(Duration.ofMillis(200), this::detectDeaths);
  }

  private void declareDead(LockWorker worker) {
    if (!rig.isGone(node(worker))) {
      worker.recordTermination();
      rig.declareDead(node(worker));
    }
  }

  private void injectFault() {
    List<LockWorker> alive = alive();
    if (alive.isEmpty()) {
      startWorker();
      return;
    }
    LockWorker worker = alive.get(random.nextInt(alive.size()));
    SimulatedNode node = node(worker).node;
    SimulatedStoreClient store = node(worker).store;
    switch (random.nextInt(9)) {
      case 0 -> store.dropConnection();
      case 1, 2 -> {
        SimulatedStoreClient.CommitOutcome[] fates = SimulatedStoreClient.CommitOutcome.values();
        store.dropResponse(random.nextInt(1, 6), fates[random.nextInt(fates.length)]);
      }
      case 3 -> {
        node.cut();
        rig.simulation.after(randomDelay(Duration.ofSeconds(6)), node::restore);
      }
      case 4 -> {
        node.pause();
        rig.simulation.after(randomDelay(Duration.ofSeconds(6)), node::resume);
      }
      case 5 -> {
        worker.recordTermination();
        node.kill();
      }
      case 6 -> {
        Duration lease = randomDelay(Duration.ofSeconds(4));
        var _ =
            node(worker)
                .eject()
                .thenRun(() -> rig.simulation.after(lease, () -> declareDead(worker)));
      }
      case 7 -> rig.servers.expire(store.sessionId());
      default -> {
        if (alive.size() < MAX_NODES) {
          startWorker();
        }
      }
    }
  }

  private void stopFaults() {
    for (LockWorker worker : workers) {
      node(worker).node.restore();
      node(worker).node.resume();
      worker.stopWorking();
    }
  }

  /** Waits until all workers are idle, and then checks that each can acquire its locks. */
  private List<String> checkLiveness() {
    if (alive().isEmpty()) {
      startWorker();
      workers.getLast().stopWorking();
    }
    if (!rig.simulation.runUntil(() -> alive().stream().allMatch(LockWorker::isIdle), LONG)) {
      return List.of("I9: not quiet: " + alive().stream().filter(w -> !w.isIdle()).toList());
    }
    for (LockWorker worker : alive()) {
      worker.acquireEachLockOnce();
      if (random.nextInt(3) == 0) {
        SimulatedNode node = node(worker).node;
        rig.simulation.after(randomDelay(Duration.ofMillis(100)), node::cut);
        rig.simulation.after(Duration.ofMillis(300), node::restore);
      }
    }
    if (!rig.simulation.runUntil(() -> alive().stream().allMatch(LockWorker::isServed), LONG)) {
      return List.of("I9: not served: " + alive().stream().filter(w -> !w.isServed()).toList());
    }
    return List.of();
  }

  /** Returns a log of the run, for diagnosing a failure. */
  String trace() {
    return history.events().stream().map(History.Event::toString).collect(Collectors.joining("\n"));
  }

  @Override
  public String toString() {
    return "seed %d".formatted(seed);
  }
}
