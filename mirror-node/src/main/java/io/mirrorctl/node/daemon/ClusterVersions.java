package io.mirrorctl.node.daemon;

import com.fasterxml.jackson.annotation.JsonIgnoreProperties;
import io.mirrorctl.core.env.BuildIdentity;
import java.util.List;

/**
 * The builds that the services of a cluster run, as far as one node knows them.
 *
 * @param node the node that was queried
 */
@JsonIgnoreProperties(ignoreUnknown = true)
public record ClusterVersions(String node, List<RunningVersion> services) {
  public ClusterVersions {
    services = List.copyOf(services);
  }

  /** Returns the services whose build precedes {@code known} or the build of another service. */
  public List<RunningVersion> olderServices(BuildIdentity known) {
    return services.stream()
        .filter(service ->
            service
                .build()
                .map(BuildIdentity::new)
                .map(build -> build.isOlderThan(known) || hasNewerThan(build))
                .orElse(true))
        .toList();
  }

  /** Returns whether any service runs a later build. */
  public boolean hasNewerThan(BuildIdentity build) {
    return services.stream()
        .flatMap(service -> service.build().stream())
        .distinct()
        .anyMatch(other -> build.isOlderThan(new BuildIdentity(other)));
  }
}
