package io.mirrorctl.scsi.protocol;

/**
 * How the ports of a group show a unit (SCSI: target port asymmetric access state). Each takes no
 * more commands than the one above it.
 */
public enum AccessState {
  /** Takes all commands, at full speed. */
  OPTIMIZED(0x0),
  /** Takes all commands; initiators use it when no optimized group is left. */
  NON_OPTIMIZED(0x1),
  /** Takes no command that needs the medium. */
  STANDBY(0x2),
  /** Reports what the unit is, and its groups. */
  UNAVAILABLE(0x3),
  /** Goes from one state to another, and takes what an unavailable group does. */
  TRANSITIONING(0xf);

  private final int code;

  AccessState(int code) {
    this.code = code;
  }

  public int code() {
    return code;
  }

  /** Whether initiators can use the medium by such a group. */
  public boolean isActive() {
    return this == OPTIMIZED || this == NON_OPTIMIZED;
  }
}
