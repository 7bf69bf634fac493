package io.mirrorctl.node.daemon.iscsi;

import io.mirrorctl.node.daemon.events.EventFeed;
import io.mirrorctl.node.daemon.events.Events;
import io.mirrorctl.node.targets.HeadsStatus;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.time.Instant;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/**
 * Reports what becomes of the heads of a cluster, as events and in the log.
 *
 * <p>Threading: one thread at a time.
 */
final class HeadNews {
  private static final System.Logger LOG = System.getLogger(HeadNews.class.getName());

  /** Initiators notice nothing of an interlink that is back sooner. */
  private static final Duration SHORT = Duration.ofSeconds(2);

  private final EventFeed events;

  /** By the names of the arrays. */
  private final Map<String, String> masters = new HashMap<>();

  /** The head to which there is no connection, if that was reported. */
  private Optional<String> unheard = Optional.empty();

  /** The head to which the interlink is to connect this one. */
  private Optional<String> met = Optional.empty();

  private Instant metSince = Instant.MIN;

  private List<String> withoutAddress = List.of();

  HeadNews(EventFeed events) {
    this.events = events;
  }

  /**
   * To be called again and again.
   *
   * @param isInReserve whether the interlink connects two other heads, and is to be down here
   */
  void look(HeadsStatus now, boolean isInReserve) {
    for (HeadsStatus.Lun lun : now.luns()) {
      if (lun.master().isPresent()) {
        String master = lun.master().get();
        String before = masters.put(lun.array(), master);
        if (before != null && !before.equals(master)) {
          events.tell(Events.masterChanged(events.now(), lun.array(), master), LOG, Level.INFO);
        }
      }
    }
    now.link()
        .ifPresent(
            link -> look(link, isInReserve ? Optional.empty() : link.node().or(() -> other(now))));
  }

  /** To be called again and again, with the heads that have no address of their own now. */
  void lookAtPaths(List<String> nodes) {
    for (String node : nodes) {
      if (!withoutAddress.contains(node)) {
        events.tell(Events.onePath(events.now(), node), LOG, Level.WARNING);
      }
    }
    withoutAddress = nodes;
  }

  private static Optional<String> other(HeadsStatus now) {
    return now.heads().stream()
        .filter(head -> head.state().equals("up") && !head.node().equals(now.self()))
        .map(HeadsStatus.Head::node)
        .findFirst();
  }

  private void look(HeadsStatus.Link link, Optional<String> other) {
    Instant now = events.now();
    if (!met.equals(other)) {
      met = other;
      metSince = now;
    }
    if (link.state().equals("up")) {
      if (unheard.isPresent()) { // there may be another head now
        String node = other.orElse(unheard.get());
        events.tell(Events.interlinkUp(now, node), LOG, Level.INFO);
      }
      unheard = Optional.empty();
    } else if (unheard.isEmpty()
        && other.isPresent()
        && link.since().plus(SHORT).isBefore(now)
        && metSince.plus(SHORT).isBefore(now)) {
      unheard = other;
      events.tell(
          Events.interlinkDown(now, other.get(), link.reason().orElse("it does not connect")),
          LOG,
          Level.WARNING);
    }
  }
}
