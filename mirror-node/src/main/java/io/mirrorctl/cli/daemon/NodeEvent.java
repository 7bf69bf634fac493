package io.mirrorctl.cli.daemon;

import java.time.Instant;
import java.util.Optional;
import tools.jackson.databind.json.JsonMapper;

/** The earlier name of {@link io.mirrorctl.node.daemon.NodeEvent}. */
@Deprecated
public record NodeEvent(
    String time,
    String array,
    String event,
    Optional<String> disk,
    Optional<String> action,
    Optional<String> node,
    String message) {

  /** Converts an event to this deprecated type, for programs written against the first release. */
  public static NodeEvent of(io.mirrorctl.node.daemon.NodeEvent current) {
    return JsonMapper.shared().convertValue(current, NodeEvent.class);
  }

  public static NodeEvent lost(Instant time, long count) {
    return of(io.mirrorctl.node.daemon.NodeEvent.lost(time, count));
  }

  public String sentence() {
    return moved().sentence();
  }

  public String toJson() {
    return moved().toJson();
  }

  private io.mirrorctl.node.daemon.NodeEvent moved() {
    return new io.mirrorctl.node.daemon.NodeEvent(time, array, event, disk, action, node, message);
  }
}
