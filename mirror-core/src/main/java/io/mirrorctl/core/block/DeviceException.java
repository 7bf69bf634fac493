package io.mirrorctl.core.block;

import java.io.IOException;

/** An I/O error whose kind is known. */
public class DeviceException extends IOException {
  private static final long serialVersionUID = 1L;

  /** The end of {@link BlockDevice#trouble} for a block device that has been unplugged. */
  public static final String UNPLUGGED = " was removed from this host";

  private final IoFailure failure;

  /** The error number of the system call that failed, or 0 if there is none. */
  private final int errno;

  /**
   * @param failure what kind of error
   * @param message names the device, the place and the cause
   */
  public DeviceException(IoFailure failure, String message) {
    this(failure, message, 0);
  }

  DeviceException(IoFailure failure, String message, int errno) {
    super(message);
    this.failure = failure;
    this.errno = errno;
  }

  public DeviceException(IoFailure failure, String message, Throwable cause) {
    super(message, cause);
    this.failure = failure;
    this.errno = cause instanceof DeviceException d && d.failure == failure ? d.errno : 0;
  }

  /** The kind of this error. */
  public IoFailure failure() {
    return failure;
  }

  /** Whether the device's file does not exist ({@code ENOENT}). */
  public boolean isNoSuchFile() {
    return Errno.ENOENT.is(-errno);
  }

  /** Whether the device's file is on a read-only file system ({@code EROFS}). */
  public boolean isReadOnlyFileSystem() {
    return Errno.EROFS.is(-errno);
  }

  /** The kind of any I/O error; {@link IoFailure#OTHER} where it is not known. */
  public static IoFailure kindOf(IOException e) {
    return e instanceof DeviceException d ? d.failure() : IoFailure.OTHER;
  }
}
