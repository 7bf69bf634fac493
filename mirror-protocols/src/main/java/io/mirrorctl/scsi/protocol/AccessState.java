package io.mirrorctl.scsi.protocol;

/**
 * The SCSI asymmetric access state (ALUA) of a target port group, which defines the commands that
 * the group's ports accept for a logical unit. The states are listed from the most permissive to
 * the most restrictive.
 */
public enum AccessState {
  /** The group accepts all commands, at full speed. */
  OPTIMIZED(0x0),
  /** The group accepts all commands, but initiators use it only when no optimized group is left. */
  NON_OPTIMIZED(0x1),
  /** The group accepts only commands that do not access the medium. */
  STANDBY(0x2),
  /** The group accepts only the commands that report the unit's identity and its port groups. */
  UNAVAILABLE(0x3),
  /** The group is changing state, and accepts the same commands as an unavailable group. */
  TRANSITIONING(0xf);

  private final int code;

  AccessState(int code) {
    this.code = code;
  }

  public int code() {
    return code;
  }

  /** Returns whether initiators can access the medium through a group in this state. */
  public boolean isActive() {
    return this == OPTIMIZED || this == NON_OPTIMIZED;
  }
}
