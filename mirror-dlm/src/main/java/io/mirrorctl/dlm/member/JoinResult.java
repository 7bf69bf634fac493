package io.mirrorctl.dlm.member;

import io.mirrorctl.core.env.Api;
import java.time.Duration;

/** The result of an attempt to join a cluster. */
@Api
public sealed interface JoinResult {

  /** Returns the result code, which determines the exit status of a program. */
  default MembershipResultCode status() {
    return switch (this) {
      case Joined _ -> MembershipResultCode.JOINED;
      case Already _ -> MembershipResultCode.ALREADY;
      case Timeout _ -> MembershipResultCode.TIMEOUT;
      case Transient _ -> MembershipResultCode.TRANSIENT;
      case Fault _ -> MembershipResultCode.FAULT;
    };
  }

  /** Returns a human-readable description of this result. */
  String text();

  /**
   * The node has joined. The membership change is complete, and all other nodes have been notified
   * of the join.
   *
   * @param sessionTimeout the session timeout that the ZooKeeper servers granted
   */
  record Joined(Incarnation self, ClusterInfo cluster, Duration sessionTimeout)
      implements JoinResult {

    @Override
    public String text() {
      return "%s joined with epoch %d".formatted(self, cluster.epoch());
    }
  }

  /** This node has already joined or is joining, so nothing was done. */
  record Already(String text) implements JoinResult {}

  /**
   * The join timed out, and the node is not a member. The text describes what the join was waiting
   * for.
   */
  record Timeout(String text) implements JoinResult {}

  /**
   * The ZooKeeper servers or the session failed, or no session could be established before the join
   * timed out. A retry may succeed.
   */
  record Transient(String text) implements JoinResult {}

  /**
   * Either this node's configuration does not allow it to join, or the ZooKeeper servers have
   * rejected the node. A retry will fail in the same way.
   */
  record Fault(String text) implements JoinResult {}
}
