package io.mirrorctl.node.daemon.commands;

import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.node.cluster.ClusterSnapshot;
import io.mirrorctl.node.daemon.EventKind;
import io.mirrorctl.node.daemon.NodeEvent;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.Problem;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.Severity;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import io.mirrorctl.node.daemon.arrays.RunningArrayRegistry;
import io.mirrorctl.node.daemon.control.ControlServer;
import io.mirrorctl.node.daemon.events.EventFeed;
import io.mirrorctl.node.daemon.events.NodeEventFactory;
import io.mirrorctl.node.daemon.health.NodeHealthMonitor;
import java.io.IOException;
import java.time.Duration;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Predicate;
import java.util.stream.Stream;

/**
 * A service that streams events to monitoring clients. The stream can begin with the problems that
 * already exist.
 *
 * <p>Threading: any thread.
 */
final class MonitorEventStreamer {
  private static final long HEARTBEAT_MILLIS = 1000;
  private static final Duration NOTICE_TIMEOUT = Duration.ofSeconds(2);

  private final RunningArrayRegistry arrays;
  private final NodeHealthMonitor health;
  private final EventFeed events;

  /**
   * The connected monitors. Each monitor's future completes when the monitor has been sent the
   * shutdown notice or has disconnected.
   */
  private final Map<ControlServer.Listener, CompletableFuture<Void>> monitors =
      new ConcurrentHashMap<>();

  MonitorEventStreamer(RunningArrayRegistry arrays, NodeHealthMonitor health, EventFeed events) {
    this.arrays = arrays;
    this.health = health;
    this.events = events;
  }

  /**
   * Sends events until the listener disconnects.
   *
   * @param includeExisting whether to also report existing problems. Existing problems are reported
   *     at the start of the stream and whenever an array is assembled
   */
  NodeRequest.Nothing stream(boolean includeExisting, ControlServer.Listener listener)
      throws IOException, InterruptedException {
    var notified = new CompletableFuture<Void>();
    monitors.put(listener, notified);
    try (EventFeed.Subscription subscription = events.subscribe()) {
      // This heartbeat tells the listener that it will receive all later events.
      listener.heartbeat();
      if (includeExisting) {
        reportExistingProblems(_ -> true, listener);
      }
      Set<String> unfenced = new HashSet<>();
      while (true) {
        NodeEvent event = subscription.next(HEARTBEAT_MILLIS).orElse(null);
        if (event == null) {
          listener.heartbeat();
          if (includeExisting) {
            reportBlockedTakeovers(unfenced, listener);
          }
          continue;
        }
        listener.progress(event);
        if (EventKind.NODE_STOPPING.matches(event)) {
          notified.complete(null);
        } else if (includeExisting && EventKind.ARRAY_ASSEMBLED.matches(event)) {
          reportExistingProblems(state -> state.array().equals(event.array()), listener);
        }
      }
    } finally {
      monitors.remove(listener);
      notified.complete(null);
    }
  }

  /** Notifies monitors of a planned stop, so that they do not mistake the stop for a crash. */
  void announceStop(String node) {
    var all = CompletableFuture.allOf(monitors.values().toArray(CompletableFuture<?>[]::new));
    events.publish(NodeEventFactory.nodeStopping(events.now(), node));
    try {
      boolean _ = Await.completesWithin(all, NOTICE_TIMEOUT);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  private void reportExistingProblems(Predicate<NodeEvent> filter, ControlServer.Listener listener)
      throws IOException {
    Stream<NodeEvent> problems =
        health.current().local().problems().stream().flatMap(problem -> asEvent(problem).stream());
    for (NodeEvent event :
        Stream.concat(problems, arrays.all().stream().flatMap(this::faultyMembers))
            .filter(filter)
            .toList()) {
      listener.progress(markAsExisting(event));
    }
  }

  private Optional<NodeEvent> asEvent(Problem problem) {
    ProblemCode code = ProblemCode.of(problem).orElseThrow();
    if (problem.severity() == Severity.INFO) {
      return Optional.empty();
    }
    return switch (code) {
      case DISK_FAILED, TAKEOVER_BLOCKED -> Optional.empty(); // These are reported separately.
      case ARRAY_WAITING ->
          Optional.of(NodeEventFactory.problem(events.now(), problem, EventKind.ARRAY_WAITING));
      default ->
          Optional.of(
              code.event()
                  .map(kind -> NodeEventFactory.problem(events.now(), problem, kind))
                  .orElseGet(() -> NodeEventFactory.problem(events.now(), problem)));
    };
  }

  private Stream<NodeEvent> faultyMembers(RunningArray array) {
    return array.status().members().stream()
        .flatMap(member ->
            member.state() instanceof MemberState.Faulty(String cause)
                ? Stream.of(
                    NodeEventFactory.memberFailed(events.now(), array.name(), member.disk(), cause))
                : Stream.empty());
  }

  /**
   * Reports the takeovers that have been blocked for too long.
   *
   * @param reported the nodes for which a blocked takeover has already been reported to the
   *     listener
   */
  private void reportBlockedTakeovers(Set<String> reported, ControlServer.Listener listener)
      throws IOException {
    List<Problem> blocked =
        health.current().problems().stream().filter(ProblemCode.TAKEOVER_BLOCKED::matches).toList();
    reported.retainAll(blocked.stream().map(Problem::subject).toList());
    // A working fence command finishes within two lease periods.
    long limit =
        2
            * health
                .cluster()
                .flatMap(ClusterSnapshot::lease)
                .map(lease -> lease.leftMillis() + lease.sinceRenewalMillis())
                .orElse(0L);
    for (Problem problem : blocked) {
      if (problem.since().plusMillis(limit).isBefore(events.now())
          && reported.add(problem.subject())) {
        listener.progress(
            markAsExisting(
                NodeEventFactory.problem(events.now(), problem, EventKind.TAKEOVER_WAITING)));
      }
    }
  }

  private static NodeEvent markAsExisting(NodeEvent e) {
    return new NodeEvent(
        e.time(), e.array(), e.event(), e.disk(), e.action(), e.node(), e.message(), true);
  }
}
