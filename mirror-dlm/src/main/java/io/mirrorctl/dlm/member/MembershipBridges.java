package io.mirrorctl.dlm.member;

/**
 * The earlier result types of accessors. A type that implements one of these interfaces gets a
 * bridge method, which programs that were compiled against an earlier release call.
 */
@SuppressWarnings("deprecation")
final class MembershipBridges {
  private MembershipBridges() {}

  interface Result {
    Status status();
  }

  interface Ports {
    StoreConnector connector();

    PastLives past();
  }
}
