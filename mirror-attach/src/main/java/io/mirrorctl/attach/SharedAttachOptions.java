package io.mirrorctl.attach;

import io.mirrorctl.nbd.SharedAccess;
import io.mirrorctl.nbd.SharedAttachLock;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;

/**
 * The options of an attachment that shares its array with other hosts.
 *
 * @param ioTimeout the time without contact, or for which a write has waited, after which the
 *     attachment is revoked; empty for the cluster's default
 */
public record SharedAttachOptions(Optional<Duration> ioTimeout) {
  /** Returns the settings that result from these options and the terms of a cluster. */
  SharedAccess accept(SharedAttachLock.Terms terms) {
    return new SharedAccess(ioTimeout.orElse(terms.defaultIoTimeout()));
  }

  /** Returns these options as arguments of {@code mirrorctl attach}. */
  List<String> toArguments() {
    List<String> arguments = new ArrayList<>(List.of("--shared"));
    ioTimeout.ifPresent(timeout -> arguments.add("--io-timeout=" + timeout.toMillis() + "ms"));

    return arguments;
  }
}
