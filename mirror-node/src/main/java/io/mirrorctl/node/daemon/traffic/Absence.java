package io.mirrorctl.node.daemon.traffic;

import io.mirrorctl.node.daemon.ClusterTraffic.MissingNode;
import java.util.Locale;

/** The reasons why the figures of a node are missing. */
enum Absence {
  DOWN("is down"),
  LEFT("has left the cluster"),
  DISCONNECTED("has no contact with its cluster, and shows only its own requests"),
  UNSUPPORTED("runs release 0.6 or is starting, so its requests are not counted"),
  PENDING("has not reported its requests yet"),
  NO_RESPONSE("does not respond, so its requests are not counted");

  private final String predicate;

  Absence(String predicate) {
    this.predicate = predicate;
  }

  MissingNode of(String node) {
    return new MissingNode(node, word(), "Node %s %s.".formatted(node, predicate));
  }

  boolean matches(MissingNode node) {
    return word().equals(node.reason());
  }

  private String word() {
    return name().toLowerCase(Locale.ROOT).replace('_', '-');
  }
}
