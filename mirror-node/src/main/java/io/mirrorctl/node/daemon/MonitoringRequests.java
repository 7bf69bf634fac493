package io.mirrorctl.node.daemon;

import static com.google.common.base.Preconditions.checkArgument;
import static java.util.Objects.requireNonNull;

import com.fasterxml.jackson.annotation.JsonInclude;
import com.fasterxml.jackson.annotation.JsonTypeName;
import io.mirrorctl.node.daemon.NodeRequest.Nothing;
import io.mirrorctl.node.daemon.NodeRequest.Query;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/** The requests that report the settings, events and health of a node. See {@link NodeRequest}. */
interface MonitoringRequests {

  /**
   * Streams events as progress messages of type {@link NodeEvent}. There is no final response.
   *
   * @param states whether the stream begins with the existing problems, as events with {@link
   *     NodeEvent#state} set; older clients do not support such events
   */
  @JsonTypeName("monitor")
  record Monitor(@JsonInclude(JsonInclude.Include.NON_DEFAULT) boolean states)
      implements Query<Nothing> {
    /** Creates a request for future events only. */
    public Monitor() {
      this(false);
    }
  }

  /**
   * Reports the running configuration as the keys and values of a configuration file. Nodes that
   * run the first release do not support this request.
   */
  @JsonTypeName("config")
  record Config() implements Query<Map<String, Object>> {}

  /**
   * Reports the waiting operations and what each one waits for. The report covers either one array,
   * or the node and all its arrays.
   */
  @JsonTypeName("why")
  record Why(Optional<String> array) implements Query<List<BlockedOperation>> {
    public Why {
      array.ifPresent(ArrayNameValidator::check);
    }
  }

  /**
   * Lists the addresses at which the node serves its arrays over NBD, in the syntax of {@code
   * --nbd}.
   */
  @JsonTypeName("nbd-addresses")
  record NbdAddresses() implements Query<List<String>> {}

  /**
   * Returns the problems of the node and its cluster. Nodes of earlier releases reject this
   * request.
   */
  @JsonTypeName("problems")
  record Problems() implements Query<Health> {}

  /**
   * Returns what a monitor needs in order to send alerts, and optionally replaces its incident
   * record. It counts as a query because it changes nothing that the node uses. Nodes of earlier
   * releases reject this request.
   *
   * @param group the name of the record, which monitors with the same hook have in common
   */
  @JsonTypeName("alerts")
  record Alerts(String group, Optional<AlertRecordChange> replacement) implements Query<AlertView> {
    public Alerts {
      checkArgument(group.matches("[0-9a-f]{32}"), "a group must be 32 hexadecimal digits");
      requireNonNull(replacement);
    }
  }

  /**
   * Returns a notice for each member disk that would not survive a restart, such as a deleted file.
   * The notices are grouped by array.
   */
  @JsonTypeName("risks")
  record Risks() implements Query<Map<String, List<String>>> {}

  /**
   * Reports how requests are submitted to local disks. Nodes of earlier releases reject this
   * request.
   */
  @JsonTypeName("disk-io")
  record DiskIo() implements Query<DiskIoMethodStatus> {}

  /**
   * Reports how full the file systems on attached arrays are. Nodes of earlier releases reject this
   * request.
   */
  @JsonTypeName("file-systems")
  record MountedFileSystems() implements Query<List<FileSystemUsage>> {}

  /** Reports the builds that the services run. Nodes of earlier releases reject this request. */
  @JsonTypeName("versions")
  record Versions() implements Query<ClusterVersions> {}

  /**
   * Lists the protocols that the node offers without authentication. Nodes of earlier releases
   * reject this request.
   */
  @JsonTypeName("insecure-protocols")
  record InsecureProtocols() implements Query<List<String>> {}

  /**
   * Reports the current requests of each array and pool in the cluster. Nodes of earlier releases
   * reject this request.
   */
  @JsonTypeName("traffic")
  record Traffic() implements Query<ClusterTraffic> {}
}
