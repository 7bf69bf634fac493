package io.mirrorctl.nbd.failover;

import static com.google.common.base.Preconditions.checkArgument;

import com.fasterxml.jackson.annotation.JsonInclude;
import java.util.List;
import java.util.Optional;

/**
 * What a candidate reports about itself, apart from its name. Supervisors of the first release with
 * failover send no profile, and its nodes drop the stored ones until the next heartbeat.
 *
 * @param kernelName the kernel's host name, which identified the host in that release; empty if the
 *     host still has no other name
 * @param options the arguments of its {@code attach} command that may differ between hosts
 * @param adoption empty if its supervisor is of release 0.6, and cannot follow a change of the
 *     settings
 */
public record HostProfile(
    Optional<String> kernelName,
    List<String> options,
    @JsonInclude(JsonInclude.Include.NON_ABSENT) Optional<Adoption> adoption) {
  private static final int MAX_CHARS = 8192;

  /**
   * How far a host has followed the changes of the {@link FailoverSettings}.
   *
   * @param installed the revision that is in effect on the host
   * @param obstacle the last revision that it has not been able to install
   */
  public record Adoption(long installed, Optional<Obstacle> obstacle) {}

  /** The reason why a host cannot install a revision. */
  public record Obstacle(long revision, String reason) {
    public Obstacle {
      reason = FailoverRequest.Heartbeat.oneLine(reason);
    }
  }

  public HostProfile(Optional<String> kernelName, List<String> options) {
    this(kernelName, options, Optional.empty());
  }

  public HostProfile {
    options = List.copyOf(options);
    checkArgument(
        kernelName.orElse("").length() + String.join(" ", options).length() <= MAX_CHARS,
        "the options of a failover host may have at most %s characters",
        MAX_CHARS);
  }

  HostProfile with(Adoption next) {
    return new HostProfile(kernelName, options, Optional.of(next));
  }

  /** Returns {@code --mount-options} and its value, or an empty list. */
  static List<String> mountOptions(List<String> options) {
    return options.stream().dropWhile(word -> !word.equals("--mount-options")).limit(2).toList();
  }
}
