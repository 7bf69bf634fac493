package io.mirrorctl.cli.command.watch;

import static java.util.stream.Collectors.toUnmodifiableSet;

import io.mirrorctl.cli.command.watch.Incident.Entry;
import io.mirrorctl.cli.command.watch.Incident.State;
import io.mirrorctl.node.daemon.AlertView;
import io.mirrorctl.node.daemon.AlertView.Finding;
import io.mirrorctl.node.daemon.EventKind;
import io.mirrorctl.node.daemon.EventWireTexts;
import io.mirrorctl.node.daemon.NodeEvent;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.Severity;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.stream.Stream;

/**
 * Feeds a node's events and problems to an {@link IncidentTracker}. Most events only repeat a
 * problem. The others reveal a fault that may end before the node is queried, or a single
 * occurrence that is no problem at all.
 *
 * <p>Threading: one thread at a time.
 */
final class AlertInput {
  /** The view until the node has supplied one. */
  private static final AlertView NO_VIEW =
      new AlertView("", List.of(), List.of(), true, false, Optional.empty(), Map.of());

  private static final Set<String> REPEAT_A_PROBLEM =
      names(
          EventKind.PROBLEM_CRITICAL,
          EventKind.PROBLEM_WARNING,
          EventKind.ARRAY_DEGRADED,
          EventKind.OVERRULED,
          EventKind.MEMBER_AT_RISK,
          EventKind.PATH_LOST,
          EventKind.UNFENCED,
          EventKind.INTERLINK_DOWN,
          EventKind.ONE_PATH);

  /** The occurrences that the departure or return of a host can cause. */
  private static final Set<String> SIDE_EFFECTS =
      names(EventKind.UNFLUSHED_WRITES_LOST, EventKind.SESSION_LOST, EventKind.LOGIN_REFUSED);

  /** The events that mark a start or a planned stop when their severity is {@code info}. */
  private static final Set<String> TRANSITIONS =
      names(
          EventKind.NODE_UP,
          EventKind.NODE_DOWN,
          EventKind.NODE_STOPPING,
          EventKind.REJOINED,
          EventKind.LEFT,
          EventKind.MEMBER_FAILED);

  /** For how many steps the failure of a volume's member may still be explained by its pool. */
  private static final int POOL_STEPS = 10;

  /** The failure of a member in a pool, and the step from which it is reported on its own. */
  private record PoolFailure(String pool, long dueStep) {}

  private final Map<NodeEvent, PoolFailure> poolFailures = new HashMap<>();
  private long steps;
  private final IncidentTracker tracker;
  private final Severity minSeverity;
  private final String host;
  private AlertView latest = NO_VIEW;
  private Optional<Finding> unreachable = Optional.empty();

  /**
   * Creates the input.
   *
   * @param host the name of this host, which stands for the node until its name is known
   */
  AlertInput(IncidentTracker tracker, Severity minSeverity, String host) {
    this.tracker = tracker;
    this.minSeverity = minSeverity;
    this.host = host;
  }

  private static Set<String> names(EventKind... kinds) {
    return Stream.of(kinds).map(EventKind::toString).collect(toUnmodifiableSet());
  }

  /**
   * Runs one step of the tracker.
   *
   * @param events the events since the previous step
   * @param view the view that the node supplied after those events, or empty if it did not respond
   */
  void step(List<NodeEvent> events, Optional<AlertView> view) throws InterruptedException {
    boolean hasAppeared =
        steps > 0
            && latest.node().isEmpty()
            && view.filter(one -> !one.node().isEmpty()).isPresent();
    view.ifPresent(fresh -> latest = fresh);
    if (hasAppeared || view.filter(AlertView::starting).isPresent()) {
      tracker.onTransition();
    }
    events.forEach(event -> accept(event, view.isPresent()));
    steps++;
    poolFailures.entrySet().removeIf(failure -> attribute(failure.getKey(), failure.getValue()));
    List<Finding> findings = new ArrayList<>(view.map(AlertView::findings).orElse(List.of()));
    unreachable.ifPresent(findings::add);
    findings.removeIf(finding -> finding.severity().compareTo(minSeverity) < 0);
    tracker.step(view, findings);
  }

  private void accept(NodeEvent event, boolean hasView) {
    if (EventKind.NODE_REACHABLE.matches(event)) {
      unreachable = Optional.empty();
    } else if (event.severity().compareTo(Severity.WARNING) < 0) {
      if (TRANSITIONS.contains(event.event()) && !event.state()) {
        tracker.onTransition();
      }
    } else if (EventKind.NODE_UNREACHABLE.matches(event)) {
      // A node that has never responded may merely be slow to start.
      boolean isKnown = !latest.node().isEmpty();
      String key = nodeDownKey(isKnown ? latest.node() : "host " + host);
      unreachable = Optional.of(finding(key, event));
      add(key, event, isKnown ? State.PENDING : State.TENTATIVE, false);
    } else if (latest.node().isEmpty()) {
      // A booting node may send its state before it supplies its first view.
      add(
          noticeKey(event),
          event,
          event.state() && !hasView ? State.TENTATIVE : State.PENDING,
          true);
    } else if (event.state() || REPEAT_A_PROBLEM.contains(event.event())) {
      if (!hasView) {
        add(noticeKey(event), event, State.TENTATIVE, true);
      }
    } else if (EventKind.NODE_DOWN.matches(event) || EventKind.HALTED.matches(event)) {
      add(nodeDownKey(event.node().orElse(latest.node())), event, State.PENDING, false);
    } else if (EventKind.MEMBER_FAILED.matches(event)) {
      String key = degradedKey(event);
      if (tracker.isReported(key)) {
        // The failure of a disk that is being rebuilt changes no problem, but it ends the repair.
        add(noticeKey(event), event, State.PENDING, true);
      }
      event
          .disk()
          .map(latest.pools()::get)
          .ifPresentOrElse(
              pool -> poolFailures.put(event, new PoolFailure(pool, steps + POOL_STEPS)),
              () -> add(key, event, State.PENDING, false));
    } else {
      State state = SIDE_EFFECTS.contains(event.event()) ? State.TENTATIVE : State.PENDING;
      add(noticeKey(event), event, state, true);
    }
  }

  /**
   * Counts a member's failure as part of its pool's problem if there is one, so that the volumes of
   * a lost pool cause one alert. Returns false if it is too early to tell.
   */
  private boolean attribute(NodeEvent event, PoolFailure failure) {
    String key = Finding.key(ProblemCode.POOL_DEGRADED.toString(), "", failure.pool(), "");
    if (latest.findings().stream().anyMatch(finding -> finding.key().equals(key))) {
      add(key, event, State.PENDING, false);
    } else if (steps >= failure.dueStep()) {
      add(degradedKey(event), event, State.PENDING, false);
    } else {
      return false;
    }
    return true;
  }

  private String degradedKey(NodeEvent event) {
    return Finding.key(
        ProblemCode.ARRAY_DEGRADED.toString(), event.array(), event.array(), owner(event));
  }

  private void add(String key, NodeEvent event, State state, boolean notice) {
    if (event.severity().compareTo(minSeverity) >= 0) {
      tracker.onOccurrence(key, new Entry(state, finding(key, event), notice));
    }
  }

  private static Finding finding(String key, NodeEvent event) {
    String text =
        EventWireTexts.problemCode(event).isPresent()
            ? event.message()
            : "[%s] %s".formatted(event.event(), event.sentence());
    return new Finding(key, event.severity(), event.array(), text);
  }

  private static String nodeDownKey(String node) {
    return Finding.key(ProblemCode.NODE_DOWN.toString(), "", node, "");
  }

  private String noticeKey(NodeEvent event) {
    return Finding.key(
        "event " + event.event() + EventWireTexts.problemCode(event).map(" "::concat).orElse(""),
        event.array(),
        event.disk().or(event::node).orElse(""),
        owner(event));
  }

  private String owner(NodeEvent event) {
    return event.array().isEmpty() || latest.shared().contains(event.array()) ? "" : latest.node();
  }
}
