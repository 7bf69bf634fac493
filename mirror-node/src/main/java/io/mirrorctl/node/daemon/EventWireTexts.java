package io.mirrorctl.node.daemon;

import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.node.cluster.ClusterEvent;
import java.util.Optional;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * The values that travel inside the message of a {@link NodeEvent}. The event has no keys for them,
 * because monitors of earlier releases reject unknown keys and read these texts. This class is the
 * only place that decodes them, and they must not be reworded.
 */
public final class EventWireTexts {
  private static final String MEMBER_FAILED_PREFIX = "failed: ";

  /** The start of {@link Problem#text}. */
  private static final Pattern PROBLEM_CODE = Pattern.compile("\\[([^]]*)]");

  private EventWireTexts() {}

  /** Returns the message of a {@code member-failed} event. */
  public static String memberFailed(String cause) {
    return MEMBER_FAILED_PREFIX + cause;
  }

  /** Returns the code of the problem that the event reports, if it reports one. */
  public static Optional<String> problemCode(NodeEvent event) {
    Matcher code = PROBLEM_CODE.matcher(event.message());
    return code.lookingAt() ? Optional.of(code.group(1)) : Optional.empty();
  }

  /** Returns whether the event reports the planned departure of a node or a disk. */
  static boolean isPlannedDeparture(NodeEvent event) {
    String message = event.message();
    if (EventKind.NODE_DOWN.matches(event)) {
      return message.equals(ClusterEvent.LEFT);
    }
    int start = message.startsWith(MEMBER_FAILED_PREFIX) ? MEMBER_FAILED_PREFIX.length() : 0;
    return EventKind.MEMBER_FAILED.matches(event)
        && new MemberState.Faulty(message.substring(start)).isPlanned();
  }
}
