package io.mirrorctl.nbd;

import static com.google.common.base.Preconditions.checkArgument;

import java.time.Duration;

/**
 * The settings of a shared attachment, which uses an array together with other hosts.
 *
 * @param ioTimeout the time of silence after which the nodes revoke the attachment
 */
public record SharedAccess(Duration ioTimeout) {
  public static final Duration MIN_TIMEOUT = Duration.ofSeconds(1);
  public static final Duration MAX_TIMEOUT = Duration.ofDays(1);

  /** The maximum length of a sharing host's name, which is also the limit of Linux. */
  public static final int MAX_HOST_LENGTH = 64;

  public SharedAccess {
    checkArgument(
        ioTimeout.compareTo(MIN_TIMEOUT) >= 0 && ioTimeout.compareTo(MAX_TIMEOUT) <= 0,
        "the I/O timeout must be between 1 second and 1 day");
  }

  /** Returns the longest time for which a client should send no request. */
  public Duration pingInterval() {
    return Duration.ofMillis(Math.min(2000, ioTimeout.toMillis() / 12));
  }
}
