package io.mirrorctl.core.block;

import com.google.common.base.Throwables;
import com.google.errorprone.annotations.CanIgnoreReturnValue;
import io.mirrorctl.core.env.Api;
import io.mirrorctl.core.env.Internal;
import java.io.IOException;

/** An I/O error that is classified by an {@link IoFailure} kind. */
@Api
public class DeviceException extends IOException {
  private static final long serialVersionUID = 1L;

  /**
   * The suffix of the description from {@link BlockDevice#trouble} for a block device that has been
   * unplugged. Implementations that do not override {@link BlockDevice#isUnplugged} rely on it.
   */
  @Internal public static final String UNPLUGGED = " was removed from this host";

  private final IoFailure failure;

  /** The error number of the system call that failed, or 0 if no error number is available. */
  private final int errno;

  private boolean selfExplanatory;

  /**
   * Creates an exception.
   *
   * @param failure the kind of error
   * @param message a message that names the device, the location and the cause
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

  /**
   * Records that the message already says what to do, or that the general advice for this kind of
   * error would mislead.
   *
   * @return this exception
   */
  @Internal
  @CanIgnoreReturnValue
  public final DeviceException selfExplanatory() {
    selfExplanatory = true;
    return this;
  }

  /** Returns whether this error or one of its causes is {@link #selfExplanatory}. */
  @Internal
  public final boolean isSelfExplanatory() {
    return Throwables.getCausalChain(this).stream()
        .anyMatch(cause -> cause instanceof DeviceException d && d.selfExplanatory);
  }

  /** Returns the kind of this error. */
  public IoFailure failure() {
    return failure;
  }

  /** Returns whether the device's file does not exist ({@code ENOENT}). */
  public boolean isNoSuchFile() {
    return Errno.ENOENT.is(-errno);
  }

  /** Returns whether the device's file is on a read-only file system ({@code EROFS}). */
  public boolean isReadOnlyFileSystem() {
    return Errno.EROFS.is(-errno);
  }

  /** Returns the kind of any I/O error, or {@link IoFailure#OTHER} if it is unknown. */
  public static IoFailure kindOf(IOException e) {
    return e instanceof DeviceException d ? d.failure() : IoFailure.OTHER;
  }
}
