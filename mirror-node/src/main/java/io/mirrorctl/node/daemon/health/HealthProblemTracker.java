package io.mirrorctl.node.daemon.health;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.daemon.NodeEvent;
import io.mirrorctl.node.daemon.Problem;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.Severity;
import io.mirrorctl.node.daemon.events.EventFeed;
import io.mirrorctl.node.daemon.events.NodeEventFactory;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.time.Instant;
import java.time.temporal.ChronoUnit;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Consumer;
import java.util.function.Supplier;
import org.jspecify.annotations.Nullable;

/**
 * Tracks each problem from its start to its end. The tracker records when each problem began. It
 * raises an alarm if planned work, such as a reboot, takes too long. It also logs the start and end
 * of each problem, and publishes both as events.
 *
 * <p>Threading: any thread. Writing to the log can block, so {@link #flushAnnouncements} logs
 * without holding this tracker's lock.
 */
final class HealthProblemTracker {
  /**
   * How long a problem must last before it is logged and published as an event. Until this time has
   * passed, the problem appears only in the list of problems.
   */
  static final Duration SETTLE_TIME = Duration.ofSeconds(2);

  static final Duration REMINDER_INTERVAL = Duration.ofMinutes(10);

  private static final System.Logger LOG = System.getLogger(EventFeed.INCIDENT_LOG);

  private final String node;
  private final Consumer<NodeEvent> events;
  private final Env env;
  private final Map<HealthFinding.Key, Incident> openIncidents = new LinkedHashMap<>();
  private final List<Runnable> announcements = new ArrayList<>();

  private static final class Incident {
    private final long observedMillis;
    private Problem problem;
    private @Nullable Problem announced;
    private long loggedMillis;

    Incident(Problem problem, long observedMillis) {
      this.problem = problem;
      this.observedMillis = observedMillis;
    }
  }

  HealthProblemTracker(String node, Consumer<NodeEvent> events, Env env) {
    this.node = node;
    this.events = events;
    this.env = env;
  }

  /**
   * Returns the current problems.
   *
   * @param checks supplies the current findings and must not block. The supplier runs under the
   *     lock, so that an older result cannot replace a newer one
   */
  synchronized List<Problem> update(Supplier<List<HealthFinding>> checks) {
    Map<HealthFinding.Key, Incident> ended = new LinkedHashMap<>(openIncidents);
    List<HealthFinding> findings =
        checks.get().stream().sorted(Comparator.comparing(one -> one.key().code())).toList();
    openIncidents.clear();
    for (HealthFinding finding : findings) {
      openIncidents.computeIfAbsent(
          finding.key(), key -> updateIncident(finding, ended.remove(key)));
    }
    ended.values().forEach(this::resolve);
    return openIncidents.values().stream().map(incident -> incident.problem).toList();
  }

  private Incident updateIncident(HealthFinding finding, @Nullable Incident incident) {
    long now = env.millis();
    if (incident == null) {
      Instant since =
          env.wallClock()
              .instant()
              .minusMillis(finding.ageMillis())
              .truncatedTo(ChronoUnit.SECONDS);
      return new Incident(toProblem(finding, since, finding.isPlanned(), 0), now);
    }
    long age = now - incident.observedMillis;
    // Planned work, such as the rebuild after a failure, does not silence an alarm that was raised.
    boolean inGracePeriod =
        finding.isPlanned()
            && age < NodeHealthMonitor.PLANNED_WORK_LIMIT.toMillis()
            && (incident.announced == null || incident.announced.severity() == Severity.INFO);
    incident.problem = toProblem(finding, incident.problem.since(), inGracePeriod, age);
    if (age >= SETTLE_TIME.toMillis()) {
      report(finding.key().code(), incident, now);
    }
    return incident;
  }

  private Problem toProblem(
      HealthFinding finding, Instant since, boolean inGracePeriod, long observedFor) {
    long age = Math.max(observedFor, finding.ageMillis());
    return finding.toProblem(
        node, since, inGracePeriod, age >= NodeHealthMonitor.PLANNED_WORK_LIMIT.toMillis());
  }

  private void report(ProblemCode code, Incident incident, long now) {
    Problem problem = incident.problem;
    Problem before = incident.announced;
    boolean alarming = problem.severity() != Severity.INFO;
    if (before == null || problem.severity().compareTo(before.severity()) > 0) {
      incident.announced = problem;
      incident.loggedMillis = now;
      log(before == null ? "started" : "escalated", problem);
      // Skip the generic event if the problem has a dedicated event, because two events would send
      // two notification mails.
      if (alarming && (before != null || code.event().isEmpty())) {
        announcements.add(
            () -> events.accept(NodeEventFactory.problem(env.wallClock().instant(), problem)));
      }
    } else if (alarming && now - incident.loggedMillis >= REMINDER_INTERVAL.toMillis()) {
      incident.loggedMillis = now;
      log("continues", problem);
    }
  }

  private void log(String verb, Problem problem) {
    Level level = problem.severity() == Severity.INFO ? Level.INFO : Level.WARNING;
    announcements.add(
        () -> LOG.log(level, "problem {0} ({1}): {2}", verb, problem.severity(), problem.text()));
  }

  private void resolve(Incident incident) {
    Problem problem = incident.announced;
    if (problem == null) {
      return;
    }
    NodeEvent event = NodeEventFactory.problemResolved(env.wallClock().instant(), problem);
    announcements.add(() -> LOG.log(Level.INFO, "problem resolved: {0}", event.message()));
    if (problem.severity() != Severity.INFO) {
      announcements.add(() -> events.accept(event));
    }
  }

  /**
   * Writes the log lines and publishes the events that are due. Calls to this method must not
   * overlap.
   */
  void flushAnnouncements() {
    List<Runnable> due;
    synchronized (this) {
      due = List.copyOf(announcements);
      announcements.clear();
    }
    due.forEach(Runnable::run);
  }
}
