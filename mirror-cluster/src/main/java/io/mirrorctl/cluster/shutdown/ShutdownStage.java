package io.mirrorctl.cluster.shutdown;

import java.time.Duration;

/** A group of services that stop together. A stage depends on all later stages. */
public enum ShutdownStage {
  /** The attachments, and the services that use their file systems. */
  ATTACHMENTS("attachments", Duration.ZERO),

  /** The nodes. Their limit is twice the time after which systemd kills a service by default. */
  NODES("nodes", Duration.ofMinutes(3)),

  /** The disk servers and ZooKeeper. They outlast the nodes that have waited until their limit. */
  SERVERS("disk servers and ZooKeeper", Duration.ofSeconds(210));

  private final String description;
  private final Duration limit;

  ShutdownStage(String description, Duration limit) {
    this.description = description;
    this.limit = limit;
  }

  /** Returns the time after the announcement at which this stage stops waiting for other hosts. */
  public Duration limit() {
    return limit;
  }

  String description() {
    return description;
  }
}
