package io.mirrorctl.scsi.protocol;

/** The status with which a command ended, as reported to initiators. */
public enum ScsiStatus {
  GOOD(0x00),
  CHECK_CONDITION(0x02),
  BUSY(0x08),
  RESERVATION_CONFLICT(0x18),
  TASK_SET_FULL(0x28),
  TASK_ABORTED(0x40),
  /** The command was aborted by its own nexus, so no response is sent. */
  UNANSWERED(-1);

  private final int code;

  ScsiStatus(int code) {
    this.code = code;
  }

  public int code() {
    return code;
  }
}
