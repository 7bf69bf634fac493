package io.mirrorctl.dlm.lock;

/**
 * The earlier result types of accessors. A type that implements one of these interfaces gets a
 * bridge method, which programs that were compiled against an earlier release call.
 */
@SuppressWarnings("deprecation")
final class LockBridges {
  private LockBridges() {}

  interface Owned {
    Owner owner();
  }
}
