package io.mirrorctl.kubernetes.controller;

import static io.mirrorctl.kubernetes.csi.CsiCalls.refusal;

import io.grpc.Status;
import io.mirrorctl.node.answer.CommandFailure;
import io.mirrorctl.node.daemon.ProvisioningRefusal;
import io.mirrorctl.node.daemon.VolumeProvisioning;
import io.mirrorctl.node.daemon.control.NodeClient;
import java.io.IOException;

/** Sends requests to the host's node, and converts their failures to the statuses of CSI. */
public record NodeRequests(NodeClient node) {
  /**
   * Returns the node's response. Every failure but a refusal is {@code UNAVAILABLE}, because
   * provisioners conclude from most other statuses that nothing was created.
   */
  public <A> A send(VolumeProvisioning<A> request) throws InterruptedException {
    try {
      return node.call(request);
    } catch (IOException e) {
      Status status =
          e instanceof ProvisioningRefusal refused ? statusOf(refused) : Status.UNAVAILABLE;
      throw refusal(status, "%s", CommandFailure.of(e).text());
    }
  }

  private static Status statusOf(ProvisioningRefusal refused) {
    return switch (refused.reason()) {
      case NOT_FOUND -> Status.NOT_FOUND;
      case CAPACITY -> Status.RESOURCE_EXHAUSTED;
      case SIZE -> Status.OUT_OF_RANGE;
      case STATE -> Status.FAILED_PRECONDITION;
    };
  }
}
