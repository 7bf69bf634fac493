package io.mirrorctl.dlm.lock;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.lock.History.Detail;
import io.mirrorctl.dlm.lock.History.Event;
import io.mirrorctl.dlm.member.Heartbeat;
import io.mirrorctl.dlm.member.HoldCause;
import io.mirrorctl.dlm.member.JoinResult;
import io.mirrorctl.dlm.member.MemberPorts;
import io.mirrorctl.dlm.member.MemberSettings;
import io.mirrorctl.dlm.member.Membership;
import io.mirrorctl.dlm.member.MembershipListener;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import io.mirrorctl.dlm.zookeeper.ZooKeeperStore;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.SplittableRandom;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;

/**
 * A process with a few real nodes that take locks at random until a set time, and then take every
 * lock once more. It writes its history to standard output, line by line. Whenever an incarnation
 * of a node ends, a new one joins.
 */
public final class LockChild {
  static final String DONE = "done";

  private static final Duration JOIN_TIMEOUT = Duration.ofMinutes(2);
  private static final Duration DIAGNOSTICS_INTERVAL = Duration.ofSeconds(30);
  private static final Duration LEASE_RECORD_INTERVAL = Duration.ofMillis(50);
  private static final LockspaceSettings SETTINGS =
      new LockspaceSettings(16, Map.of("test", "real nodes"));

  private LockChild() {}

  /**
   * Runs the process. The arguments are the connect string, the end of the random phase on the
   * monotonic clock, the seed and the node numbers.
   */
  public static void main(String[] arguments) throws InterruptedException {
    String servers = arguments[0];
    long end = Long.parseLong(arguments[1]);
    SplittableRandom random = new SplittableRandom(Long.parseLong(arguments[2]));
    List<NodeRunner> runners = new ArrayList<>();
    for (int i = 3; i < arguments.length; i++) {
      runners.add(new NodeRunner(servers, Integer.parseInt(arguments[i]), end, random.split()));
    }
    for (NodeRunner runner : runners) {
      runner.finished.join();
    }
    System.out.println(DONE);
    System.out.flush();
    Thread.sleep(Duration.ofMinutes(10));
  }

  private static void print(Event event) {
    System.out.println(HistoryLines.line(event));
  }

  /** The successive incarnations of one node number. */
  private static final class NodeRunner {
    final CompletableFuture<Void> finished = new CompletableFuture<>();
    private final String servers;
    private final int number;
    private final long end;
    private final SplittableRandom random;
    private final Loop loop;

    private Optional<Incarnation> current = Optional.empty();

    NodeRunner(String servers, int number, long end, SplittableRandom random) {
      this.servers = servers;
      this.number = number;
      this.end = end;
      this.random = random;
      loop =
          Loop.start(
              "node " + number,
              (_, e) -> {
                e.printStackTrace(System.out);
                Runtime.getRuntime().halt(3);
              });
      loop.execute(this::begin);
      loop.after(
          Duration.ofNanos(end - System.nanoTime()).plus(DIAGNOSTICS_INTERVAL),
          this::printDiagnostics);
    }

    private void begin() {
      current = Optional.of(new Incarnation(this));
      current.get().join();
    }

    /** Prints diagnostics that help to explain a slow run. */
    private void printDiagnostics() {
      if (!finished.isDone()) {
        current.ifPresent(Incarnation::printDiagnostics);
        loop.after(DIAGNOSTICS_INTERVAL, this::printDiagnostics);
      }
    }
  }

  /** One membership and its worker. */
  private static final class Incarnation implements LockWorker.Host, MembershipListener {
    private final NodeRunner runner;
    private final Membership membership;
    private LockWorker worker;
    private long incarnation;
    private boolean draining;
    private boolean ended;

    Incarnation(NodeRunner runner) {
      this.runner = runner;
      MemberPorts ports =
          MemberPorts.of(
              runner.loop,
              Env.system(),
              timeout ->
                  ZooKeeperStore.connect(
                          ZooKeeperOptions.of(runner.servers, "/real").withSessionTimeout(timeout),
                          runner.loop)
                      .thenApply(store -> store),
              this);
      membership =
          Membership.of(MemberSettings.of(runner.number).with(new Heartbeat(200, 2, 10)), ports);
    }

    void join() {
      var _ =
          membership
              .join(JOIN_TIMEOUT)
              .thenAccept(result -> {
                if (result instanceof JoinResult.Joined) {
                  incarnation = membership.standing().incarnation();
                  worker = new LockWorker(this, this::record, runner.random.split());
                  recordLease();
                  worker.join();
                  watch();
                } else {
                  rejoin();
                }
              });
    }

    void printDiagnostics() {
      System.out.printf(
          "late: %s, over %s, worker %s, lease %s%n",
          name(), ended, worker, membership.lease().remaining());
      var _ = membership.diagnostics().thenAccept(System.out::println);
    }

    private void rejoin() {
      if (!ended) {
        ended = true;
        runner.loop.after(Duration.ofMillis(200), runner::begin);
      }
    }

    private void record(Detail what) {
      long now = System.nanoTime();
      if (!ended || what instanceof Detail.Terminated) {
        print(new Event(now, name(), what));
      }
    }

    /** Records how long this node's locks remain valid. */
    private void recordLease() {
      if (!ended) {
        record(new Detail.Lease(System.nanoTime() + membership.lease().remaining().toNanos()));
        runner.loop.after(LEASE_RECORD_INTERVAL, this::recordLease);
      }
    }

    /** Detects the end of the random phase and the completion of all work. */
    private void watch() {
      if (ended) {
        return;
      }
      if (worker.isHalted()) {
        membership.close();
        rejoin();
        return;
      }
      boolean late = System.nanoTime() > runner.end;
      if (late && !draining) {
        draining = true;
        worker.stopWorking();
      } else if (late && worker.isIdle() && !worker.isServing()) {
        worker.acquireEachLockOnce();
      } else if (late && worker.isServed()) {
        runner.finished.complete(null);
      }
      runner.loop.after(Duration.ofMillis(100), this::watch);
    }

    @Override
    public String name() {
      return "node " + runner.number + " " + incarnation;
    }

    @Override
    public long number() {
      return incarnation;
    }

    @Override
    public Loop loop() {
      return runner.loop;
    }

    @Override
    public CompletableFuture<JoinOutcome> join(LockspaceListener listener) {
      return Lockspace.join(
          new Lockspace.Node(membership.store(), runner.loop, Env.system(), membership.standing()),
          "space",
          SETTINGS,
          listener);
    }

    @Override
    public void entered(Lockspace lockspace) {
      membership.onViewChange(lockspace::nodesGone);
      lockspace.nodesGone();
    }

    @Override
    public void left() {
      var _ = membership.leave().thenRun(this::rejoin);
    }

    @Override
    public CompletionStage<Void> holdIo(HoldCause cause) {
      return CompletableFuture.completedFuture(null);
    }

    @Override
    public CompletionStage<Void> halted(io.mirrorctl.dlm.member.HaltCode code, String text) {
      if (worker != null) {
        worker.halted(text);
      }
      rejoin();
      return CompletableFuture.completedFuture(null);
    }
  }
}
