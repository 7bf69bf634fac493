package io.mirrorctl.scsi.protocol;

/** An exception that ends a SCSI command with a status other than GOOD. */
public class ScsiStatusException extends Exception {
  private static final long serialVersionUID = 1L;

  private final ScsiStatus status;

  public ScsiStatusException(ScsiStatus status) {
    this(status, status.toString());
  }

  /**
   * Creates a refusal.
   *
   * @param why a human-readable reason; initiators receive only the status
   */
  public ScsiStatusException(ScsiStatus status, String why) {
    super(why, null, false, false);
    this.status = status;
  }

  /**
   * Returns the refusal for an interrupted thread, and restores the thread's interrupt flag. Only
   * the end of a connection causes such an interrupt.
   */
  public static ScsiStatusException interrupted() {
    Thread.currentThread().interrupt();
    return new ScsiStatusException(ScsiStatus.BUSY);
  }

  public ScsiStatus status() {
    return status;
  }
}
