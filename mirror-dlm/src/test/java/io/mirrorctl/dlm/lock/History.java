package io.mirrorctl.dlm.lock;

import java.util.ArrayList;
import java.util.Comparator;
import java.util.EnumSet;
import java.util.List;
import java.util.Set;

/**
 * A timestamped record of the nodes' lock requests and their outcomes, which is the input of {@link
 * HistoryChecker}.
 */
final class History {
  private final List<Event> events = new ArrayList<>();

  /**
   * An action of a node, or a notification that it received.
   *
   * @param time the time on a clock that all nodes share
   * @param node one incarnation of a node
   */
  record Event(long time, String node, Detail detail) {}

  /** The content of an event. */
  sealed interface Detail {
    /**
     * A lock was requested in these modes, one after the other, optionally with a value to write.
     */
    record Requested(String resource, Set<LockMode> modes, long written) implements Detail {}

    /**
     * A mode was granted. {@code wrote} is true if the value is the one that the request asked to
     * write.
     */
    record Granted(
        String resource,
        LockMode mode,
        long value,
        boolean valid,
        long generation,
        long version,
        boolean wrote)
        implements Detail {}

    /** The request has its outcome, and the mode that was granted last is held. */
    record Settled(String resource) implements Detail {}

    /** The lock has been released. */
    record Released(String resource) implements Detail {}

    /** A blocking callback. */
    record Blocking(String resource) implements Detail {}

    /** A callback of the lockspace. */
    record Callback(String text, long generation) implements Detail {}

    /** The node's locks are valid until the given time, unless the lease is renewed. */
    record Lease(long until) implements Detail {}

    /** None of the locks that the node believes it holds is valid any more. */
    record Terminated() implements Detail {}
  }

  void add(long time, String node, Detail detail) {
    events.add(new Event(time, node, detail));
  }

  /** Returns the events in time order. Events with equal times are in order of arrival. */
  List<Event> events() {
    return events.stream().sorted(Comparator.comparingLong(Event::time)).toList();
  }

  static Set<LockMode> modes(LockMode first, LockMode... more) {
    return EnumSet.of(first, more);
  }
}
