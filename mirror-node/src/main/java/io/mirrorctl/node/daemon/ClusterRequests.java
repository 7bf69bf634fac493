package io.mirrorctl.node.daemon;

import com.fasterxml.jackson.annotation.JsonInclude;
import com.fasterxml.jackson.annotation.JsonTypeName;
import io.mirrorctl.nbd.failover.PodHolder;
import io.mirrorctl.node.cluster.ClusterMembers;
import io.mirrorctl.node.cluster.FencingPolicyStatus;
import io.mirrorctl.node.cluster.OfflineNode;
import io.mirrorctl.node.cluster.QuorumReport;
import io.mirrorctl.node.daemon.NodeRequest.Outcome;
import io.mirrorctl.node.daemon.NodeRequest.Previewable;
import io.mirrorctl.node.daemon.NodeRequest.Query;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;

/** The requests that describe and change the cluster. See {@link NodeRequest}. */
interface ClusterRequests {

  /** Lists the nodes and disk servers of the cluster. */
  @JsonTypeName("discover")
  record Discover() implements Query<KnownServerAddresses> {}

  /**
   * Lists the short names of the cluster's disks without waiting for ZooKeeper. Nodes of earlier
   * releases reject this request.
   */
  @JsonTypeName("disk-names")
  record DiskNames() implements Query<ShortDiskNames> {}

  /** Describes the cluster. */
  @JsonTypeName("members")
  record Members() implements Query<ClusterMembers> {}

  /**
   * Lists the nodes that were members of the cluster and are now absent. Nodes of earlier releases
   * reject this request.
   */
  @JsonTypeName("away-nodes")
  record AwayNodes() implements Query<List<OfflineNode>> {}

  /** Reports whether the node's host can be stopped without interrupting a clustered array. */
  @JsonTypeName("ok-to-stop")
  record OkToStop() implements Query<HostShutdownReadiness> {}

  /**
   * Lists the hosts that hold volumes for pods, by the volumes' UUIDs, without waiting for
   * ZooKeeper. Nodes of 0.6 do not support this request.
   */
  @JsonTypeName("pod-holders")
  record PodHolders() implements Query<Map<UUID, PodHolder>> {}

  /** Reports how dead nodes are fenced. Nodes of the first release do not support this request. */
  @JsonTypeName("fencing")
  record Fencing() implements Query<FencingPolicyStatus> {}

  /**
   * Reports whether the cluster has {@code fence: none}. Nodes of 0.6 do not support this request.
   */
  @JsonTypeName("fencing-opt-out")
  record OptedOutOfFencing() implements Query<Boolean> {}

  /**
   * Reports the quorum owner, the arbiters and the latest membership change. Nodes of the first
   * release do not support this request.
   */
  @JsonTypeName("quorum")
  record Quorum() implements Query<QuorumReport> {}

  /** Lists the locks of one shared array, or of all shared arrays. */
  @JsonTypeName("locks")
  record Locks(Optional<String> array) implements Query<List<ArrayLockReport>> {
    public Locks {
      array.ifPresent(ArrayNameValidator::check);
    }
  }

  /**
   * Ejects another node from the cluster.
   *
   * @param node the name or number of the node to eject
   * @param fenced whether the operator confirms that the node can no longer write
   */
  @JsonTypeName("eject")
  record Eject(String node, boolean fenced) implements Previewable<Outcome> {
    public Eject {
      RequestArguments.checkNode(node);
    }
  }

  /** Makes the nodes agree on the cluster's membership again. */
  @JsonTypeName("regroup")
  record Regroup() implements NodeRequest<Outcome> {}

  /**
   * Sets whether the cluster waits for a fence command before it takes over from a dead node. The
   * setting applies to all nodes.
   *
   * @param byStorage whether members then need a disk server or reservations; if both components
   *     are false, the cluster opts out of fencing
   */
  @JsonTypeName("require-fencing")
  record RequireFencing(
      boolean required, @JsonInclude(JsonInclude.Include.NON_DEFAULT) boolean byStorage)
      implements NodeRequest<Outcome> {
    public RequireFencing(boolean required) {
      this(required, false);
    }
  }

  /**
   * Reports that this node cannot reach another node, which is identified by its name or number.
   */
  @JsonTypeName("unreachable")
  record Unreachable(String node) implements NodeRequest<Outcome> {
    public Unreachable {
      RequestArguments.checkNode(node);
    }
  }

  /**
   * Makes a node, identified by its name or number, the quorum owner. If no node is given, the
   * request releases the ownership of the quorum.
   */
  @JsonTypeName("set-quorum-owner")
  record SetQuorumOwner(Optional<String> node) implements NodeRequest<Outcome> {
    public SetQuorumOwner {
      node.ifPresent(RequestArguments::checkNode);
    }
  }

  /**
   * Stops the clustered arrays and leaves the cluster.
   *
   * @param shutdown whether the host is about to shut down. If true, the other nodes keep listing
   *     this node until its process exits. Nodes of earlier releases reject this key
   */
  @JsonTypeName("leave")
  record Leave(@JsonInclude(JsonInclude.Include.NON_DEFAULT) boolean shutdown)
      implements NodeRequest<Outcome> {
    /** Creates a request to leave permanently. */
    public Leave() {
      this(false);
    }
  }
}
