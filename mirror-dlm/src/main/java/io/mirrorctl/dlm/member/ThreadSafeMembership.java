package io.mirrorctl.dlm.member;

import io.mirrorctl.dlm.lock.Standing;
import io.mirrorctl.dlm.store.Store;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.function.Supplier;

/**
 * A thread-safe facade for a {@link MembershipStateMachine}. The facade runs each call on the
 * member's event loop.
 */
final class ThreadSafeMembership implements Membership {
  private final MembershipStateMachine member;
  private final FailStopEventLoop loop;
  private final QuorumOperations quorum;

  /**
   * Whether the membership has finished using the event loop. Once this is true, the loop might
   * already be closed.
   */
  private volatile boolean loopReleased;

  ThreadSafeMembership(MembershipStateMachine member) {
    this.member = member;
    this.loop = member.loop();
    this.quorum = new QuorumOperations(member);
  }

  private <R> CompletableFuture<R> callOnLoop(Supplier<CompletableFuture<R>> operation) {
    if (loopReleased) {
      return operation.get();
    }
    var result = new CompletableFuture<R>();
    loop.hop(() -> loop.whenComplete(operation.get(), result::complete));
    return result;
  }

  /**
   * Runs a request once this node has seen all earlier cluster changes. Without this delay, the
   * request could be refused because of outdated state.
   */
  private <R> CompletableFuture<R> callAfterCatchUp(Supplier<CompletableFuture<R>> operation) {
    return callOnLoop(() -> {
      var result = new CompletableFuture<R>();
      loop.whenComplete(
          member.catchUp(), _ -> loop.whenComplete(operation.get(), result::complete));
      return result;
    });
  }

  @Override
  public CompletableFuture<JoinResult> join(Duration timeout) {
    return callOnLoop(() -> member.join(timeout));
  }

  @Override
  public CompletableFuture<ServiceResult> leave() {
    return callOnLoop(() -> member.operations().leave());
  }

  @Override
  public CompletableFuture<ServiceResult> shutdown() {
    return callOnLoop(() -> member.operations().shutdown());
  }

  @Override
  public CompletableFuture<ServiceResult> eject(int node, Vouch vouch, String reason) {
    return callAfterCatchUp(() -> member.operations().eject(node, vouch, reason));
  }

  @Override
  public CompletableFuture<ServiceResult> eject(Incarnation victim, Vouch vouch, String reason) {
    return callAfterCatchUp(() -> member.operations().eject(victim, vouch, reason));
  }

  @Override
  public void halt(String reason) {
    loop.hop(() -> member.halt(HaltCode.CALLBACK_FAILED, reason));
  }

  @Override
  public Optional<HaltCode> haltCode() {
    return member.haltCode();
  }

  @Override
  public CompletableFuture<ServiceResult> nodeUnreachable(int node) {
    return callAfterCatchUp(() -> member.operations().nodeUnreachable(node));
  }

  @Override
  public CompletableFuture<ServiceResult> forceRegroup(String reason) {
    return callAfterCatchUp(() -> member.operations().forceRegroup(reason));
  }

  @Override
  public CompletableFuture<ServiceResult> requireFencing(boolean required) {
    return callAfterCatchUp(() -> member.operations().requireFencing(required));
  }

  @Override
  public CompletableFuture<ClusterInfo> clusterInfo() {
    return callOnLoop(() -> CompletableFuture.completedFuture(member.info(member.view())));
  }

  @Override
  public CompletableFuture<Boolean> isNodeUp(int node) {
    return callOnLoop(() -> CompletableFuture.completedFuture(member.operations().isNodeUp(node)));
  }

  @Override
  public CompletableFuture<Diagnostics> diagnostics() {
    return callOnLoop(() -> CompletableFuture.completedFuture(member.operations().diagnostics()));
  }

  @Override
  public CompletableFuture<QuorumResult> arbitrationWinner(Wait wait) {
    return callOnLoop(() -> quorum.winner(wait));
  }

  @Override
  public CompletableFuture<QuorumResult> setQuorumOwner(int node, Wait wait) {
    return callAfterCatchUp(() -> quorum.setOwner(node, wait));
  }

  @Override
  public CompletableFuture<QuorumResult> giveUpQuorum(Wait wait) {
    return callAfterCatchUp(() -> quorum.releaseOwnership(wait));
  }

  @Override
  public Lease lease() {
    return member.lease();
  }

  @Override
  public Standing standing() {
    return member.participant();
  }

  @Override
  public Store store() {
    return member.participant().session().store();
  }

  @Override
  public void onViewChange(Runnable task) {
    loop.hop(() -> member.onViewChange(task));
  }

  @Override
  public void close() {
    // End the lease immediately, whatever the event loop is doing.
    member.lease().end();
    loop.hop(member::close);
    loop.after(member.settings().lastTasks(), () -> loopReleased = true);
  }
}
