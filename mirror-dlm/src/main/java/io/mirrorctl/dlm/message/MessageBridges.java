package io.mirrorctl.dlm.message;

/**
 * The earlier result types of accessors. A type that implements one of these interfaces gets a
 * bridge method, which programs that were compiled against an earlier release call.
 */
@SuppressWarnings("deprecation")
final class MessageBridges {
  private MessageBridges() {}

  interface WithLosses {
    Losses losses();
  }

  interface WithReport extends WithLosses {
    @Override
    MemberReport losses();
  }
}
