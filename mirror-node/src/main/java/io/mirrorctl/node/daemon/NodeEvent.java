package io.mirrorctl.node.daemon;

import com.fasterxml.jackson.annotation.JsonInclude;
import com.google.common.collect.ImmutableSet;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.node.cluster.ClusterEvent;
import java.time.Instant;
import java.util.Optional;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import tools.jackson.databind.node.ObjectNode;

/**
 * Something that happened on a node.
 *
 * @param time in UTC, as ISO 8601 writes it
 * @param array empty if it is about the node
 * @param event the name of an {@link EventKind}, or one of a later release
 * @param disk the disk it is about
 * @param action resync, recovery, check or repair, for the events that begin with sync-
 * @param node the node it is about, for the events of a cluster
 * @param message for people
 * @param state whether it reports the current state, which came about earlier
 */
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
  /** Something that happens now. */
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

  /** The event for people, without its name. */
  public String sentence() {
    if (message.startsWith("[")) {
      return message; // The text of a problem names its own subject.
    }
    return Stream.of(array, node.orElse(""), disk.orElse(""), action.orElse(""), message)
        .filter(part -> !part.isEmpty())
        .collect(Collectors.joining(" "));
  }

  /** The event in one line of JSON, with its severity. */
  public String toJson() {
    ObjectNode json = ControlJson.MAPPER.valueToTree(this);
    return ControlJson.MAPPER.writeValueAsString(json.put("severity", severity().toString()));
  }

  /** The names of all events. */
  public static ImmutableSet<String> names() {
    return EventKind.names();
  }

  /** How much it matters; the same for a node of any release. */
  public Severity severity() {
    boolean planned =
        (EventKind.NODE_DOWN.matches(this) && message.equals(ClusterEvent.LEFT))
            || (EventKind.MEMBER_FAILED.matches(this)
                && new MemberState.Faulty(message.replaceFirst("^failed: ", "")).isPlanned());
    return planned
        ? Severity.INFO
        : EventKind.named(event).map(EventKind::severity).orElse(Severity.INFO);
  }

  /** Events that a listener did not get. */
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
