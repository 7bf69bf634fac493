package io.mirrorctl.attach;

import io.mirrorctl.nbd.SharedAccess;
import io.mirrorctl.nbd.SharedAttachLock;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;

/**
 * The options of an attachment that shares its array with other hosts.
 *
 * @param ioTimeout the time without contact, or for which a write has waited, after which the
 *     attachment is revoked; empty for the cluster's default
 * @param force whether to accept a cluster without fencing
 */
public record SharedAttachOptions(Optional<Duration> ioTimeout, boolean force) {
  /**
   * Returns the settings that result from these options and the terms of a cluster.
   *
   * @throws CommandException if the cluster has no fencing, and that risk has not been accepted
   */
  SharedAccess accept(String array, SharedAttachLock.Terms terms) throws CommandException {
    if (terms.unfencedMember().isPresent() && !force) {
      throw new CommandException(
          ExitCode.PROTECTED,
          "%s: nothing fences the member %s; see mirrorctl help fencing. Without fencing, a node that was paused can overwrite newer data of any host. To accept that risk, add --force"
              .formatted(array, terms.unfencedMember().get()));
    }
    return new SharedAccess(ioTimeout.orElse(terms.defaultIoTimeout()));
  }

  /** Returns these options as arguments of {@code mirrorctl attach}. */
  List<String> toArguments() {
    List<String> arguments = new ArrayList<>(List.of("--shared"));
    ioTimeout.ifPresent(timeout -> arguments.add("--io-timeout=" + timeout.toMillis() + "ms"));
    if (force) {
      arguments.add("--force");
    }
    return arguments;
  }
}
