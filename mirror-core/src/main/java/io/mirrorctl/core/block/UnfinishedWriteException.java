package io.mirrorctl.core.block;

/**
 * Signals that a write ended unfinished, and that another node will rewrite its data when it takes
 * over from this node. Until then, the range must not be written.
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
