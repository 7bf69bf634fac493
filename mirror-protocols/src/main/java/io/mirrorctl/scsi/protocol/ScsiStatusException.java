package io.mirrorctl.scsi.protocol;

/** An exception that ends a SCSI command with a status other than GOOD. */
public class ScsiStatusException extends Exception {
  private static final long serialVersionUID = 1L;

  private final ScsiStatus status;

  public ScsiStatusException(ScsiStatus status) {
    this(status, status.toString());
  }

  /**
   * Creates an exception that ends a command with the given status.
   *
   * @param reason a human-readable reason; initiators receive only the status
   */
  public ScsiStatusException(ScsiStatus status, String reason) {
    super(reason, null, false, false);
    this.status = status;
  }

  /**
   * Restores the interrupt flag of a command's interrupted thread, and returns the exception that
   * ends the command. A command's thread is interrupted only when its connection ends.
   */
  public static ScsiStatusException interrupted() {
    Thread.currentThread().interrupt();
    return new ScsiStatusException(ScsiStatus.BUSY);
  }

  public ScsiStatus status() {
    return status;
  }
}
