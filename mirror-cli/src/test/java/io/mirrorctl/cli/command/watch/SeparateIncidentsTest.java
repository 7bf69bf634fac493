package io.mirrorctl.cli.command.watch;

import static io.mirrorctl.node.daemon.Severity.CRITICAL;
import static io.mirrorctl.node.daemon.Severity.WARNING;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.node.daemon.AlertView.Finding;
import io.mirrorctl.node.daemon.Severity;
import java.util.List;
import java.util.stream.LongStream;
import org.junit.jupiter.api.Test;

/** Tests what belongs to one incident, and how its messages read. */
class SeparateIncidentsTest {
  private static final String ALERT = "alert-warning";
  private static final String CLEAR = "all-clear";
  private static final int LONG = 200;
  private static final String DEAD_NODE = "node-down||h3|";

  private final SimulatedMonitors sim = new SimulatedMonitors(1);

  private static Finding finding(String key, String cause, boolean deferred, String... lines) {
    return new Finding(key, WARNING, "", String.join(" ", lines), List.of(lines), cause, deferred);
  }

  private void begin(String code, Severity severity) {
    sim.begin(code, "h1", severity);
    sim.run(LONG);
  }

  private void end(String code) {
    sim.end(code, "h1");
    sim.run(LONG);
  }

  @Test
  void aLastingWarningDoesNotSuppressTheAllClearOfAnotherIncident() {
    LongStream.range(0, 20)
        .mapToObj(SimulatedMonitors::new)
        .forEach(cluster -> {
          cluster.losesReplies = true;
          cluster.begin("snapshot-space", "snapshots", WARNING);
          cluster.run(LONG);
          for (int cut = 0; cut < 2; cut++) {
            cluster.begin("node-down", "h3", WARNING);
            cluster.run(LONG);
            cluster.hosts.forEach(SimulatedMonitors.Host::start);
            cluster.end("node-down", "h3");
            cluster.run(LONG);
          }
          cluster.assertMails(ALERT, ALERT, CLEAR, ALERT, CLEAR);
          assertThat(cluster.mails.getLast().message())
              .isEqualTo(
                  "The problems of this alert have ended: h3 Still open: [snapshot-space] snapshots");

          cluster.end("snapshot-space", "snapshots");
          cluster.run(LONG);
          cluster.assertMails(ALERT, ALERT, CLEAR, ALERT, CLEAR, CLEAR);
          assertThat(cluster.mails.getLast().message())
              .isEqualTo("All problems have ended. The alert was: snapshots");
        });
  }

  @Test
  void noAllClearIsSentWhileAProblemIsCritical() {
    begin("data-damaged", CRITICAL);
    begin("node-down", WARNING);
    end("node-down");
    sim.assertMails("alert-critical", "alert-critical");

    end("data-damaged");
    sim.assertMails("alert-critical", "alert-critical", CLEAR);
  }

  @Test
  void aFaultThatTakesAnotherFormIsStillOneIncident() {
    begin("disk-unresponsive", WARNING);
    sim.end("disk-unresponsive", "h1");
    begin("array-degraded", WARNING);
    sim.assertMails(ALERT, ALERT);

    end("array-degraded");
    sim.assertMails(ALERT, ALERT, CLEAR);
  }

  @Test
  void aLateEffectOfADeadNodeBelongsToItsIncident() {
    sim.begin("node-down", "h3", WARNING);
    sim.run(LONG);
    sim.begin(finding("pool-degraded||h1|", DEAD_NODE, false, "A pool is lost."));
    sim.run(LONG);
    sim.end("node-down", "h3");
    sim.run(LONG);
    sim.assertMails(ALERT, ALERT);

    end("pool-degraded");
    sim.assertMails(ALERT, ALERT, CLEAR);
  }

  @Test
  void theRecordOfRelease06IsOneIncident() {
    sim.hosts.forEach(SimulatedMonitors.Host::stop);
    sim.record =
        """
        {"version":1,"entries":{"snapshot-space||h1|":{"state":"REPORTED","severity":"warning",\
        "array":"","text":"","notice":false}},"opening":"first","claim":""}\
        """;
    sim.hosts.forEach(SimulatedMonitors.Host::start);
    begin("snapshot-space", WARNING);
    begin("node-down", WARNING);
    end("node-down");
    sim.assertMails(ALERT, CLEAR);
    assertThat(sim.record).contains("\"opening\":\"first\"");

    end("snapshot-space");
    assertThat(sim.mails.getLast().message()).endsWith("The alert was: first");
  }

  @Test
  void aStepOfAProcedureAlertsOnlyIfItLasts() {
    Finding step = finding("key-exposed||h1|", "", true, "The key is being replaced.");
    sim.begin(step);
    sim.run(800);
    sim.begin(finding(step.key(), "", false, step.text()));
    sim.run(2);
    end("key-exposed");
    sim.assertMails();

    sim.begin(step);
    begin("node-down", WARNING);
    end("node-down");
    sim.assertMails(ALERT, CLEAR);
    sim.run(600);
    sim.assertMails(ALERT, CLEAR, ALERT);
  }

  @Test
  void theReportHasAParagraphForEachProblemAndNoneForAnEffect() {
    sim.begin("takeover-pending", "h3", CRITICAL);
    sim.begin("io-stalled", "vol", CRITICAL);
    sim.run(10);
    sim.end("io-stalled", "vol");
    sim.end("takeover-pending", "h3");
    sim.begin(
        finding(
            "disk-errors||a|", "", false, "Disk a\nhas errors.", "Run:", "  mirrorctl replace"));
    sim.begin(finding("pool-degraded||h3:sdb|", DEAD_NODE, false, "A pool is lost."));
    sim.begin(finding(DEAD_NODE, "", false, "Node h3 is down.", "- A pool is lost."));
    sim.run(LONG);

    assertThat(sim.lastVariables)
        .containsEntry("MIRRORCTL_HEADLINE", "Node h3 is down (and 1 more)")
        .containsEntry(
            "MIRRORCTL_REPORT",
            """
            WARNING: Node h3 is down.
              - A pool is lost.

            WARNING: Disk a?has errors.
              Run:
                mirrorctl replace

            Already ended:
            - vol\
            """);
  }

  @Test
  void anUnresponsiveDiskThatHasBeenFailedIsNotListedAsEnded() {
    sim.begin("disk-unresponsive", "vol", WARNING);
    sim.run(10);
    sim.end("disk-unresponsive", "vol");
    sim.begin("array-degraded", "vol", WARNING);
    sim.run(LONG);

    assertThat(sim.mails.getLast().message()).isEqualTo("[array-degraded] vol");
  }
}
