package io.mirrorctl.node.daemon.arrays;

/** The rule that determines whether an array is allowed to start while members are missing. */
enum DegradedStartMode {
  /**
   * The options in the assemble request determine whether the array is allowed to start degraded.
   * This mode applies to requests that an operator has typed or configured.
   */
  AS_REQUESTED,

  /**
   * The array is allowed to start degraded only if the node or its cluster can prove that the
   * available disks are up to date.
   */
  PROVEN_DEGRADED
}
