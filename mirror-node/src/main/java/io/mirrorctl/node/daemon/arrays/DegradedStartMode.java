package io.mirrorctl.node.daemon.arrays;

/** The rule that determines whether an array is allowed to start while members are missing. */
enum DegradedStartMode {
  /**
   * The options in the assemble request determine whether the array may start degraded. This mode
   * applies to requests that an operator has typed or configured.
   */
  AS_REQUESTED,

  /**
   * The array may start degraded only if the cluster proves that the available disks are current.
   */
  PROVEN_DEGRADED
}
