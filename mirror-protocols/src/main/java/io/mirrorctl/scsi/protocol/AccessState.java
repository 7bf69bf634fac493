package io.mirrorctl.scsi.protocol;

/**
 * The SCSI target port asymmetric access state, which defines how the ports of a group present a
 * unit. Each state accepts at most the commands that the preceding state accepts.
 */
public enum AccessState {
  /** Accepts all commands, at full speed. */
  OPTIMIZED(0x0),
  /** Accepts all commands. Initiators use the group when no optimized group is left. */
  NON_OPTIMIZED(0x1),
  /** Accepts no command that needs the medium. */
  STANDBY(0x2),
  /** Reports only the unit's identity and its port groups. */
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
