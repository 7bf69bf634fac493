package io.mirrorctl.scsi.protocol;

/** Ends a command with a status other than GOOD. */
public class Refusal extends Exception {
  private static final long serialVersionUID = 1L;

  private final ScsiStatus status;

  public Refusal(ScsiStatus status) {
    this(status, status.toString());
  }

  /**
   * @param why for people; initiators hear the status alone
   */
  public Refusal(ScsiStatus status, String why) {
    super(why, null, false, false);
    this.status = status;
  }

  /** For a thread that was interrupted, which only the end of a connection does; it stays so. */
  public static Refusal interrupted() {
    Thread.currentThread().interrupt();
    return new Refusal(ScsiStatus.BUSY);
  }

  public ScsiStatus status() {
    return status;
  }
}
