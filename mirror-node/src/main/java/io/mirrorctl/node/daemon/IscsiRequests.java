package io.mirrorctl.node.daemon;

import static java.util.Objects.requireNonNull;

import com.fasterxml.jackson.annotation.JsonTypeName;
import io.mirrorctl.iscsi.IscsiName;
import io.mirrorctl.node.daemon.NodeRequest.Outcome;
import io.mirrorctl.node.daemon.NodeRequest.Query;
import io.mirrorctl.node.targets.GeneratedSecret;
import io.mirrorctl.node.targets.IscsiHeadsStatus;
import io.mirrorctl.node.targets.TargetChangeRequest;
import io.mirrorctl.node.targets.TargetStatus;
import java.util.List;

/** The requests that describe and change iSCSI targets and their heads. See {@link NodeRequest}. */
interface IscsiRequests {

  /** Lists the iSCSI targets. */
  @JsonTypeName("targets")
  record Targets() implements Query<List<TargetStatus>> {}

  /** Changes an iSCSI target. */
  @JsonTypeName("change-target")
  record ChangeTarget(TargetChangeRequest target) implements NodeRequest<Outcome> {
    public ChangeTarget {
      requireNonNull(target, "no change given");
    }
  }

  /**
   * Returns the generated CHAP secret of an initiator. Nodes of earlier releases reject this
   * request.
   *
   * @param replace whether to generate a new secret first
   */
  @JsonTypeName("chap-secret")
  record ChapSecret(String target, String initiator, boolean replace)
      implements NodeRequest<GeneratedSecret> {
    public ChapSecret {
      target = IscsiName.of(target);
      initiator = TargetChangeRequest.initiatorName(initiator);
    }
  }

  /** Reports which nodes serve iSCSI targets together. */
  @JsonTypeName("heads")
  record Heads() implements Query<IscsiHeadsStatus> {}

  /** Transfers this node's master role for each LUN to another node. */
  @JsonTypeName("failover")
  record Failover() implements NodeRequest<Outcome> {}

  /** Moves the master role for each LUN back to that LUN's preferred node. */
  @JsonTypeName("failback")
  record Failback() implements NodeRequest<Outcome> {}

  /**
   * Sets the preferred master node for an array that is served as a LUN. The node is identified by
   * its name or number.
   */
  @JsonTypeName("prefer")
  record Prefer(String array, String node) implements NodeRequest<Outcome> {
    public Prefer {
      ArrayNameValidator.check(array);
      RequestArguments.checkNode(node);
    }
  }

  /**
   * A request to serve an array as a LUN again, even though the LUN's reservations have been lost.
   */
  @JsonTypeName("renew-lun")
  record RenewLun(String array) implements NodeRequest<Outcome> {
    public RenewLun {
      ArrayNameValidator.check(array);
    }
  }

  /**
   * Removes a node that no longer exists from the list of iSCSI heads (the nodes that serve
   * targets). The node is identified by its name or number.
   */
  @JsonTypeName("forget-head")
  record ForgetHead(String node) implements NodeRequest<Outcome> {
    public ForgetHead {
      RequestArguments.checkNode(node);
    }
  }
}
