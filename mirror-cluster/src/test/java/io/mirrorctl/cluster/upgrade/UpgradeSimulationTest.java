package io.mirrorctl.cluster.upgrade;

import static java.time.Duration.ofHours;
import static java.time.Duration.ofMillis;
import static java.time.Duration.ofSeconds;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.Seeds;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.simulation.SimulatedNode;
import io.mirrorctl.dlm.simulation.SimulatedStoreClient;
import io.mirrorctl.dlm.simulation.SimulatedStoreClient.CommitOutcome;
import io.mirrorctl.dlm.simulation.SimulatedZooKeeper;
import io.mirrorctl.dlm.simulation.Simulation;
import io.mirrorctl.dlm.store.Store;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.function.BooleanSupplier;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/**
 * Upgrades simulated hosts at the same time under seeded schedules. Each host restarts three
 * services. A restart begins with a delay, during which the other hosts still see the host as up,
 * and continues if its command is killed. All times are virtual.
 */
@ExtendWith(SuppressLogging.class)
class UpgradeSimulationTest {
  private static final Duration SESSION = ofSeconds(9);
  private static final int SERVICES = 3;
  private static final String GOAL = "services";

  private Simulation simulation;
  private SimulatedZooKeeper zookeeper;
  private List<Host> hosts;

  /** Whether the verdict notices that another host is down, as it does in a small cluster. */
  private boolean verdictSeesOutages;

  private final class Host {
    final String name;
    SimulatedNode process;
    SimulatedStoreClient store;
    BooleanSupplier obstructed = () -> false;
    Runnable onRestart = () -> {};
    int restarted;
    int stopping;
    int down;
    boolean finished;

    Host(String name) {
      this.name = name;
    }

    void startCommand() {
      SimulatedNode own = simulation.node(name);
      process = own;
      Env env = own.threadedEnv();
      Loop loop = env.loops().start(name, (_, e) -> fail(e));
      var session = new TurnSession(() -> connect(own, loop));
      var taker = new TurnTaker(name, session, this::unreached, env);
      env.io()
          .execute(() -> {
            try {
              while (restarted < SERVICES) {
                while (!taker.tryPermit(() -> verdict(env)).isEmpty()) {
                  env.sleep(ofSeconds(1));
                }
                restart();
                env.sleep(ofMillis(random(5000)));
              }
              while (!taker.tryFinish().isEmpty()) {
                env.sleep(ofSeconds(1));
              }
              assertThat(isBusy())
                  .as("a command ends after the recovery, %s", simulation)
                  .isFalse();
              finished = true;
              session.close();
            } catch (IOException | InterruptedException | AssertionError e) {
              fail(e);
            }
          });
    }

    private CompletableFuture<Store> connect(SimulatedNode own, Loop loop) {
      return zookeeper
          .connectAsync(own, loop, SESSION)
          .<Store>thenApply(opened -> store = (SimulatedStoreClient) opened)
          .toCompletableFuture();
    }

    private TurnTaker.Verdict verdict(Env env) throws InterruptedException {
      boolean wait =
          obstructed.getAsBoolean()
              || (verdictSeesOutages
                  && hosts.stream().anyMatch(other -> other != this && other.down > 0));
      env.sleep(ofMillis(random(3000)));
      return new TurnTaker.Verdict(wait ? List.of("not now") : List.of(), Set.of(GOAL));
    }

    private List<String> unreached(Set<String> goals) {
      return goals.contains(GOAL) && isBusy() ? List.of("recovering") : List.of();
    }

    private void restart() {
      assertThat(hosts.stream().filter(other -> other != this && other.isBusy()))
          .as("never two hosts down by upgrade, %s", simulation)
          .isEmpty();
      restarted++;
      stopping++;
      simulation.after(
          ofMillis(random(20_000)),
          () -> {
            stopping--;
            down++;
            simulation.after(ofMillis(random(120_000)), () -> down--);
          });
      onRestart.run();
    }

    boolean isBusy() {
      return stopping + down > 0;
    }

    @Override
    public String toString() {
      return name;
    }
  }

  private void forEachSeed(int seeds, Runnable scenario) {
    Seeds.of(seeds)
        .forEach(seed -> {
          simulation = new Simulation(seed);
          zookeeper = new SimulatedZooKeeper(simulation).latency(ofMillis(1), ofMillis(50));
          hosts = IntStream.range(0, 3 + random(2)).mapToObj(n -> new Host("h" + n)).toList();
          verdictSeesOutages = true;
          scenario.run();
        });
  }

  /** Fails the run from one of its threads. */
  private void fail(Throwable failure) {
    simulation.after(
        Duration.ZERO,
        () -> {
          throw new AssertionError(failure.getMessage(), failure);
        });
  }

  private int random(int bound) {
    return simulation.random().nextInt(bound);
  }

  private void awaitEnd(List<Host> expected) {
    assertThat(
            simulation.runUntil(
                () -> expected.stream().allMatch(host -> host.finished), ofHours(1)))
        .as("all hosts finish, %s", simulation)
        .isTrue();
    assertThat(zookeeper.peek(TurnState.PATH).orElseThrow().data())
        .as("the turn is free at the end, %s", simulation)
        .isEqualTo(TurnRecord.FREE.encode());
  }

  private void loseAResponse(Host host) {
    if (host.store != null) {
      CommitOutcome[] outcomes = CommitOutcome.values();
      host.store.dropResponse(1 + random(2), outcomes[random(outcomes.length)]);
    }
  }

  private void killAndRepeat(Host host, Duration delay) {
    if (!host.finished && !host.process.isKilled()) {
      host.process.kill();
      simulation.after(delay, host::startCommand);
    }
  }

  private void pause(SimulatedNode process, Duration time) {
    if (process.isRunning()) {
      process.pause();
      simulation.after(
          time,
          () -> {
            if (!process.isKilled()) {
              process.resume();
            }
          });
    }
  }

  /** The verdict is always favorable here, so only the reservation keeps the hosts apart. */
  @Tag("slow")
  @Test
  void theTurnSurvivesLostResponsesRestartsOfZooKeeperAndOfTheCommand() {
    forEachSeed(
        120,
        () -> {
          verdictSeesOutages = false;
          for (Host host : hosts) {
            host.startCommand();
            host.onRestart =
                () -> {
                  switch (random(5)) {
                    case 0 -> loseAResponse(host);
                    case 1 -> zookeeper.expire(host.store.sessionId());
                    case 2 ->
                        simulation.after(
                            ofMillis(1), () -> killAndRepeat(host, ofSeconds(random(20))));
                    case 3 -> {
                      zookeeper.stop();
                      simulation.after(ofSeconds(random(20)), zookeeper::start);
                    }
                    default -> loseAResponse(hosts.get(random(hosts.size())));
                  }
                };
          }
          awaitEnd(hosts);
        });
  }

  @Test
  void allHostsFinishDespiteKillsAndLongPauses() {
    forEachSeed(
        120,
        () -> {
          hosts.forEach(Host::startCommand);
          for (int i = 0; i < 12; i++) {
            Host host = hosts.get(random(hosts.size()));
            simulation.after(
                ofMillis(random(400_000)),
                () -> {
                  switch (random(3)) {
                    case 0 -> loseAResponse(host);
                    case 1 -> killAndRepeat(host, ofSeconds(random(200)));
                    default -> pause(host.process, ofSeconds(random(200)));
                  }
                });
          }
          awaitEnd(hosts);
        });
  }

  @Test
  void theOthersContinueAfterACommandHasDied() {
    forEachSeed(
        60,
        () -> {
          Host victim = hosts.getFirst();
          victim.onRestart = () -> simulation.after(ofMillis(1), victim.process::kill);
          victim.startCommand();
          assertThat(simulation.runUntil(() -> victim.restarted > 0, ofHours(1))).isTrue();
          List<Host> others = hosts.subList(1, hosts.size());
          others.forEach(Host::startCommand);
          awaitEnd(others);
        });
  }

  /** The holder is paused after ZooKeeper has applied its commit, until another host is down. */
  @Test
  void aPausedHolderDoesNotUseItsOldPermission() {
    forEachSeed(
        60,
        () -> {
          Host paused = hosts.getFirst();
          Host other = hosts.get(1);
          paused.startCommand();
          assertThat(
                  simulation.runUntil(() -> zookeeper.peek(TurnState.PATH).isPresent(), ofHours(1)))
              .isTrue();
          paused.process.pause();
          other.startCommand();
          assertThat(simulation.runUntil(() -> other.restarted > 0, ofHours(1))).isTrue();
          paused.process.resume();
          awaitEnd(List.of(paused, other));
        });
  }

  @Test
  void aHostThatWaitsLetsTheHostThatItNeedsGoFirst() {
    forEachSeed(
        60,
        () -> {
          Host waiting = hosts.getFirst();
          Host needed = hosts.get(1);
          int obstructedFrom = random(SERVICES);
          waiting.obstructed = () -> waiting.restarted >= obstructedFrom && !needed.finished;
          waiting.startCommand();
          simulation.run(ofSeconds(10));
          needed.startCommand();
          awaitEnd(List.of(waiting, needed));
        });
  }
}
