package io.mirrorctl.core.block;

/** Signals that a path or address leads to a different disk than expected. */
public final class WrongDiskException extends DeviceException {
  private static final long serialVersionUID = 1L;

  public WrongDiskException(String message) {
    super(IoFailure.GONE, message);
  }
}
