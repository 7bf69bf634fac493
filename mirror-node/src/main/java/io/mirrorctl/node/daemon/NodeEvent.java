package io.mirrorctl.node.daemon;

import com.fasterxml.jackson.annotation.JsonInclude;
import com.google.common.collect.ImmutableSet;
import io.mirrorctl.core.env.Api;
import java.time.Instant;
import java.util.Optional;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import tools.jackson.databind.node.ObjectNode;

/**
 * An event on a node.
 *
 * @param time the time in UTC, in ISO 8601 format
 * @param array the affected array; empty if the event concerns the node
 * @param event the name of an {@link EventKind}, or of an event that a later release defines
 * @param disk the affected disk
 * @param action resync, recovery, check or repair, for events whose names begin with sync-
 * @param node the affected node, for cluster events
 * @param message a human-readable description
 * @param state whether the event describes a condition that began earlier and still exists, rather
 *     than a new occurrence
 */
@Api
@JsonInclude(JsonInclude.Include.NON_ABSENT)
public record NodeEvent(
    String time,
    String array,
    String event,
    Optional<String> disk,
    Optional<String> action,
    Optional<String> node,
    String message,
    @JsonInclude(JsonInclude.Include.NON_DEFAULT) boolean state) {
  /** Creates an event that reports a new occurrence rather than an existing condition. */
  public NodeEvent(
      String time,
      String array,
      String event,
      Optional<String> disk,
      Optional<String> action,
      Optional<String> node,
      String message) {
    this(time, array, event, disk, action, node, message, false);
  }

  /** Returns a human-readable description of the event, without its name. */
  public String sentence() {
    if (EventWireTexts.problemCode(this).isPresent()) {
      return message; // The text of a problem names its own subject.
    }
    return Stream.of(array, node.orElse(""), disk.orElse(""), action.orElse(""), message)
        .filter(part -> !part.isEmpty())
        .collect(Collectors.joining(" "));
  }

  /** Returns the event, including its severity, as one line of JSON. */
  public String toJson() {
    ObjectNode json = ControlSocketJsonSettings.MAPPER.valueToTree(this);
    return ControlSocketJsonSettings.MAPPER.writeValueAsString(
        json.put("severity", severity().toString()));
  }

  /** Returns the names of all events. */
  public static ImmutableSet<String> names() {
    return EventKind.names();
  }

  /**
   * Returns the severity of the event. The severity does not depend on the release that the
   * reporting node runs.
   */
  public Severity severity() {
    return EventWireTexts.isPlannedDeparture(this)
        ? Severity.INFO
        : EventKind.forName(event).map(EventKind::severity).orElse(Severity.INFO);
  }

  /** Returns an event that reports the number of events that a listener has missed. */
  public static NodeEvent lost(Instant time, long count) {
    return new NodeEvent(
        time.toString(),
        "",
        EventKind.EVENTS_LOST.toString(),
        Optional.empty(),
        Optional.empty(),
        Optional.empty(),
        count + " events were dropped because the listener was too slow");
  }
}
