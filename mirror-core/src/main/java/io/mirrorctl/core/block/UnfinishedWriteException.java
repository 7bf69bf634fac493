package io.mirrorctl.core.block;

/**
 * An exception indicating that a write did not finish, and that another node will rewrite the data
 * during its takeover of this node. The range must not be written before the takeover.
 */
public final class UnfinishedWriteException extends DeviceException {
  private static final long serialVersionUID = 1L;

  /**
   * Creates an exception.
   *
   * @param message a message that names the device and the cause
   */
  public UnfinishedWriteException(String message, Throwable cause) {
    super(IoFailure.OTHER, message, cause);
  }
}
