package io.mirrorctl.node.daemon.events;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.array.ArrayEvent;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.node.cluster.ClusterEvent;
import io.mirrorctl.node.daemon.ControlSocketJsonSettings;
import io.mirrorctl.node.daemon.EventKind;
import io.mirrorctl.node.daemon.NodeEvent;
import io.mirrorctl.node.daemon.Problem;
import io.mirrorctl.node.daemon.Severity;
import java.lang.reflect.Constructor;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.lang.reflect.RecordComponent;
import java.time.Instant;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.UUID;
import org.junit.jupiter.api.Test;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.json.JsonMapper;

/**
 * Verifies that {@link EventKind}, from which docs/reference/events.md is generated, lists every
 * event that the code creates.
 */
class EventNamesTest {
  private static final Instant NOW = Instant.EPOCH;

  /** The keys that every event has. */
  private static final Set<String> COMMON_KEYS =
      Set.of("time", "array", "event", "severity", "message");

  @Test
  void exactlyTheEmittedEventsAreListedWithTheirKeys() throws Exception {
    Map<String, Set<String>> made = new TreeMap<>();
    for (Class<?> kind : ArrayEvent.class.getPermittedSubclasses()) {
      add(NodeEventFactory.of(NOW, "m", (ArrayEvent) sampleOf(kind)), made);
    }
    for (Object event : factoryResults(ClusterEvent.class, ClusterEvent.class)) {
      add(NodeEventFactory.of(NOW, (ClusterEvent) event), made);
    }
    for (Object event : factoryResults(NodeEventFactory.class, NodeEvent.class)) {
      add((NodeEvent) event, made);
    }
    add(NodeEvent.lost(NOW, 1), made);
    Problem arrayProblem = problem(Severity.CRITICAL, "m", "m");
    Problem nodeProblem = problem(Severity.WARNING, "", "n2");
    add(NodeEventFactory.problem(NOW, arrayProblem), made);
    add(NodeEventFactory.problem(NOW, nodeProblem), made);
    add(NodeEventFactory.problemResolved(NOW, arrayProblem), made);
    for (EventKind kind :
        List.of(EventKind.ARRAY_FAILED, EventKind.ARRAY_DEGRADED, EventKind.ARRAY_WAITING)) {
      add(NodeEventFactory.problem(NOW, arrayProblem, kind), made);
    }
    add(NodeEventFactory.problem(NOW, nodeProblem, EventKind.TAKEOVER_WAITING), made);
    for (EventKind kind :
        List.of(
            EventKind.NODE_UNREACHABLE,
            EventKind.NODE_REACHABLE,
            EventKind.ALERT_CRITICAL,
            EventKind.ALERT_WARNING,
            EventKind.ALL_CLEAR)) {
      add(NodeEventFactory.ofMonitor(NOW, kind, "x"), made);
    }
    for (EventKind kind :
        List.of(
            EventKind.ROLLED_BACK,
            EventKind.PROMOTED,
            EventKind.DEMOTED,
            EventKind.SNAPSHOT_CREATED,
            EventKind.SNAPSHOT_DELETED,
            EventKind.SNAPSHOT_FAILED)) {
      add(NodeEventFactory.ofSnapshot(NOW, kind, "m", "x"), made);
    }

    Map<String, Set<String>> listed = new TreeMap<>();
    for (EventKind kind : EventKind.values()) {
      listed.put(kind.toString(), kind.keys());
    }
    assertThat(made).hasSizeGreaterThan(20).isEqualTo(listed);
  }

  @Test
  void aNodeThatLeftOnRequestIsNotAWarning() {
    assertThat(
            new NodeEvent(
                    "",
                    "",
                    "node-down",
                    Optional.empty(),
                    Optional.empty(),
                    Optional.of("n2"),
                    ClusterEvent.LEFT)
                .severity())
        .isEqualTo(Severity.INFO);
  }

  /** Clients of the first release reject unknown keys. */
  @Test
  void eventsOnTheControlSocketOmitTheSeverity() {
    NodeEvent event = NodeEventFactory.assembled(NOW, "m");

    assertThat(ControlSocketJsonSettings.MAPPER.writeValueAsString(event))
        .doesNotContain("severity");
    assertThat(event.toJson()).contains("\"severity\":\"info\"");
  }

  private static Problem problem(Severity severity, String array, String subject) {
    return new Problem("x", severity, array, subject, List.of(), NOW, "x", "x", Optional.empty());
  }

  private static void add(NodeEvent event, Map<String, Set<String>> to) {
    JsonNode json = JsonMapper.shared().readTree(event.toJson());
    Set<String> keys = new TreeSet<>(json.propertyNames());
    assertThat(keys).as(event.event()).containsAll(COMMON_KEYS);
    keys.removeAll(COMMON_KEYS);
    to.put(event.event(), keys);
  }

  /**
   * Returns the results of the class's static factory methods, except those that need another
   * event, an array or a problem as input.
   */
  private static List<Object> factoryResults(Class<?> factory, Class<?> type) {
    return Arrays.stream(factory.getDeclaredMethods())
        .filter(method -> Modifier.isStatic(method.getModifiers()) && !method.isSynthetic())
        .filter(method -> !Modifier.isPrivate(method.getModifiers()))
        .filter(method -> method.getReturnType() == type && !method.getName().equals("of"))
        .filter(method ->
            Arrays.stream(method.getParameterTypes())
                .noneMatch(parameter -> parameter == Problem.class || parameter == EventKind.class))
        .map(EventNamesTest::call)
        .toList();
  }

  private static Object call(Method method) {
    try {
      method.setAccessible(true);
      return method.invoke(null, sampleOf(method.getParameterTypes()));
    } catch (ReflectiveOperationException e) {
      throw new LinkageError(method.toString(), e);
    }
  }

  private static Object[] sampleOf(Class<?>[] types) throws ReflectiveOperationException {
    Object[] values = new Object[types.length];
    for (int i = 0; i < types.length; i++) {
      values[i] = sampleOf(types[i]);
    }
    return values;
  }

  private static Object sampleOf(Class<?> type) throws ReflectiveOperationException {
    if (type == String.class) {
      return "x";
    }
    if (type == Instant.class) {
      return NOW;
    }
    if (type == Optional.class) {
      return Optional.of("x");
    }
    if (type == SectorRange.class) {
      return new SectorRange(0, 1);
    }
    if (type == UUID.class) {
      return new UUID(1, 2);
    }
    if (type == boolean.class) {
      return true;
    }
    if (type == int.class || type == Integer.class) {
      return 1;
    }
    if (type == long.class || type == Long.class) {
      return 1L;
    }
    if (type.isRecord()) {
      Class<?>[] components =
          Arrays.stream(type.getRecordComponents())
              .map(RecordComponent::getType)
              .toArray(Class<?>[]::new);
      Constructor<?> constructor = type.getDeclaredConstructor(components);
      constructor.setAccessible(true);
      return constructor.newInstance(sampleOf(components));
    }
    throw new AssertionError("this test has to know what a %s may be".formatted(type));
  }
}
