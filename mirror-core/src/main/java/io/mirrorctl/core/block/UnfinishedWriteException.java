package io.mirrorctl.core.block;

/**
 * Signals that a write was started but not finished. Another node will rewrite the data when it
 * takes over from this node. The affected range must not be written again until the takeover has
 * happened.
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
