package io.mirrorctl.dlm.member;

import io.mirrorctl.core.env.Api;
import java.util.Optional;

/** The result of a request to query the arbitration winner or to change the quorum owner. */
@Api
public sealed interface QuorumResult {

  /** Returns the result code, which determines the exit status of a program. */
  default MembershipResultCode status() {
    return switch (this) {
      case Chosen _ -> MembershipResultCode.DONE;
      case Otherwise _ -> MembershipResultCode.OTHERWISE;
      case NotMember _ -> MembershipResultCode.NOT_MEMBER;
      case Transient _ -> MembershipResultCode.TRANSIENT;
    };
  }

  /** Returns a human-readable description of this result. */
  String text();

  /**
   * The result of a successful request. If the request asked who won the arbitration, {@code node}
   * is the winner, or empty if there was no arbitration. If the request changed the quorum owner,
   * {@code node} is the new owner, or empty if ownership was released.
   *
   * @param epoch the epoch of the regroup to which the result applies
   */
  record Chosen(Optional<Incarnation> node, long epoch) implements QuorumResult {

    @Override
    public String text() {
      return node.map(Incarnation::toString).orElse("no node") + ", epoch " + epoch;
    }
  }

  /**
   * The request was rejected. Either a different node has already been chosen, or only another node
   * is entitled to make the choice.
   *
   * @param chosen the node that was chosen, or empty if the current regroup has not chosen one yet
   */
  record Otherwise(Optional<Incarnation> chosen, String text) implements QuorumResult {}

  /** The requesting node, or the node named in the request, is not a member. */
  record NotMember(String text) implements QuorumResult {}

  /** The ZooKeeper servers are not responding, so the outcome of the request is unknown. */
  record Transient(String text) implements QuorumResult {}
}
