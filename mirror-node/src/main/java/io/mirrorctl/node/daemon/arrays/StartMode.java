package io.mirrorctl.node.daemon.arrays;

/** The authority on which an array may start while members are missing. */
enum StartMode {
  /** The request decides, because an operator has typed or configured it. */
  AS_REQUESTED,

  /** The cluster has to prove that the available disks are current. */
  PROVEN_DEGRADED
}
