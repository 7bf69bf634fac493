package io.mirrorctl.node.cluster;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.dlm.cluster.ClusterNode;
import io.mirrorctl.dlm.cluster.DegradedStartSafetyCheck;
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
  private final Lockspace.Node records;
  private final NodeNameCache names;
  private final DepartureRecorder farewell;

  ClusterAdminOperations(
      String cluster, ClusterNode self, NodeNameCache names, DepartureRecorder farewell) {
    this.cluster = cluster;
    this.membership = self.membership();
    this.records = self.lockspaces();
    this.names = names;
    this.farewell = farewell;
  }

  /**
   * Ejects a node, unless it has already died. Whether the node was alive or dead, the cluster no
   * longer waits for it to return.
   *
   * @param named the name or number of the node
   * @param fenced whether the operator asserts that the node can no longer write
   * @return a human-readable description of what was done
   */
  public String eject(String named, boolean fenced) throws IOException {
    int number = number(named);
    Optional<Incarnation> victim = present(number);
    if (victim.isEmpty()
        && DepartureRecorder.away(membership).stream().anyMatch(node -> node.number() == number)) {
      DegradedStartSafetyCheck.retire(records, number);
      return "node %s %s, and is not expected back any more; it can still join again"
          .formatted(names.of(number), farewell.clearLost(number) ? "died" : "is down");
    }
    Membership.Vouch vouch = fenced ? Membership.Vouch.FENCED : Membership.Vouch.NO;
    String said = done(Await.answer(membership.eject(number, vouch, REASON), "ejecting " + named));
    victim.ifPresent(farewell::ejected);
    return said;
  }

  private Optional<Incarnation> present(int number) throws IOException {
    return Await.answer(membership.diagnostics(), "the members").peers().stream()
        .map(peer -> peer.node())
        .filter(node -> node.node() == number)
        .findFirst();
  }

  private int number(String named) throws IOException {
    for (Incarnation member : Await.answer(membership.clusterInfo(), "the members").active()) {
      if (names.ofMember(member.node()).equals(named)) {
        return member.node();
      }
    }
    Optional<Integer> known = names.numberOf(named);
    if (known.isPresent()) {
      return known.get();
    }
    if (named.matches("[1-9][0-9]?")) {
      return Integer.parseInt(named);
    }
    throw new CommandException(
        ExitCode.FAILED,
        "cluster %s has no node %s; run mirrorctl nodes to list its nodes"
            .formatted(cluster, named));
  }

  /**
   * Forces the nodes to agree on the membership again (a regroup), and returns a description of the
   * outcome.
   */
  public String regroup() throws IOException {
    return done(Await.answer(membership.forceRegroup(REASON), "the regroup"));
  }

  /**
   * Reports that this node cannot reach another node, given by name or number, and returns a
   * description of the outcome.
   */
  public String reportUnreachable(String named) throws IOException {
    return done(Await.answer(membership.nodeUnreachable(number(named)), "the report of " + named));
  }

  /** Makes a node, given by name or number, the owner of the quorum, and returns a confirmation. */
  public String setQuorumOwner(String named) throws IOException {
    quorum(
        Await.answer(
            membership.setQuorumOwner(number(named), Wait.FOR_REGROUP), "the quorum's owner"));
    return "node %s owns the quorum of cluster %s".formatted(named, cluster);
  }

  /** Releases the quorum if this node owns it, and returns a confirmation. */
  public String giveUpQuorum() throws IOException {
    quorum(Await.answer(membership.giveUpQuorum(Wait.FOR_REGROUP), "the quorum's owner"));
    return "no node owns the quorum of cluster %s any more".formatted(cluster);
  }

  private void quorum(QuorumResult result) throws CommandException {
    if (!(result instanceof QuorumResult.Chosen)) {
      throw new CommandException(ExitCode.FAILED, named(result.text()));
    }
  }

  /** Returns a report on how the nodes agree on the membership. */
  public QuorumReport quorum() throws IOException {
    return QuorumReport.of(Await.answer(membership.diagnostics(), "the quorum"), names::of);
  }

  /**
   * Sets whether the cluster requires fencing. If fencing is required, no node declares another
   * node dead until a fence command has succeeded. Returns a description of the outcome.
   */
  public String requireFencing(boolean required) throws IOException {
    ServiceResult result =
        Await.answer(membership.requireFencing(required), "the rule for fencing");
    if (result instanceof ServiceResult.Refused) {
      throw new CommandException(
          ExitCode.FAILED,
          ("fencing stays required in cluster %s while a node has a fence command; first"
                  + " restart %s without --fence")
              .formatted(cluster, String.join(" and ", fencing().nodes())));
    }
    return done(result);
  }

  /**
   * Returns a report on whether the cluster requires fencing. If fencing is required, a node is not
   * declared dead until a fence command has succeeded.
   */
  public FencingReport fencing() throws IOException {
    return FencingReport.of(
        Await.answer(membership.diagnostics(), "the rule for fencing"), names::of);
  }

  private String done(ServiceResult result) throws IOException {
    if (result instanceof ServiceResult.Done(long epoch, String text)) {
      return "%s; epoch %d".formatted(named(text), epoch);
    }
    throw new CommandException(ExitCode.FAILED, named(result.text()));
  }

  private String named(String text) {
    return Incarnation.named(text, names::of);
  }
}
