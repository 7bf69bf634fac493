package io.mirrorctl.node.daemon.traffic;

import com.google.common.collect.Maps;
import io.mirrorctl.cluster.ClusterNode;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.daemon.inventory.ReportExchange;
import io.mirrorctl.node.daemon.traffic.TrafficReport.Subscription;
import java.io.IOException;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;

/**
 * One incarnation's part in the exchange of {@link TrafficReport}s. A node publishes samples only
 * while another node subscribes to them, and only if they have changed. Neither an idle cluster nor
 * one without viewers therefore writes to ZooKeeper.
 *
 * <p>Threading: one thread at a time. The methods block while ZooKeeper does not respond.
 */
final class TrafficExchange {
  /** Reports overlap, because a viewer reads only the latest one. */
  private static final int RECENT_SAMPLES = 3;

  private final ClusterNode node;
  private final ReportExchange<Subscription> subscriptions;
  private final ReportExchange<TrafficReport> reports;
  private final Env env;
  private TrafficReport report = TrafficReport.UNWATCHED;

  /** The time until which reports contain the whole history, for a new viewer. */
  private long historyUntil = Long.MIN_VALUE;

  TrafficExchange(ClusterNode node, Env env) throws IOException {
    this.node = node;
    this.subscriptions = new ReportExchange<>(node, "/traffic-viewers", Subscription.class);
    this.reports = new ReportExchange<>(node, "/traffic", TrafficReport.class);
    this.env = env;
  }

  boolean belongsTo(ClusterNode current) {
    return reports.belongsTo(current);
  }

  /** Updates this node's report. */
  void publish(Map<UUID, String> arrays, TrafficHistory history) throws IOException {
    Map<Long, Subscription> viewers = subscriptions.peers();
    if (viewers.isEmpty()) {
      report = TrafficReport.UNWATCHED;
    } else {
      List<TrafficSample> samples = history.samples();
      long now = env.millis();
      boolean hasNewViewer = !report.viewers().entrySet().containsAll(viewers.entrySet());
      if (hasNewViewer) {
        historyUntil = now + TrafficHistory.VALID_MILLIS;
      }
      if (hasNewViewer
          || !arrays.equals(report.arrays())
          || !newest(samples, 1).equals(newest(report.samples(), 1))) {
        List<TrafficSample> sent = now < historyUntil ? samples : newest(samples, RECENT_SAMPLES);
        report = new TrafficReport(viewers, now, arrays, sent).shortened();
      }
    }
    reports.publish(Optional.of(report));
  }

  private static List<TrafficSample> newest(List<TrafficSample> samples, int count) {
    return samples.subList(Math.max(0, samples.size() - count), samples.size());
  }

  /**
   * Subscribes to the other nodes. The result has a key for each incarnation that supports reports.
   * Its value is empty until that incarnation has responded to this subscription.
   */
  Map<Long, Optional<TrafficReport>> subscribe(Subscription subscription) throws IOException {
    subscriptions.publish(Optional.of(subscription));
    return Maps.transformValues(
        reports.peers(),
        peer ->
            Optional.of(peer)
                .filter(one -> subscription.equals(one.viewers().get(node.self().number()))));
  }

  void unsubscribe() throws IOException {
    subscriptions.publish(Optional.empty());
  }
}
