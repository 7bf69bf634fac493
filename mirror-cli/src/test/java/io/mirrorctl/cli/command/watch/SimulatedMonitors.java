package io.mirrorctl.cli.command.watch;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.node.cluster.ClusterEvent;
import io.mirrorctl.node.daemon.AlertView;
import io.mirrorctl.node.daemon.AlertView.Finding;
import io.mirrorctl.node.daemon.EventKind;
import io.mirrorctl.node.daemon.NodeEvent;
import io.mirrorctl.node.daemon.Severity;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Random;
import java.util.TreeMap;

/**
 * Three monitors that share a record, on a simulated clock. A seed determines their order, their
 * pauses and how long their hooks take. Other monitors run between a monitor's read and its write,
 * and while its hook is running.
 */
final class SimulatedMonitors {
  static final int DELAY_SECONDS = 30;

  final Random random;
  final List<Host> hosts = List.of(new Host("h1"), new Host("h2"), new Host("h3"));
  final List<NodeEvent> mails = new ArrayList<>();
  Map<String, String> lastVariables = Map.of();
  final Map<String, String> pools = new TreeMap<>();
  boolean settled = true;
  boolean isRecordWritable = true;
  boolean losesReplies;
  String record = "";
  private final Map<String, Finding> problems = new TreeMap<>();
  private long millis;
  private int starts;

  SimulatedMonitors(long seed) {
    random = new Random(seed * 0x9E3779B97F4A7C15L);
    hosts.forEach(Host::start);
    run(5);
  }

  /** Starts a problem that all connected hosts see. */
  void begin(String code, String subject, Severity severity) {
    begin(finding(code, subject, severity));
  }

  void begin(Finding finding) {
    problems.put(finding.key(), finding);
  }

  /** Makes a current problem critical for some time. */
  void worsenFor(int seconds, String code, String subject) {
    Finding base = finding(code, subject, Severity.CRITICAL);
    String key = base.key() + "|critical";
    problems.put(key, new Finding(key, base.severity(), base.array(), base.text()));
    run(seconds);
    problems.remove(key);
  }

  void end(String code, String subject) {
    problems.remove(finding(code, subject, Severity.WARNING).key());
  }

  static Finding finding(String code, String subject, Severity severity) {
    String array = subject.equals("vol") ? subject : "";
    return new Finding(
        Finding.key(code, array, subject, ""), severity, array, "[%s] %s".formatted(code, subject));
  }

  static NodeEvent event(EventKind kind, String array, String node, String message) {
    return new NodeEvent(
        "now",
        array,
        kind.toString(),
        Optional.empty(),
        Optional.empty(),
        Optional.of(node).filter(name -> !name.isEmpty()),
        message);
  }

  /** Raises an event on all running hosts. */
  void raise(EventKind kind, String array, String node) {
    hosts.forEach(host -> host.raise(event(kind, array, node, "happened")));
  }

  void announceReboot(String node) {
    hosts.forEach(host -> host.raise(event(EventKind.NODE_DOWN, "", node, ClusterEvent.LEFT)));
  }

  void run(int seconds) {
    for (long end = millis + seconds * 1000L; millis < end; ) {
      millis += 1000;
      var order = new ArrayList<>(hosts);
      Collections.shuffle(order, random);
      order.stream().filter(_ -> random.nextInt(10) > 0).forEach(Host::step);
    }
  }

  void run(int minSeconds, int maxSeconds) {
    run(random.nextInt(minSeconds, maxSeconds + 1));
  }

  void assertMails(String... events) {
    assertThat(mails).extracting(NodeEvent::event).as("the mails").containsExactly(events);
  }

  /** Ends the step of a monitor whose host has lost power. */
  private static final class PowerCut extends RuntimeException {
    private static final long serialVersionUID = 1;
  }

  /** A host with its node, its monitor and its hook. */
  final class Host implements IncidentTracker.Port {
    final String name;
    boolean hookWorks = true;
    boolean diesInHook;
    boolean responds = true;
    int hookRuns;

    /** What the node reports instead of the cluster's problems while it has no majority. */
    Optional<Finding> isolation = Optional.empty();

    private final List<NodeEvent> events = new ArrayList<>();
    private Optional<AlertInput> input = Optional.empty();
    private boolean busy;

    Host(String name) {
      this.name = name;
    }

    void start() {
      var tracker =
          new IncidentTracker(
              name + "." + ++starts,
              Duration.ofSeconds(DELAY_SECONDS),
              Duration.ofSeconds(60),
              this,
              () -> millis);
      input = Optional.of(new AlertInput(tracker, Severity.WARNING, name));
    }

    void stop() {
      input = Optional.empty();
      events.clear();
    }

    boolean isRunning() {
      return input.isPresent();
    }

    void raise(NodeEvent event) {
      if (isRunning()) {
        events.add(event);
      }
    }

    private void step() {
      if (busy || !isRunning()) {
        return;
      }
      busy = true;
      List<NodeEvent> batch = List.copyOf(events);
      events.clear();
      try {
        input.get().step(batch, Optional.of(view()).filter(_ -> responds));
      } catch (PowerCut _) {
        stop();
      } catch (InterruptedException e) {
        throw new AssertionError(e);
      } finally {
        busy = false;
      }
    }

    private AlertView view() {
      return new AlertView(
          name,
          List.of("vol"),
          isolation.map(List::of).orElse(List.copyOf(problems.values())),
          settled && isolation.isEmpty(),
          false,
          Optional.of(record).filter(_ -> isolation.isEmpty()),
          Map.copyOf(pools));
    }

    @Override
    public boolean replace(String expected, String text) {
      if (random.nextBoolean()) {
        hosts.forEach(Host::step);
      }
      if (!isRecordWritable || !record.equals(expected)) {
        return false;
      }
      record = text;
      return !losesReplies || random.nextInt(4) > 0;
    }

    @Override
    public boolean deliver(IncidentTracker.Message message) {
      hookRuns++;
      if (diesInHook) {
        hosts.forEach(host -> host.diesInHook = false);
        throw new PowerCut();
      }
      run(0, 4);
      if (hookWorks) {
        mails.add(AlertEvents.of(Instant.ofEpochMilli(millis), message));
        lastVariables = AlertEvents.variables(message);
      }
      return hookWorks;
    }
  }
}
