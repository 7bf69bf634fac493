package io.mirrorctl.nbd.failover;

import static com.google.common.base.Preconditions.checkArgument;

import java.util.List;
import java.util.Optional;

/**
 * What a candidate reports about itself, apart from its name. Supervisors of the first release with
 * failover send no profile, and its nodes drop the stored ones until the next heartbeat.
 *
 * @param kernelName the kernel's host name, which identified the host in that release; empty if the
 *     host still has no other name
 * @param options the arguments of its {@code attach} command that may differ between hosts
 */
public record HostProfile(Optional<String> kernelName, List<String> options) {
  private static final int MAX_CHARS = 8192;

  public HostProfile {
    options = List.copyOf(options);
    checkArgument(
        kernelName.orElse("").length() + String.join(" ", options).length() <= MAX_CHARS,
        "the options of a failover host may have at most %s characters",
        MAX_CHARS);
  }

  /** Returns {@code --mount-options} and its value, or an empty list. */
  List<String> mountOptions() {
    return options.stream().dropWhile(word -> !word.equals("--mount-options")).limit(2).toList();
  }
}
