package io.mirrorctl.node.daemon.iscsi;

import io.mirrorctl.node.answer.ReportedState.OfPeer;
import io.mirrorctl.node.daemon.events.EventFeed;
import io.mirrorctl.node.daemon.events.NodeEventFactory;
import io.mirrorctl.node.targets.IscsiHeadsStatus;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.time.Instant;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/**
 * A monitor that reports state changes of a cluster's heads as events and log messages.
 *
 * <p>Threading: may be used by one thread at a time.
 */
final class IscsiHeadEventReporter {
  private static final System.Logger LOG = System.getLogger(IscsiHeadEventReporter.class.getName());

  /**
   * How long an interlink outage must last before it is reported. Initiators do not notice shorter
   * outages.
   */
  private static final Duration GRACE_PERIOD = Duration.ofSeconds(2);

  private final EventFeed events;

  /** The master of each LUN, keyed by array name. */
  private final Map<String, String> masters = new HashMap<>();

  /**
   * The peer that was reported as unreachable over the interlink. Empty if no outage was reported,
   * or if the outage has ended.
   */
  private Optional<String> reportedDown = Optional.empty();

  /** The peer head that the interlink is expected to reach. */
  private Optional<String> peer = Optional.empty();

  private Instant peerSince = Instant.MIN;

  private List<String> headsWithoutAddress = List.of();

  IscsiHeadEventReporter(EventFeed events) {
    this.events = events;
  }

  /**
   * Reports changes of the LUN masters and of the interlink. Must be called periodically.
   *
   * @param outsideLinkedPair whether the interlink connects two other heads; if true, the link is
   *     expected to be down on this node
   */
  void poll(IscsiHeadsStatus now, boolean outsideLinkedPair) {
    for (IscsiHeadsStatus.Lun lun : now.luns()) {
      if (lun.master().isPresent()) {
        String master = lun.master().get();
        String before = masters.put(lun.array(), master);
        if (before != null && !before.equals(master)) {
          events.publish(
              NodeEventFactory.masterChanged(events.now(), lun.array(), master), LOG, Level.INFO);
        }
      }
    }
    now.link()
        .ifPresent(link ->
            poll(
                link,
                outsideLinkedPair ? Optional.empty() : link.node().or(() -> findPeerHead(now))));
  }

  /**
   * Reports the iSCSI heads that listen on all addresses instead of a specific one. Call this
   * method periodically with the complete list of such heads. A head that was also in the previous
   * call's list is not reported again.
   */
  void pollPaths(List<String> nodes) {
    for (String node : nodes) {
      if (!headsWithoutAddress.contains(node)) {
        events.publish(NodeEventFactory.onePath(events.now(), node), LOG, Level.WARNING);
      }
    }
    headsWithoutAddress = nodes;
  }

  private static Optional<String> findPeerHead(IscsiHeadsStatus now) {
    return now.heads().stream()
        .filter(head -> OfPeer.UP.matches(head.state()) && !head.node().equals(now.self()))
        .map(IscsiHeadsStatus.Head::node)
        .findFirst();
  }

  private void poll(IscsiHeadsStatus.Link link, Optional<String> expectedPeer) {
    Instant now = events.now();
    if (!peer.equals(expectedPeer)) {
      peer = expectedPeer;
      peerSince = now;
    }
    if (OfPeer.UP.matches(link.state())) {
      if (reportedDown.isPresent()) { // The peer may be a different head by now.
        String node = expectedPeer.orElse(reportedDown.get());
        events.publish(NodeEventFactory.interlinkUp(now, node), LOG, Level.INFO);
      }
      reportedDown = Optional.empty();
    } else if (reportedDown.isEmpty()
        && expectedPeer.isPresent()
        && link.since().plus(GRACE_PERIOD).isBefore(now)
        && peerSince.plus(GRACE_PERIOD).isBefore(now)) {
      reportedDown = expectedPeer;
      events.publish(
          NodeEventFactory.interlinkDown(
              now,
              expectedPeer.get(),
              link.reason().orElse("the connection cannot be established")),
          LOG,
          Level.WARNING);
    }
  }
}
