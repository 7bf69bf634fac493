package io.mirrorctl.core.env;

/**
 * A feature that a cluster may use only if all its nodes and pool servers support it. This release
 * announces each of them under its {@link #key}; see docs/reference/formats.md.
 */
public enum ClusterFeature {
  COMBINED_CHECKSUMS("combined-checksums"),
  /** Scheduled snapshots and rollback. */
  RECOVERY("recovery"),

  /** The access rules that follow release 0.6, such as generated CHAP secrets. */
  ACCESS("access"),

  /** Snapshots whose records list the pools in which copies are being built. */
  BUILDS("builds"),
  /** Failover of a raw device, health commands, and settings that change. */
  SERVICES("services");

  private final String key;

  ClusterFeature(String key) {
    this.key = key;
  }

  /** Returns the name of the feature in records and requests. */
  public String key() {
    return key;
  }
}
