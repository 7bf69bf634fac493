package io.mirrorctl.node.daemon;

import static java.util.Objects.requireNonNull;

import com.fasterxml.jackson.annotation.JsonIgnoreProperties;
import io.mirrorctl.core.env.BuildIdentity;
import java.util.Optional;

/**
 * The build that one service of a cluster runs. Nodes exchange this record in their health reports
 * (docs/reference/formats.md), so keys can be added but must not change.
 *
 * @param host the name of the host's node, or the address of a host that has none
 * @param kind the key of a {@link ServiceKind}; later releases may add kinds
 * @param name the disk or the array that distinguishes services of one kind; may be empty
 * @param pid the ID of the process on its host, or 0 if it is unknown
 * @param build the text of a {@link BuildIdentity}; empty for release 0.4 and earlier
 */
@JsonIgnoreProperties(ignoreUnknown = true)
public record RunningVersion(
    String host, String kind, String name, long pid, Optional<String> build) {
  public RunningVersion {
    requireNonNull(host);
    requireNonNull(kind);
    requireNonNull(name);
  }

  /** Returns the entry for a service of which nothing but its kind and its build is known. */
  public static RunningVersion of(String host, ServiceKind kind, Optional<BuildIdentity> build) {
    return new RunningVersion(host, kind.key(), "", 0, build.map(BuildIdentity::text));
  }

  /** Returns whether the service is of the given kind. */
  public boolean hasKind(ServiceKind other) {
    return kind.equals(other.key());
  }

  /** Returns a name such as "disk server sdb". */
  public String label() {
    return (ServiceKind.of(kind).map(ServiceKind::description).orElse(kind) + " " + name).strip();
  }

  /** Returns the build, or "0.4 or earlier". */
  public String versionText() {
    return build.orElse("0.4 or earlier");
  }
}
