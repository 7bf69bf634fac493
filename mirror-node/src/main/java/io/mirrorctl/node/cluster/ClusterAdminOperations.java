package io.mirrorctl.node.cluster;

import io.mirrorctl.cluster.ClusterNode;
import io.mirrorctl.cluster.DegradedStartSafetyCheck;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.member.Incarnation;
import io.mirrorctl.dlm.member.Membership;
import io.mirrorctl.dlm.member.Membership.Wait;
import io.mirrorctl.dlm.member.QuorumResult;
import io.mirrorctl.dlm.member.ServiceResult;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import java.util.Optional;

/** The cluster operations and reports that are available to operators. All methods block. */
public final class ClusterAdminOperations {
  private static final String REASON = "an operator asked for it";

  private final String cluster;
  private final Membership membership;
  private final Lockspace.Node lockspaces;
  private final NodeNameCache names;
  private final NodeDepartureRecorder departures;

  ClusterAdminOperations(
      String cluster, ClusterNode self, NodeNameCache names, NodeDepartureRecorder departures) {
    this.cluster = cluster;
    this.membership = self.membership();
    this.lockspaces = self.lockspaceContext();
    this.names = names;
    this.departures = departures;
  }

  /**
   * Ejects a node, and records that the cluster no longer expects it to return. If the node is
   * already down, there is nothing to eject, but the cluster still stops waiting for the node,
   * including for its vote on a degraded start.
   *
   * @param nameOrNumber the name or number of the node
   * @param fenced whether the operator asserts that the node can no longer write
   * @return a human-readable description of what was done
   */
  public String eject(String nameOrNumber, boolean fenced) throws IOException {
    int number = resolveNumber(nameOrNumber);
    Optional<Incarnation> victim = findMember(number);
    if (victim.isEmpty()
        && NodeDepartureRecorder.offlineNodes(membership).stream()
            .anyMatch(node -> node.number() == number)) {
      DegradedStartSafetyCheck.excludeVoter(lockspaces, number);
      return "node %s %s, and is not expected back any more; it can still join again"
          .formatted(names.nameOf(number), departures.clearLost(number) ? "died" : "is down");
    }
    Membership.Vouch vouch = fenced ? Membership.Vouch.FENCED : Membership.Vouch.NO;
    String outcome =
        describeOrThrow(
            Await.response(membership.eject(number, vouch, REASON), "ejecting " + nameOrNumber));
    victim.ifPresent(departures::recordEjection);
    return outcome;
  }

  private Optional<Incarnation> findMember(int number) throws IOException {
    return Await.response(membership.diagnostics(), "the members").peers().stream()
        .map(peer -> peer.node())
        .filter(node -> node.node() == number)
        .findFirst();
  }

  private int resolveNumber(String nameOrNumber) throws IOException {
    for (Incarnation member : Await.response(membership.clusterInfo(), "the members").active()) {
      if (names.readNameOf(member.node()).equals(nameOrNumber)) {
        return member.node();
      }
    }
    Optional<Integer> known = names.numberOf(nameOrNumber);
    if (known.isPresent()) {
      return known.get();
    }
    if (nameOrNumber.matches("[1-9][0-9]?")) {
      return Integer.parseInt(nameOrNumber);
    }
    throw new CommandException(
        ExitCode.FAILED,
        "cluster %s has no node %s; run mirrorctl nodes to list its nodes"
            .formatted(cluster, nameOrNumber));
  }

  /**
   * Forces the nodes to agree on the membership again (a regroup), and returns a description of the
   * outcome.
   */
  public String regroup() throws IOException {
    return describeOrThrow(Await.response(membership.forceRegroup(REASON), "the regroup"));
  }

  /**
   * Reports that this node cannot reach another node, given by name or number, and returns a
   * description of the outcome.
   */
  public String reportUnreachable(String nameOrNumber) throws IOException {
    return describeOrThrow(
        Await.response(
            membership.nodeUnreachable(resolveNumber(nameOrNumber)),
            "the report of " + nameOrNumber));
  }

  /** Makes a node, given by name or number, the owner of the quorum, and returns a confirmation. */
  public String setQuorumOwner(String nameOrNumber) throws IOException {
    quorum(
        Await.response(
            membership.setQuorumOwner(resolveNumber(nameOrNumber), Wait.FOR_REGROUP),
            "the quorum's owner"));
    return "node %s owns the quorum of cluster %s".formatted(nameOrNumber, cluster);
  }

  /** Releases the quorum if this node owns it, and returns a confirmation. */
  public String releaseQuorum() throws IOException {
    quorum(Await.response(membership.giveUpQuorum(Wait.FOR_REGROUP), "the quorum's owner"));
    return "no node owns the quorum of cluster %s any more".formatted(cluster);
  }

  private void quorum(QuorumResult result) throws CommandException {
    if (!(result instanceof QuorumResult.Chosen)) {
      throw new CommandException(ExitCode.FAILED, withNodeNames(result.text()));
    }
  }

  /** Returns a report on the quorum owner, the arbiters and the latest membership change. */
  public QuorumReport quorum() throws IOException {
    return QuorumReport.of(Await.response(membership.diagnostics(), "the quorum"), names::nameOf);
  }

  /**
   * Sets whether the cluster requires fencing. If fencing is required, no node declares another
   * node dead until a fence command has succeeded. Returns a description of the outcome.
   *
   * @param byStorage whether members must be fenced by their storage if no fence command is
   *     required; otherwise, the cluster opts out of fencing
   */
  public String requireFencing(boolean required, boolean byStorage) throws IOException {
    ServiceResult result =
        Await.response(membership.requireFencing(required), "the rule for fencing");
    if (result instanceof ServiceResult.Refused) {
      throw new CommandException(
          ExitCode.FAILED,
          ("fencing cannot be made optional in cluster %s while a node has a fence command; first"
                  + " restart %s without --fence")
              .formatted(cluster, String.join(" and ", fencing().nodes())));
    }
    String outcome = describeOrThrow(result);
    new FencingOptOut(membership.store()).set(!required && !byStorage);
    return byStorage
        ? "arrays now start only with disk servers or reservations; " + outcome
        : outcome;
  }

  /**
   * Returns a report on whether the cluster requires fencing. If fencing is required, a node is not
   * declared dead until a fence command has succeeded.
   */
  public FencingPolicyStatus fencing() throws IOException {
    return FencingPolicyStatus.of(
        Await.response(membership.diagnostics(), "the rule for fencing"), names::nameOf);
  }

  /** Returns whether the cluster has {@code fence: none}, and so accepts any member. */
  public boolean hasOptedOutOfFencing() throws IOException {
    return new FencingOptOut(membership.store()).isSet();
  }

  private String describeOrThrow(ServiceResult result) throws IOException {
    if (result instanceof ServiceResult.Done(long epoch, String text)) {
      return "%s; epoch %d".formatted(withNodeNames(text), epoch);
    }
    throw new CommandException(ExitCode.FAILED, withNodeNames(result.text()));
  }

  private String withNodeNames(String text) {
    return Incarnation.named(text, names::nameOf);
  }
}
