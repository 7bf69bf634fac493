package io.mirrorctl.node.daemon.health;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.tuple;

import ch.qos.logback.classic.spi.ILoggingEvent;
import com.google.common.base.Ticker;
import com.google.errorprone.annotations.CanIgnoreReturnValue;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.zookeeper.ServerStatus;
import io.mirrorctl.dlm.zookeeper.StorageFault;
import io.mirrorctl.node.daemon.Problem;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.Severity;
import io.mirrorctl.node.daemon.events.EventFeed;
import java.io.IOException;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicLong;
import org.junit.jupiter.api.Test;
import org.slf4j.LoggerFactory;

class HealthProblemTrackerTest {
  private final AtomicLong nanos = new AtomicLong();
  private final Env real = Env.system();
  private final Env env =
      new Env(
          new Ticker() {
            @Override
            public long read() {
              return nanos.get();
            }
          },
          () -> Instant.EPOCH.plusNanos(nanos.get()),
          real.random(),
          real.io(),
          real.timer());
  private final List<String> events = new ArrayList<>();
  private final HealthProblemTracker tracker =
      new HealthProblemTracker("n1", event -> events.add(event.event()), env);

  private static HealthFinding finding(ProblemCode code) {
    return new HealthFinding(code, "vol", "vol", "It is broken").advice("Fix it.");
  }

  @CanIgnoreReturnValue
  private List<Problem> after(Duration time, HealthFinding... findings) {
    nanos.addAndGet(time.toNanos());
    List<Problem> problems = tracker.update(() -> List.of(findings));
    tracker.flushAnnouncements();
    return problems;
  }

  @Test
  void anIncidentIsLoggedFromStartToEnd() {
    var logger = (ch.qos.logback.classic.Logger) LoggerFactory.getLogger(EventFeed.INCIDENT_LOG);
    var log = new ch.qos.logback.core.read.ListAppender<ILoggingEvent>();
    log.list = new CopyOnWriteArrayList<>();
    log.start();
    logger.addAppender(log);
    logger.setLevel(ch.qos.logback.classic.Level.INFO);
    try {
      HealthFinding stall = finding(ProblemCode.IO_STALLED);
      after(Duration.ZERO, stall);
      after(HealthProblemTracker.SETTLE_TIME, stall);
      after(HealthProblemTracker.SETTLE_TIME, stall);
      assertThat(after(HealthProblemTracker.REMINDER_INTERVAL, stall).getFirst().since())
          .isEqualTo(Instant.EPOCH);
      after(Duration.ZERO);
    } finally {
      logger.detachAppender(log);
      logger.setLevel(null);
    }
    assertThat(log.list)
        .extracting(ILoggingEvent::getFormattedMessage)
        .filteredOn(line -> line.matches(".*(It is broken|604 s).*"))
        .containsExactly(
            "problem started (critical): [io-stalled] It is broken. Fix it.",
            "problem continues (critical): [io-stalled] It is broken. Fix it.",
            "problem resolved: [io-stalled] The problem with vol ended after 604 s.");
    assertThat(events).containsExactly("problem-critical", "problem-resolved");
  }

  @Test
  void aMomentaryConditionIsListedButRaisesNoEvent() {
    assertThat(after(Duration.ZERO, finding(ProblemCode.ZOOKEEPER_UNREACHABLE))).hasSize(1);
    assertThat(after(Duration.ofSeconds(1))).isEmpty();
    assertThat(events).isEmpty();
  }

  @Test
  void plannedWorkRaisesAnAlarmOnlyWhenItIsOverdue() {
    HealthFinding reboot = finding(ProblemCode.ARRAY_DEGRADED).planned(true);
    after(Duration.ZERO, reboot);
    assertThat(after(Duration.ofMinutes(14), reboot).getFirst().severity())
        .isEqualTo(Severity.INFO);
    assertThat(events).isEmpty();
    assertThat(after(Duration.ofMinutes(1), reboot).getFirst().severity())
        .isEqualTo(Severity.WARNING);
    assertThat(events).containsExactly("problem-warning");
  }

  @Test
  void aRebuildDoesNotSilenceTheFailureBeforeIt() {
    HealthFinding degraded = finding(ProblemCode.ARRAY_DEGRADED);
    after(Duration.ZERO, degraded);
    after(HealthProblemTracker.SETTLE_TIME, degraded);
    assertThat(after(Duration.ZERO, degraded.planned(true)).getFirst().severity())
        .isEqualTo(Severity.WARNING);
    assertThat(events).as("member-failed has reported it").isEmpty();
  }

  @Test
  void aZooKeeperServerThatCannotStoreDataIsAWarningWithoutAGracePeriod() throws IOException {
    var hung = new ServerStatus(false, Optional.of(StorageFault.HUNG));
    var check =
        new ZooKeeperHealthCheck(
            () -> Map.of("a:2181", ServerStatus.SERVING, "b:2181", hung), server -> server, env);
    nanos.addAndGet(Duration.ofMinutes(1).toNanos());

    assertThat(after(Duration.ZERO, check.findProblems().toArray(HealthFinding[]::new)))
        .extracting(Problem::code, Problem::subject, Problem::severity)
        .containsExactly(tuple("zookeeper-server-not-storing", "b:2181", Severity.WARNING));
  }

  @Test
  void aZooKeeperServerThatStopsServingBecomesAWarningAndIsSeenToReturn() throws IOException {
    Map<String, ServerStatus> serving =
        new HashMap<>(Map.of("a:2181", ServerStatus.SERVING, "b:2181", ServerStatus.DOWN));
    var check = new ZooKeeperHealthCheck(() -> serving, server -> server, env);
    nanos.addAndGet(Duration.ofMinutes(1).toNanos());

    assertThat(after(Duration.ZERO, check.findProblems().toArray(HealthFinding[]::new)))
        .extracting(Problem::subject, Problem::severity)
        .containsExactly(tuple("b:2181", Severity.INFO));
    assertThat(
            after(
                NodeHealthMonitor.PLANNED_WORK_LIMIT,
                check.findProblems().toArray(HealthFinding[]::new)))
        .extracting(Problem::severity)
        .containsExactly(Severity.WARNING);
    serving.put("b:2181", ServerStatus.SERVING);
    assertThat(check.findProblems()).isEmpty();
  }
}
