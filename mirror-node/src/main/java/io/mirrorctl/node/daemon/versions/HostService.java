package io.mirrorctl.node.daemon.versions;

import io.mirrorctl.core.env.BuildIdentity;
import io.mirrorctl.node.daemon.RunningVersion;
import io.mirrorctl.node.daemon.ServiceKind;
import java.util.Optional;

/**
 * A mirrorctl service that runs on this host.
 *
 * @param unit the mirrorctl unit that contains the process, such as {@code mirrorctl@node.service}
 * @param subject the array of a supervisor with a single array, or of its worker; otherwise empty
 * @param build the build that the process runs; empty for release 0.4 and earlier
 * @param runsInstalled whether the process runs the same program as the caller
 */
public record HostService(
    ServiceKind kind,
    long pid,
    long parentPid,
    Optional<String> unit,
    String subject,
    Optional<BuildIdentity> build,
    boolean runsInstalled) {

  /** Returns a name such as "disk server sdb". */
  public String label() {
    return on("").label();
  }

  /** Returns whether the process runs release 0.5 or older. */
  public boolean runsUnsupportedRelease() {
    return HostServices.isUnsupported(build);
  }

  /** Returns the build, or "0.4 or earlier". */
  public String versionText() {
    return on("").versionText();
  }

  /** Returns the form in which the service is reported, given the name of this host. */
  public RunningVersion on(String host) {
    String name =
        kind == ServiceKind.DISK_SERVER
            ? unit.filter(one -> one.contains("@"))
                .map(one -> one.substring(one.indexOf('@') + 1, one.lastIndexOf('.')))
                .orElse("")
            : subject;
    return new RunningVersion(host, kind.key(), name, pid, build.map(BuildIdentity::text));
  }
}
