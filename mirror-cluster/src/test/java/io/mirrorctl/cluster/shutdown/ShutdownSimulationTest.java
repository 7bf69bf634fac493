package io.mirrorctl.cluster.shutdown;

import static io.mirrorctl.cluster.shutdown.ShutdownStage.ATTACHMENTS;
import static io.mirrorctl.cluster.shutdown.ShutdownStage.NODES;
import static io.mirrorctl.cluster.shutdown.ShutdownStage.SERVERS;
import static java.time.Duration.ZERO;
import static java.time.Duration.ofHours;
import static java.time.Duration.ofMillis;
import static java.time.Duration.ofSeconds;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.Seeds;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.dlm.simulation.SimulatedNode;
import io.mirrorctl.dlm.simulation.SimulatedStoreClient;
import io.mirrorctl.dlm.simulation.SimulatedStoreClient.CommitOutcome;
import io.mirrorctl.dlm.simulation.SimulatedZooKeeper;
import io.mirrorctl.dlm.simulation.Simulation;
import io.mirrorctl.dlm.store.Store;
import java.time.Duration;
import java.util.ArrayList;
import java.util.EnumMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletionStage;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/**
 * Shuts simulated hosts down under seeded schedules. The first three hosts run ZooKeeper, which
 * loses its majority when two of them have stopped. All times are virtual.
 */
@ExtendWith(SuppressLogging.class)
class ShutdownSimulationTest {
  private static final Duration SESSION = ofSeconds(9);
  private static final Duration SLOW = ofSeconds(30);

  private Simulation simulation;
  private SimulatedZooKeeper zookeeper;
  private List<Host> hosts;

  private final class Host {
    final SimulatedNode node;
    final ShutdownSequencer sequencer;
    final Map<ShutdownStage, Duration> stopping = new EnumMap<>(ShutdownStage.class);
    final Map<ShutdownStage, Duration> stopped = new EnumMap<>(ShutdownStage.class);
    SimulatedStoreClient store;
    Duration began;

    Host(String name) {
      node = simulation.node(name);
      sequencer = new ShutdownSequencer(name, this::connect, node.loop(), node.env());
    }

    private CompletionStage<Store> connect() {
      return zookeeper
          .connectAsync(node, SESSION)
          .thenApply(opened -> store = (SimulatedStoreClient) opened);
    }

    /** Runs the steps that the systemd units run. */
    void shutDown(Duration delay, Duration attachments, Duration nodes) {
      Runnable stopServers = () -> stop(SERVERS, ofMillis(random(100)), this::powerOff);
      Runnable stopNodes = () -> stop(NODES, nodes, stopServers);
      simulation.after(
          delay,
          () -> {
            began = simulation.time();
            BackgroundTasks.onSuccess(
                sequencer.announce(), _ -> take(ATTACHMENTS, attachments, stopNodes));
          });
    }

    private void stop(ShutdownStage stage, Duration time, Runnable next) {
      BackgroundTasks.onSuccess(sequencer.awaitTurn(stage), _ -> take(stage, time, next));
    }

    private void take(ShutdownStage stage, Duration time, Runnable next) {
      stopping.put(stage, simulation.time());
      simulation.after(
          time,
          () -> {
            stopped.put(stage, simulation.time());
            sequencer.markStopped(stage);
            next.run();
          });
    }

    void powerOff() {
      node.kill();
      if (hosts.stream().limit(3).filter(host -> host.node.isKilled()).count() == 2) {
        zookeeper.stop();
      }
    }

    /** Returns how long after the beginning of the shutdown the last stage began to stop. */
    Duration delay() {
      return stopping.get(SERVERS).minus(began);
    }
  }

  private void forEachSeed(int seeds, Runnable scenario) {
    Seeds.of(seeds)
        .forEach(seed -> {
          simulation = new Simulation(seed);
          zookeeper =
              new SimulatedZooKeeper(simulation)
                  .latency(ofMillis(1), ofMillis(5))
                  .waitFullTimeout();
          hosts = IntStream.range(0, 3 + random(3)).mapToObj(n -> new Host("h" + n)).toList();
          simulation.run(ofSeconds(20));
          scenario.run();
        });
  }

  private int random(int bound) {
    return simulation.random().nextInt(bound);
  }

  private int zeroOrRandom(int bound) {
    return random(2) * random(bound);
  }

  private Host anyHost() {
    return hosts.get(random(hosts.size()));
  }

  private void awaitPowerOff(List<Host> expected) {
    assertThat(
            simulation.runUntil(
                () -> expected.stream().allMatch(host -> host.node.isKilled()), ofSeconds(400)))
        .as("every wait is limited, %s", simulation)
        .isTrue();
  }

  private void assertOrder(List<Host> announcing) {
    for (Host host : announcing) {
      for (Host other : announcing) {
        assertThat(host.stopping.get(NODES))
            .as("nodes stop after all attachments, %s", simulation)
            .isGreaterThanOrEqualTo(other.stopped.get(ATTACHMENTS));
        assertThat(host.stopping.get(SERVERS))
            .as("servers stop after all nodes, %s", simulation)
            .isGreaterThanOrEqualTo(other.stopped.get(NODES));
      }
    }
  }

  /** Lets all hosts begin within 2 s. The host with the slow service begins last. */
  private void shutDownAll(Host slow, Duration serviceTime) {
    for (Host host : hosts) {
      Duration nodes = ofMillis(zeroOrRandom(3000));
      if (host == slow) {
        host.shutDown(ofSeconds(2), serviceTime, nodes);
      } else {
        host.shutDown(ofMillis(zeroOrRandom(2000)), ofMillis(zeroOrRandom(900)), nodes);
      }
    }
  }

  @Test
  void hostsThatBeginWithinTwoSecondsStopInOrder() {
    forEachSeed(
        240,
        () -> {
          shutDownAll(anyHost(), ofSeconds(zeroOrRandom(100)));
          awaitPowerOff(hosts);
          assertOrder(hosts);
        });
  }

  @Tag("slow")
  @Test
  void theOrderSurvivesAnElectionAndLostResponses() {
    forEachSeed(
        360,
        () -> {
          Host slow = anyHost();
          shutDownAll(slow, SLOW);
          // If the last announcement itself is lost, its repetition comes too late.
          Host unlucky = anyHost();
          int commit = unlucky == slow ? 2 + random(2) : 1 + random(3);
          CommitOutcome[] outcomes = CommitOutcome.values();
          unlucky.store.dropResponse(commit, outcomes[random(outcomes.length)]);
          // An election during the window hides announcements until the window has ended.
          Duration election = ofMillis(random(2) == 0 ? random(3000) : 5000 + random(20_000));
          simulation.after(election, zookeeper::stop);
          simulation.after(election.plusMillis(random(4000)), zookeeper::start);
          awaitPowerOff(hosts);
          assertOrder(hosts);
        });
  }

  @Test
  void aHostWhoseSessionHasExpiredStillTakesPart() {
    forEachSeed(
        60,
        () -> {
          Host slow = hosts.getLast();
          zookeeper.expire(slow.store.sessionId());
          simulation.run(ofSeconds(15));
          shutDownAll(slow, SLOW);
          simulation.after(ofSeconds(10), () -> zookeeper.expire(hosts.get(0).store.sessionId()));
          awaitPowerOff(hosts);
          assertOrder(hosts);
        });
  }

  @Test
  void aSingleRebootTakesLessThanThreeSecondsLonger() {
    forEachSeed(
        120,
        () -> {
          if (random(2) == 0) {
            zookeeper.stop();
            simulation.run(ofSeconds(30));
          }
          Host host = anyHost();
          host.shutDown(ZERO, ZERO, ZERO);
          awaitPowerOff(List.of(host));
          assertThat(host.delay()).as("a single reboot, %s", simulation).isLessThan(ofSeconds(3));
        });
  }

  @Test
  void aHostThatLosesPowerDelaysTheOthersOnlyUntilItsSessionExpires() {
    forEachSeed(
        60,
        () -> {
          Host slow = anyHost();
          shutDownAll(slow, ofHours(1));
          simulation.after(ofSeconds(10), slow::powerOff);
          simulation.after(ofSeconds(12), () -> new Host(slow.node.name()));
          awaitPowerOff(hosts);
          for (Host host : others(slow)) {
            assertThat(host.delay()).as("a dead host, %s", simulation).isLessThan(ofSeconds(45));
          }
        });
  }

  @Test
  void aHungHostDelaysTheOthersOnlyUntilTheLimit() {
    forEachSeed(
        24,
        () -> {
          Host hung = anyHost();
          shutDownAll(hung, ofHours(1));
          awaitPowerOff(others(hung));
          assertOrder(others(hung));
          for (Host host : others(hung)) {
            assertThat(host.stopping.get(NODES).minus(host.began))
                .isBetween(NODES.limit().minusSeconds(1), NODES.limit().plusSeconds(1));
            assertThat(host.delay()).isLessThan(SERVERS.limit().plusSeconds(1));
          }
        });
  }

  @Test
  void hostsThatLoseZooKeeperDoNotWaitUntilTheLimit() {
    forEachSeed(
        60,
        () -> {
          Host slow = anyHost();
          shutDownAll(slow, ofHours(1));
          simulation.after(ofMillis(random(10_000)), zookeeper::stop);
          awaitPowerOff(others(slow));
          for (Host host : others(slow)) {
            assertThat(host.delay()).as("no ZooKeeper, %s", simulation).isLessThan(ofSeconds(40));
          }
        });
  }

  @Test
  void theLastHostDoesNotWaitForZooKeeperToReturn() {
    forEachSeed(
        24,
        () -> {
          Host last = anyHost();
          last.shutDown(ZERO, SLOW, ZERO);
          simulation.after(ofSeconds(20), zookeeper::stop);
          awaitPowerOff(List.of(last));
          assertThat(last.delay()).as("the last host, %s", simulation).isLessThan(ofSeconds(31));
        });
  }

  @Test
  void aCancelledShutdownDelaysNoOtherHost() {
    forEachSeed(
        24,
        () -> {
          hosts.get(0).shutDown(ZERO, ofHours(1), ZERO);
          simulation.after(ofSeconds(5), hosts.get(0).sequencer::close);
          hosts.get(1).shutDown(ofSeconds(6), ZERO, ZERO);
          awaitPowerOff(List.of(hosts.get(1)));
          assertThat(hosts.get(1).delay()).isLessThan(ofSeconds(3));
        });
  }

  private List<Host> others(Host host) {
    List<Host> others = new ArrayList<>(hosts);
    others.remove(host);
    return others;
  }
}
