package io.mirrorctl.node.daemon.failover;

import static java.time.Duration.ofMinutes;
import static java.time.Duration.ofSeconds;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.Seeds;
import io.mirrorctl.nbd.failover.FailoverReply;
import io.mirrorctl.nbd.failover.FailoverReply.Refusal;
import io.mirrorctl.nbd.failover.FailoverRequest;
import io.mirrorctl.nbd.failover.FailoverSettings;
import io.mirrorctl.node.simulation.SimulatesNodes;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.function.BiConsumer;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

/** Changes the settings in a {@link FailoverSimulation}, which detects a start with old ones. */
@Tag("slow")
@SimulatesNodes
class FailoverSettingsSimulationTest {
  private static void run(BiConsumer<FailoverSimulation, SimulatedCandidate> scenario) {
    for (int run = 0; run < Seeds.count(12); run++) {
      var world = FailoverSimulation.start(Seeds.first() + run);
      scenario.accept(world, world.holder());
    }
  }

  private static void accept(
      FailoverSimulation world, SimulatedCandidate on, FailoverRequest request) {
    assertThat(world.execute(on, request)).isInstanceOf(FailoverReply.Accepted.class);
  }

  private static void assertRefused(FailoverReply reply, Refusal code) {
    assertThat(reply)
        .as("refusal")
        .isInstanceOfSatisfying(
            FailoverReply.Refused.class, refused -> assertThat(refused.code()).isEqualTo(code));
  }

  private static void awaitRevision(FailoverSimulation world, long revision) {
    world.await(
        "all hosts have the settings",
        ofMinutes(2),
        () -> world.hosts.stream().allMatch(host -> host.revision() == revision));
    world.awaitCalm(ofMinutes(2));
  }

  private static void powerOff(FailoverSimulation world, SimulatedCandidate host) {
    host.powerOff();
    world.run(FailoverSimulation.TAKEOVER.plusSeconds(5));
  }

  @Test
  void aChangeReachesAllHostsWithoutARestartAndAConcurrentOneIsRefused() {
    run((world, holder) -> {
      FailoverRequest first = world.change("a.service");
      FailoverRequest concurrent = world.change("b.service");
      accept(world, holder, first);
      accept(world, holder, first);
      assertRefused(world.execute(holder, concurrent), Refusal.SETTINGS_DIFFER);

      awaitRevision(world, 1);
      assertThat(world.record().term()).as("terms").isEqualTo(1);
      assertThat(holder.starts).as("starts").isEqualTo(1);
    });
  }

  @Test
  void aHolderThatWasFrozenDuringAChangeRestartsWithTheNewSettings() {
    run((world, holder) -> {
      SimulatedCandidate other = world.others(holder).getFirst();
      accept(world, other, new FailoverRequest.Pause(world.array, true));
      holder.installTime = ofSeconds(20);
      world.pause(holder.supervisor, ofSeconds(30));
      world.run(ofSeconds(20));
      accept(world, other, world.change("a.service"));

      awaitRevision(world, 1);
      assertThat(holder.starts).as("starts").isEqualTo(2);
    });
  }

  @Test
  void aHostWithASupervisorOfRelease06NeverRunsAfterAChange() {
    run((world, holder) -> {
      SimulatedCandidate old = world.others(holder).getFirst();
      SimulatedCandidate failing = world.others(holder).getLast();
      old.ignoresChanges = true;
      old.supervisor.kill();
      world.run(ofSeconds(5));
      assertRefused(world.execute(holder, world.change("a.service")), Refusal.EARLIER_RELEASE);

      powerOff(world, old);
      failing.installFails = true;
      accept(world, holder, world.change("a.service"));
      old.boot();
      world.run(ofSeconds(10));
      assertRefused(
          world.execute(holder, world.move(Optional.of(old.name), false)), Refusal.NO_STANDBY);
      powerOff(world, holder);
      world.run(ofSeconds(20));
      assertThat(world.record().term()).as("terms").isEqualTo(1);

      failing.installFails = false;
      var _ = world.awaitSuccessor(holder, ofSeconds(30));
      assertThat(world.holder()).isEqualTo(failing);
      old.ignoresChanges = false;
      old.supervisor.kill();
      holder.boot();
      awaitRevision(world, 1);
    });
  }

  @Test
  void aChangeThatTheHolderRejectsIsUndone() {
    run((world, holder) -> {
      FailoverSettings before = world.record().sharedSettings();
      holder.installFails = true;
      accept(world, holder, world.change("a.service"));
      world.await(
          "the change is undone",
          ofSeconds(10),
          () -> world.record().sharedSettings().equals(before.withRevision(2)));
      world.run(ofSeconds(20));
      assertThat(world.record().sharedSettings())
          .as("the settings after the holder has rejected the undo too")
          .isEqualTo(before.withRevision(2));

      holder.installFails = false;
      awaitRevision(world, 2);
      assertThat(holder.starts).as("starts").isEqualTo(1);
    });
  }

  @Test
  void aMoveIsRefusedWhileTheHolderTriesAChange() {
    run((world, holder) -> {
      holder.installTime = ofSeconds(20);
      accept(world, holder, world.change("a.service"));
      world.run(ofSeconds(10));
      assertRefused(
          world.execute(holder, world.move(Optional.empty(), false)), Refusal.SETTINGS_DIFFER);

      awaitRevision(world, 1);
      world.run(ofSeconds(5));
      accept(world, holder, world.move(Optional.empty(), false));
      var _ = world.awaitSuccessor(holder, ofSeconds(30));
    });
  }

  @Test
  void aHolderThatDiesWhileItTriesAChangeDoesNotPreventAMove() {
    run((world, holder) -> {
      SimulatedCandidate other = world.others(holder).getFirst();
      accept(world, other, new FailoverRequest.Pause(world.array, true));
      holder.installTime = ofMinutes(10);
      accept(world, other, world.change("a.service"));
      powerOff(world, holder);
      world.run(ofSeconds(30));

      accept(world, other, world.move(Optional.of(other.name), false));
      var _ = world.awaitSuccessor(holder, ofSeconds(60));
    });
  }

  @Test
  void aChangeSurvivesTheLossOfTheRecord() {
    run((world, holder) -> {
      SimulatedCandidate late = world.others(holder).getFirst();
      late.installFails = true;
      accept(world, holder, world.change("a.service"));
      world.run(ofSeconds(5));
      world.others(late).forEach(host -> world.pause(host.supervisor, ofSeconds(4)));
      world.removeRecord();
      world.run(ofSeconds(10));

      assertThat(world.record().sharedSettings().revision()).as("the revision").isEqualTo(1);
      late.installFails = false;
      awaitRevision(world, 1);
    });
  }

  @Test
  void anOutsideClientCannotChooseWhatTheHostsRun() {
    run((world, holder) -> {
      FailoverRequest.Configure change = world.change("debug-shell.service");
      assertRefused(
          world.execute(holder, new FailoverRequest.FromOutside(change)), Refusal.UNAVAILABLE);

      world.hosts.forEach(host -> world.pause(host.supervisor, ofSeconds(10)));
      world.run(ofSeconds(1));
      world.hosts.forEach(
          host -> accept(world, holder, new FailoverRequest.Withdraw(world.array, host.name)));
      Map<String, String> settings = change.settings();
      var enroll =
          new FailoverRequest.Enroll(
              new FailoverRequest.Enrollment(world.array, "vol", "stranger", settings));
      assertRefused(
          world.execute(holder, new FailoverRequest.FromOutside(enroll)), Refusal.UNAVAILABLE);
    });
  }

  @Test
  void changesDuringRandomFaultsReachAllHosts() {
    run((world, _) -> {
      for (int i = 0; i < 6; i++) {
        world.injectRandomEvent();
        world.run(world.below(ofSeconds(20)));
        SimulatedCandidate host = world.hosts.get(world.random.nextInt(world.hosts.size()));
        host.installTime = world.below(ofSeconds(20));
        var _ = world.submit(host.node(), List.of(world.change(i + ".service")));
      }
      world.awaitService();
      FailoverSettings settings = world.record().sharedSettings();
      awaitRevision(world, settings.revision());
      assertThat(world.hosts).allMatch(host -> FailoverSettings.of(host.settings).equals(settings));
    });
  }
}
