package io.mirrorctl.node.daemon.arrays;

/** The rule that determines whether an array may start while members are missing. */
enum DegradedStartMode {
  /**
   * The options of the assemble request decide, because an operator has typed or configured the
   * request.
   */
  AS_REQUESTED,

  /**
   * The array may start degraded only if the cluster proves that the available disks are current.
   */
  PROVEN_DEGRADED
}
