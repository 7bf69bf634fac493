package io.mirrorctl.dlm.member;

import static io.mirrorctl.dlm.member.Diagnostics.Agent.NOT_KNOWN;

import io.mirrorctl.dlm.member.ClusterViewStore.Attempt;
import io.mirrorctl.dlm.member.ClusterViewStore.Outcome;
import io.mirrorctl.dlm.member.Membership.Vouch;
import io.mirrorctl.dlm.member.MembershipRecordFormat.UnreadableRecordException;
import io.mirrorctl.dlm.member.MembershipStateMachine.Phase;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.OutcomeUnknownException;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreEntry;
import io.mirrorctl.dlm.store.StoreOp;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.CompletableFuture;
import java.util.function.Function;
import java.util.stream.Collectors;

/**
 * The implementation of the operations that callers can request from a cluster member, such as
 * leave, eject and regroup.
 *
 * <p>Threading: confined to the event loop.
 */
final class MembershipOperations {
  private final MembershipStateMachine member;
  private final FailStopEventLoop loop;
  private CompletableFuture<ServiceResult> pendingDeparture = new CompletableFuture<>();

  MembershipOperations(MembershipStateMachine member) {
    this.member = member;
    this.loop = member.loop();
  }

  // Leaving and shutting down

  CompletableFuture<ServiceResult> leave() {
    Phase phase = member.phase();
    if (member.self().isEmpty() || phase == Phase.ENDED || phase == Phase.LEAVING) {
      return done(notMember());
    }
    member.phase(Phase.LEAVING, "leaving");
    Incarnation self = member.self().get();
    MembershipSession session = member.session();
    var result = new CompletableFuture<ServiceResult>();
    pendingDeparture = result;
    drainIo(
        result,
        "leave",
        () -> {
          loop.whenComplete(
              session
                  .viewStore()
                  .change(current ->
                      new Attempt<>(
                          ClusterViewTransitionRules.markDeparted(
                              current, self, MembershipViewEntry.State.LEFT),
                          List.of(new StoreOp.Delete(MembershipZnodes.node(self), 0)),
                          current.epoch())),
              outcome -> finishLeave(outcome, result));
        });
    return result;
  }

  private void finishLeave(Outcome<Long> outcome, CompletableFuture<ServiceResult> result) {
    Incarnation self = member.self().orElseThrow();
    ServiceResult answer =
        switch (outcome) {
          case Outcome.Done<Long>(Long epoch) -> new ServiceResult.Done(epoch, self + " left");
          case Outcome.Refused<Long> _ ->
              new ServiceResult.NotMember(self + " was ejected while leaving");
          case Outcome.Closed<Long>() ->
              new ServiceResult.NotMember(
                  self
                      + " lost its session while leaving: the other nodes will wait for"
                      + " its lease to expire");
        };
    result.complete(answer);
    member.terminate(answer.text());
  }

  /**
   * Completes a leave or shutdown request that is still waiting for this node's I/O to finish.
   * Called when this incarnation has ended.
   */
  void onIncarnationEnded() {
    pendingDeparture.complete(notMember());
  }

  /**
   * Pauses all I/O permanently, waits for the requests in flight, ends the lease, and then runs
   * {@code next}.
   */
  private void drainIo(CompletableFuture<ServiceResult> result, String what, Runnable next) {
    loop.whenCompleteOnLoop(
        member
            .ioPause()
            .pause(HoldCause.LEAVING)
            .thenComposeAsync(_ -> member.participant().whenSettled(), loop),
        (_, failure) -> {
          if (failure != null) {
            String text =
                "%s did not %s cleanly because its I/O could not be paused: %s"
                    .formatted(member.self().orElseThrow(), what, failure.getMessage());
            result.complete(new ServiceResult.NotMember(text));
            member.terminate(text);
          } else {
            member.lease().end();
            next.run();
          }
        });
  }

  CompletableFuture<ServiceResult> shutdown() {
    Phase phase = member.phase();
    if (phase == Phase.STOPPING) {
      return done(new ServiceResult.Done(member.view().epoch(), "already stopping"));
    }
    if (phase != Phase.MEMBER) {
      return done(notMember());
    }
    member.phase(Phase.STOPPING, "stopping");
    Incarnation self = member.self().orElseThrow();
    var result = new CompletableFuture<ServiceResult>();
    pendingDeparture = result;
    drainIo(
        result,
        "stop",
        () ->
            loop.whenComplete(
                member.changeView(
                    current -> ClusterViewTransitionRules.markStopping(current, self)),
                outcome ->
                    result.complete(
                        toResult(outcome, self + " no longer takes part in regroups"))));
    return result;
  }

  /**
   * Records this node's halt in the view, and then ends the session. Once the halt is recorded,
   * other nodes need not wait for this node's lease to expire. This method is called after a halt,
   * when none of this node's I/O can still take effect. The session ends even if the halt cannot be
   * recorded.
   */
  void recordHaltAndClose(MembershipSession session) {
    Incarnation self = member.self().orElseThrow();
    loop.whenComplete(
        session.store().read(MembershipZnodes.node(self)),
        (entry, failure) -> {
          if (failure != null || entry.isEmpty()) {
            session.close();
            return;
          }
          StoreOp guard = new StoreOp.Delete(MembershipZnodes.node(self), entry.get().version());
          loop.whenComplete(
              session
                  .viewStore()
                  .change(current ->
                      new Attempt<>(
                          ClusterViewTransitionRules.markDeparted(
                              current, self, MembershipViewEntry.State.HALTED),
                          List.of(guard),
                          current.epoch())),
              _ -> session.close());
        });
  }

  // Operations on other nodes

  CompletableFuture<ServiceResult> eject(int node, Vouch vouch, String reason) {
    Optional<ServiceResult> refusal = refusal(node, "it cannot eject itself; it can leave");
    if (refusal.isPresent()) {
      return done(refusal.get());
    }
    return ejectMember(member.view().node(node).orElseThrow().id(), vouch, reason);
  }

  CompletableFuture<ServiceResult> eject(Incarnation victim, Vouch vouch, String reason) {
    Optional<ServiceResult> refusal =
        refusal(victim.node(), "it cannot eject itself; it can leave");
    if (refusal.isPresent()) {
      return done(refusal.get());
    }
    if (member.view().member(victim).isEmpty()) {
      return done(new ServiceResult.NotMember(victim + " is not in the view"));
    }
    return ejectMember(victim, vouch, reason);
  }

  private CompletableFuture<ServiceResult> ejectMember(
      Incarnation victim, Vouch vouch, String reason) {
    String why = "node %d: %s".formatted(member.settings().node(), reason);
    CompletableFuture<ServiceResult> confirmation =
        vouch == Vouch.NO
            ? done(new ServiceResult.Done(0, ""))
            : member
                .changeView(current -> ClusterViewTransitionRules.confirmFence(current, victim))
                .thenApply(outcome ->
                    toResult(outcome, victim + " is confirmed as fenced by the operator"));
    return confirmation
        .thenCompose(result ->
            result instanceof ServiceResult.Done ? markEjected(victim, why) : done(result))
        .thenApply(result ->
            vouch == Vouch.FENCED && result instanceof ServiceResult.Done(long epoch, String text)
                ? new ServiceResult.Done(epoch, text + ", and counts as fenced")
                : result);
  }

  /** Marks the given node as ejected in the store, so that it can no longer renew its lease. */
  CompletableFuture<ServiceResult> markEjected(Incarnation victim, String why) {
    var result = new CompletableFuture<ServiceResult>();
    markEjected(victim, ClusterViewTransitionRules.sanitizeCause(why), result);
    return result;
  }

  private void markEjected(
      Incarnation victim, String why, CompletableFuture<ServiceResult> result) {
    Store store = member.session().store();
    loop.whenComplete(
        store.read(MembershipZnodes.node(victim)),
        (entry, failure) -> {
          if (failure != null) {
            result.complete(notMember());
          } else if (entry.isEmpty() || entry.get().version() > 0) {
            result.complete(
                new ServiceResult.Done(
                    member.view().epoch(), victim + " was already unable to renew its lease"));
          } else {
            writeEjection(store, victim, entry.get(), why, result);
          }
        });
  }

  private void writeEjection(
      Store store,
      Incarnation victim,
      StoreEntry entry,
      String why,
      CompletableFuture<ServiceResult> result) {
    NodeMembershipRecord record;
    try {
      record = NodeMembershipRecord.decode(MembershipZnodes.node(victim), entry.data());
    } catch (UnreadableRecordException e) {
      // The entry is unreadable, so replacing it with a readable one cannot harm its owner.
      record = new NodeMembershipRecord(victim, 1, new TreeMap<>(), Optional.of(e.getMessage()));
    }
    loop.whenComplete(
        store.commit(
            List.of(
                new StoreOp.Check(MembershipZnodes.node(member.self().orElseThrow()), 0),
                new StoreOp.Put(
                    MembershipZnodes.node(victim),
                    record.withEjectionReason(why).encode(),
                    entry.version()))),
        (done, failure) -> {
          switch (done) {
            case null -> {
              if (failure instanceof OutcomeUnknownException) {
                markEjected(victim, why, result);
              } else {
                result.complete(notMember());
              }
            }
            case CommitResult.Committed _ ->
                result.complete(
                    new ServiceResult.Done(member.view().epoch(), victim + " is ejected"));
            case CommitResult.Refused(int index, var _) when index == 0 -> {
              member.haltWithRecordedCause(HaltCode.REMOVED, "it could not eject " + victim);
              result.complete(notMember());
            }
            case CommitResult.Refused _ -> markEjected(victim, why, result);
          }
        });
  }

  CompletableFuture<ServiceResult> nodeUnreachable(int node) {
    Optional<ServiceResult> refusal = refusal(node, "it cannot report itself as unreachable");
    if (refusal.isPresent()) {
      return done(refusal.get());
    }
    Incarnation self = member.self().orElseThrow();
    Incarnation suspect = member.view().node(node).orElseThrow().id();
    if (member.session().peers().isUnableToRenew(suspect)) {
      return done(
          new ServiceResult.Done(
              member.view().epoch(),
              suspect + " is already known to be unreachable and will be removed"));
    }
    return member
        .attemptViewChange(current -> {
          ClusterView next = ClusterViewTransitionRules.reportUnreachable(current, self, suspect);
          return new Attempt<>(next, answerToReport(next, self, suspect));
        })
        .thenApply(outcome ->
            outcome instanceof Outcome.Done<ServiceResult>(var answer) ? answer : notMember());
  }

  /** Returns the answer to a report. Either node may have left the view since it was made. */
  private ServiceResult answerToReport(ClusterView view, Incarnation self, Incarnation suspect) {
    if (view.member(self).isEmpty()) {
      return notMember();
    }
    return !view.active().contains(suspect)
        ? new ServiceResult.NotMember(suspect + " is no longer a member")
        : new ServiceResult.Done(
            view.epoch(), suspect + " is being checked to see whether it still responds");
  }

  CompletableFuture<ServiceResult> forceRegroup(String reason) {
    Optional<ServiceResult> refusal = refusal().or(() -> regroupRejection(member.view()));
    if (refusal.isPresent()) {
      return done(refusal.get());
    }
    return afterRegroup(
        member.changeView(current ->
            ClusterViewTransitionRules.beginRegroup(
                current, Set.of(), Optional.empty(), "forced: " + reason)),
        outcome -> toResult(outcome, "the regroup has finished"));
  }

  CompletableFuture<ServiceResult> requireFencing(boolean required) {
    Optional<ServiceResult> refusal = refusal();
    if (refusal.isPresent()) {
      return done(refusal.get());
    }
    var change = new FencingPolicyChange(member, required);
    return afterRegroup(member.attemptViewChange(change::attempt), change::toResult);
  }

  /**
   * Returns a rejection if an unreachable node would stall a membership change (regroup). A regroup
   * can be requested again once that node has returned or been declared dead.
   */
  Optional<ServiceResult> regroupRejection(ClusterView view) {
    DeathDetector detector = member.session().deathDetector();
    return detector.unreachableMembers(view).stream()
        .filter(MembershipViewEntry::isParticipating)
        .findFirst()
        .map(unreachable ->
            new ServiceResult.Transient(
                ("%s is unreachable (%s): a regroup now would pause all I/O until that"
                        + " node is declared dead, which triggers a regroup anyway")
                    .formatted(
                        unreachable.id(),
                        detector.describeWait(unreachable).orElse("it is gone"))));
  }

  private <R> CompletableFuture<ServiceResult> afterRegroup(
      CompletableFuture<Outcome<R>> change, Function<Outcome<R>, ServiceResult> answer) {
    var result = new CompletableFuture<ServiceResult>();
    loop.whenComplete(
        change,
        outcome ->
            member.whenStable(() ->
                result.complete(
                    member.phase() == Phase.ENDED ? notMember() : answer.apply(outcome))));
    return result;
  }

  // Queries

  boolean isNodeUp(int node) {
    Optional<MembershipViewEntry> found = member.view().node(node).filter(m -> !m.hasDeparted());
    if (found.isEmpty() || member.self().isEmpty() || member.phase() == Phase.ENDED) {
      return false;
    }
    Incarnation id = found.get().id();
    if (member.self().equals(Optional.of(id))) {
      return member.lease().isValid();
    }
    PeerLivenessTracker peers = member.session().peers();
    return !peers.isUnableToRenew(id)
        && peers.sinceRenewal(id).compareTo(Duration.ofMillis(found.get().timeoutMillis())) < 0;
  }

  Diagnostics diagnostics() {
    ClusterView view = member.view();
    List<Diagnostics.Peer> peers = List.of();
    if (member.self().isPresent()) {
      MembershipSession session = member.session();
      peers =
          view.members().stream()
              .map(m ->
                  new Diagnostics.Peer(
                      m.id(),
                      m.state().displayName(),
                      m.completedStage(),
                      session.peers().sinceRenewal(m.id()),
                      session.deathDetector().describeWait(m),
                      session.deathDetector().isUnfenced(m),
                      session
                          .peers()
                          .record(m.id())
                          .map(NodeMembershipRecord::fenceAgent)
                          .orElse(NOT_KNOWN),
                      session
                          .peers()
                          .record(m.id())
                          .map(NodeMembershipRecord::arbiter)
                          .orElse(NOT_KNOWN)))
              .toList();
    }
    String state =
        member.describePhase()
            + member.describeJoinWait().map(what -> ", waiting for " + what).orElse("");
    Set<HoldCause> held = member.ioPause().causes();
    if (!held.isEmpty()) {
      state +=
          ", I/O held by "
              + held.stream().map(HoldCause::name).collect(Collectors.joining(" and "));
    }
    return new Diagnostics(
        member.self(),
        state,
        member.info(view),
        view.cause(),
        member.isSuspended(),
        member.lease().remaining(),
        member.lease().length(),
        member.sessionTimeout(),
        member.storeCounts(),
        member.renewalCount(),
        member.self().isPresent() && member.session().fencing().isRequired(),
        peers);
  }

  // Results

  private static <T> CompletableFuture<T> done(T answer) {
    return CompletableFuture.completedFuture(answer);
  }

  ServiceResult notMember() {
    return new ServiceResult.NotMember(
        "node %d is not a member of the cluster: %s"
            .formatted(member.settings().node(), member.describePhase()));
  }

  /** Returns the reason why this node currently cannot accept operations, or empty if it can. */
  private Optional<ServiceResult> refusal() {
    if (member.phase() != Phase.MEMBER) {
      return Optional.of(notMember());
    }
    if (member.isSuspended()) {
      return Optional.of(
          new ServiceResult.Transient(
              "node %d: the ZooKeeper servers are not responding"
                  .formatted(member.settings().node())));
    }
    return Optional.empty();
  }

  private Optional<ServiceResult> refusal(int node, String ifSelf) {
    Optional<ServiceResult> general = refusal();
    if (general.isPresent()) {
      return general;
    }
    if (node == member.settings().node()) {
      return Optional.of(
          new ServiceResult.Refused("node %d is this node: %s".formatted(node, ifSelf)));
    }
    if (member.view().node(node).filter(m -> !m.hasDeparted()).isEmpty()) {
      return Optional.of(new ServiceResult.NotMember("node %d is not in the view".formatted(node)));
    }
    return Optional.empty();
  }

  private ServiceResult toResult(Outcome<Long> outcome, String text) {
    return switch (outcome) {
      case Outcome.Done<Long>(Long epoch) -> new ServiceResult.Done(epoch, text);
      case Outcome.Refused<Long> _ -> notMember();
      case Outcome.Closed<Long>() -> notMember();
    };
  }
}
