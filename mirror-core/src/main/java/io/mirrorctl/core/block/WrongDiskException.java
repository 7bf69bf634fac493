package io.mirrorctl.core.block;

/** A path or address leads to another disk than the one that was expected there. */
public final class WrongDiskException extends DeviceException {
  private static final long serialVersionUID = 1L;

  public WrongDiskException(String message) {
    super(IoFailure.GONE, message);
  }
}
