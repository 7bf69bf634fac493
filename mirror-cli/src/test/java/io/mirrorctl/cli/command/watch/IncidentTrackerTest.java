package io.mirrorctl.cli.command.watch;

import static io.mirrorctl.cli.command.watch.SimulatedMonitors.event;
import static io.mirrorctl.cli.command.watch.SimulatedMonitors.finding;
import static io.mirrorctl.node.daemon.Severity.CRITICAL;
import static io.mirrorctl.node.daemon.Severity.WARNING;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cli.command.watch.SimulatedMonitors.Host;
import io.mirrorctl.core.Seeds;
import io.mirrorctl.node.daemon.EventKind;
import io.mirrorctl.node.daemon.NodeEvent;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.function.Consumer;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

/** Checks the rules for alerts with seeded schedules of three monitors. */
class IncidentTrackerTest {
  private static final String ALERT = "alert-warning";
  private static final String CRITICAL_ALERT = "alert-critical";
  private static final String CLEAR = "all-clear";

  /** More seconds than any alert or all-clear takes, even after a claim has expired. */
  private static final int LONG = 200;

  private static void forEachSeed(Consumer<SimulatedMonitors> schedule) {
    Seeds.of(120)
        .forEach(seed -> {
          try {
            schedule.accept(new SimulatedMonitors(seed));
          } catch (AssertionError e) {
            throw new AssertionError("seed %d: %s".formatted(seed, e.getMessage()), e);
          }
        });
  }

  private static void cutPower(SimulatedMonitors sim) {
    sim.hosts.get(1).stop();
    sim.begin("takeover-pending", "h2", CRITICAL);
    sim.begin("io-stalled", "vol", CRITICAL);
    sim.run(4, 10);
    sim.end("takeover-pending", "h2");
    sim.raise(EventKind.NODE_DOWN, "", "h2");
    sim.begin("node-down", "h2", WARNING);
    sim.run(0, 22);
    sim.end("io-stalled", "vol");
    sim.raise(EventKind.MEMBER_FAILED, "vol", "");
    sim.hosts.getLast().raise(event(EventKind.SESSION_LOST, "", "", "an initiator"));
    sim.begin("array-degraded", "vol", WARNING);
  }

  private static void boot(SimulatedMonitors sim) {
    sim.hosts.get(1).start();
    sim.raise(EventKind.NODE_UP, "", "h2");
    sim.end("node-down", "h2");
    sim.begin("array-waiting", "vol", CRITICAL);
    sim.run(0, 45);
    sim.end("array-waiting", "vol");
    sim.run(0, 20);
    sim.end("array-degraded", "vol");
  }

  @Tag("slow")
  @Test
  void aPowerCutGivesOneAlertAndOneAllClear() {
    forEachSeed(sim -> {
      sim.losesReplies = sim.random.nextBoolean();
      for (int incident = 0; incident < 2; incident++) {
        sim.mails.clear();
        cutPower(sim);
        sim.run(LONG, 1200);
        sim.assertMails(ALERT);
        assertThat(sim.mails.getFirst().message())
            .contains("[node-down] h2", "[array-degraded]", "[io-stalled]", "[session-lost]");
        boot(sim);
        sim.run(LONG);
        sim.assertMails(ALERT, CLEAR);
      }
    });
  }

  @Test
  void aPlannedRebootSendsNothing() {
    forEachSeed(sim -> {
      sim.announceReboot("h2");
      sim.hosts.get(1).stop();
      sim.begin("attachment-stalled", "vol", CRITICAL);
      sim.run(0, 20);
      sim.end("attachment-stalled", "vol");
      sim.run(20, 300);
      boot(sim);
      sim.run(LONG);
      sim.assertMails();
    });
  }

  @Test
  void aProblemThatOutlastsARebootAlerts() {
    forEachSeed(sim -> {
      sim.begin("array-waiting", "vol", CRITICAL);
      for (int restart = 0; restart < 8; restart++) {
        sim.raise(EventKind.NODE_UP, "", "h2");
        sim.run(10, 25);
      }
      sim.assertMails(CRITICAL_ALERT);
    });
  }

  @Test
  void aBriefStallAlertsButABlipDoesNot() {
    forEachSeed(sim -> {
      sim.begin("array-degraded", "vol", WARNING);
      sim.run(2);
      sim.end("array-degraded", "vol");
      sim.run(LONG);
      sim.assertMails();
      sim.begin("io-stalled", "vol", CRITICAL);
      sim.run(8, 20);
      sim.end("io-stalled", "vol");
      sim.run(LONG);
      sim.assertMails(CRITICAL_ALERT, CLEAR);
    });
  }

  @Test
  void aFaultAlertsEvenIfItEndsUnseenDuringAReboot() {
    forEachSeed(sim -> {
      sim.announceReboot("h2");
      sim.raise(EventKind.MEMBER_FAILED, "vol", "");
      sim.run(LONG);
      sim.assertMails(ALERT, CLEAR);
    });
  }

  @Test
  void aNewProblemAlertsDuringAnIncident() {
    forEachSeed(sim -> {
      cutPower(sim);
      sim.run(LONG);
      sim.begin("last-copy-unresponsive", "vol", CRITICAL);
      sim.run(LONG);
      sim.assertMails(ALERT, CRITICAL_ALERT);
      assertThat(sim.mails.getLast().message()).contains("[node-down] h2");
    });
  }

  @Test
  void aDiskThatFailsDuringItsRebuildAlerts() {
    forEachSeed(sim -> {
      sim.raise(EventKind.MEMBER_FAILED, "vol", "");
      sim.begin("array-degraded", "vol", WARNING);
      sim.run(LONG);
      sim.assertMails(ALERT);
      sim.raise(EventKind.MEMBER_FAILED, "vol", "");
      sim.run(LONG);
      sim.assertMails(ALERT, ALERT);
      assertThat(sim.mails.getLast().message()).contains("[member-failed]", "[array-degraded]");
      sim.end("array-degraded", "vol");
      sim.run(LONG);
      sim.assertMails(ALERT, ALERT, CLEAR);
    });
  }

  @Test
  void aProblemThatWasReportedAsEndedAlertsIfItReturns() {
    forEachSeed(sim -> {
      sim.settled = false;
      cutPower(sim);
      sim.run(LONG);
      sim.begin("io-stalled", "vol", CRITICAL);
      sim.run(LONG);
      sim.assertMails(ALERT, CRITICAL_ALERT);
    });
  }

  @Tag("slow")
  @Test
  void theAllClearWaitsForPlannedWorkButNotForever() {
    forEachSeed(sim -> {
      sim.begin("state-space-low", "h2", WARNING);
      sim.run(LONG);
      sim.settled = false;
      sim.end("state-space-low", "h2");
      sim.run(LONG);
      sim.assertMails(ALERT);
      sim.run(900);
      sim.assertMails(ALERT, CLEAR);
    });
  }

  @Test
  void aFlappingProblemIsOneIncident() {
    forEachSeed(sim -> {
      sim.begin("array-degraded", "vol", WARNING);
      sim.run(LONG);
      for (int flap = 0; flap < 5; flap++) {
        sim.end("array-degraded", "vol");
        sim.run(1, 20);
        sim.begin("array-degraded", "vol", WARNING);
        sim.run(10, 40);
      }
      sim.assertMails(ALERT);
    });
  }

  @Test
  void aSingleOccurrenceAlertsEachTimeAndHasNoAllClear() {
    forEachSeed(sim -> {
      for (int time = 0; time < 2; time++) {
        sim.raise(EventKind.READ_ERROR_CORRECTED, "vol", "");
        sim.run(LONG);
      }
      sim.assertMails(ALERT, ALERT);
    });
  }

  @Test
  void anOccurrenceOutlivesTheOnlyHostThatSawIt() {
    forEachSeed(sim -> {
      sim.hosts.getFirst().raise(event(EventKind.WRONG_DATA, "vol", "", "sectors 1-8"));
      sim.run(15);
      sim.hosts.getFirst().stop();
      sim.run(LONG);
      sim.assertMails(CRITICAL_ALERT);
    });
  }

  @Test
  void anotherHostSendsIfTheSenderDies() {
    forEachSeed(sim -> {
      sim.hosts.forEach(host -> host.diesInHook = true);
      sim.begin("array-degraded", "vol", WARNING);
      sim.run(LONG);
      sim.assertMails(ALERT);
      sim.hosts.forEach(host -> host.diesInHook = true);
      sim.end("array-degraded", "vol");
      sim.run(LONG);
      sim.assertMails(ALERT, CLEAR);
    });
  }

  @Test
  void anotherHostSendsIfAHookFails() {
    forEachSeed(sim -> {
      sim.hosts.subList(0, 2).forEach(host -> host.hookWorks = false);
      sim.begin("array-degraded", "vol", WARNING);
      sim.run(70);
      sim.assertMails(ALERT);
    });
  }

  @Test
  void anAlertWaitsUntilAHookWorks() {
    forEachSeed(sim -> {
      sim.hosts.forEach(host -> host.hookWorks = false);
      sim.begin("io-stalled", "vol", CRITICAL);
      sim.run(LONG);
      sim.end("io-stalled", "vol");
      sim.announceReboot("h2");
      sim.run(LONG);
      assertThat(sim.hosts).as("attempts at the mails").allMatch(host -> host.hookRuns < 10);
      sim.hosts.getFirst().hookWorks = true;
      sim.run(600);
      sim.assertMails(CRITICAL_ALERT, CLEAR);
    });
  }

  @Test
  void aHostWithoutAMajoritySendsItsOwnAlert() {
    forEachSeed(sim -> {
      Host host = sim.hosts.getFirst();
      host.isolation = Optional.of(finding("node-halted", "h1", CRITICAL));
      sim.run(LONG);
      sim.assertMails(CRITICAL_ALERT);
      host.isolation = Optional.empty();
      sim.run(LONG);
      sim.assertMails(CRITICAL_ALERT, CLEAR);
    });
  }

  @Test
  void aBriefLossOfTheRecordCausesNoDuplicate() {
    forEachSeed(sim -> {
      sim.begin("array-degraded", "vol", WARNING);
      sim.run(25);
      sim.isRecordWritable = false;
      sim.run(10, 20);
      sim.isRecordWritable = true;
      sim.run(LONG);
      sim.assertMails(ALERT);
    });
  }

  @Test
  void aSingleHostAlertsOnceWithAFullStateDirectory() {
    forEachSeed(sim -> {
      sim.hosts.subList(1, 3).forEach(Host::stop);
      sim.begin("state-space-low", "h1", WARNING);
      sim.run(0, 20);
      sim.isRecordWritable = false;
      sim.run(LONG);
      sim.end("state-space-low", "h1");
      sim.run(LONG);
      sim.isRecordWritable = true;
      sim.run(LONG);
      sim.assertMails(ALERT, CLEAR);
    });
  }

  @Test
  void aCrashedNodeAndItsMonitorReportOneIncident() {
    forEachSeed(sim -> {
      Host host = sim.hosts.getFirst();
      host.responds = false;
      host.raise(event(EventKind.NODE_UNREACHABLE, "", "", "has exited"));
      sim.hosts.getLast().raise(event(EventKind.NODE_DOWN, "", "h1", "died"));
      sim.begin("node-down", "h1", WARNING);
      sim.run(5, 20);
      host.responds = true;
      host.raise(event(EventKind.NODE_REACHABLE, "", "", "responds"));
      sim.end("node-down", "h1");
      sim.run(LONG);
      sim.assertMails(ALERT, CLEAR);
    });
  }

  @Test
  void restartsAndALostRecordRepeatNothing() {
    forEachSeed(sim -> {
      sim.begin("array-degraded", "vol", WARNING);
      sim.run(LONG);
      sim.hosts.forEach(Host::start);
      sim.run(LONG);
      sim.record = sim.random.nextBoolean() ? "" : "{\"version\":1,\"entries\":{\"a\":null}}";
      sim.run(LONG);
      sim.hosts.forEach(Host::stop);
      sim.end("array-degraded", "vol");
      sim.hosts.forEach(Host::start);
      sim.run(LONG);
      sim.assertMails(ALERT, CLEAR);
    });
  }

  /** Whatever fails in between, every lasting problem is reported, and the last mail is true. */
  @Tag("slow")
  @Test
  void noLastingProblemIsLostUnderRandomFaults() {
    forEachSeed(sim -> {
      sim.losesReplies = true;
      List<String> open = new ArrayList<>();
      for (int step = 0; step < 40; step++) {
        Host host = sim.hosts.get(sim.random.nextInt(3));
        switch (sim.random.nextInt(9)) {
          case 0 -> host.stop();
          case 1 -> host.start();
          case 2 -> host.hookWorks = !host.hookWorks;
          case 3 -> host.diesInHook = true;
          case 4 -> host.responds = !host.responds;
          case 5 -> sim.isRecordWritable = !sim.isRecordWritable;
          case 6 -> sim.announceReboot(host.name);
          default -> {
            open.add("disk" + step + ".");
            sim.begin("disk-errors", open.getLast(), WARNING);
          }
        }
        sim.run(0, 40);
      }
      sim.isRecordWritable = true;
      for (Host host : sim.hosts) {
        host.hookWorks = true;
        host.responds = true;
        host.diesInHook = false;
        if (!host.isRunning()) {
          host.start();
        }
      }
      sim.run(1200);
      assertThat(sim.mails).extracting(NodeEvent::event).as("the mails").doesNotContain(CLEAR);
      for (String disk : open) {
        assertThat(sim.mails)
            .as("the mails")
            .anyMatch(mail -> mail.message().matches(".*(%s|\\d more).*".formatted(disk)));
        sim.end("disk-errors", disk);
      }
      sim.mails.clear();
      sim.run(LONG);
      sim.assertMails(open.isEmpty() ? new String[0] : new String[] {CLEAR});
    });
  }

  @Test
  void theRecordHasTheDocumentedFormat() {
    String text =
        """
        {"version":1,"entries":{"node-down||h2|":{"state":"PENDING","severity":"warning",\
        "array":"","text":"down","notice":false,"incident":"x"}},"opening":"first","claim":"a/1",\
        "openings":{"x":"first"}}\
        """;
    assertThat(Incident.decode(text).map(Incident::encode)).hasValue(text);
    for (String other : List.of("", "null", "{}", "[]", text.replace(":1,", ":2,"))) {
      assertThat(Incident.decode(other)).isEmpty();
    }
  }

  @Test
  void aFailureThatIsNoLongerCriticalIsListedOnlyAsCurrent() {
    for (int reportedAfter : List.of(0, LONG)) {
      var sim = new SimulatedMonitors(1);
      sim.begin("failover-failed", "h1", WARNING);
      sim.run(reportedAfter);
      sim.worsenFor(10, "failover-failed", "h1");
      sim.run(LONG);
      assertThat(sim.mails.getLast().message())
          .containsOnlyOnce("[failover-failed]")
          .doesNotContain("ended");
      assertThat(sim.mails.getLast().event())
          .isEqualTo(reportedAfter == 0 ? ALERT : CRITICAL_ALERT);
    }
  }
}
