package io.mirrorctl.dlm.lock;

import static io.mirrorctl.dlm.lock.LockMode.CR;
import static io.mirrorctl.dlm.lock.LockMode.CW;
import static io.mirrorctl.dlm.lock.LockMode.EX;
import static io.mirrorctl.dlm.lock.LockMode.NL;
import static io.mirrorctl.dlm.lock.LockMode.PR;
import static io.mirrorctl.dlm.lock.LockRig.filled;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.dlm.lock.LockRig.RigNode;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.StoreCounts;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;

/** Tests the number of store requests that lock requests cause. */
class LockCostsTest {
  private final LockRig rig = new LockRig(7);

  private StoreCounts since(RigNode node, StoreCounts before) {
    return node.store.counts().since(before);
  }

  @Test
  void anUncontendedConvertIsOneCommitAndNoRead() {
    RigNode a = rig.member();
    Lock lock = a.lockspace.lock("r");
    a.grant(lock, NL);
    StoreCounts before = a.store.counts();
    a.grant(lock, EX);
    a.grant(lock, LockRequest.to(NL).writing(filled(1)));
    rig.settle();
    assertThat(since(a, before)).isEqualTo(new StoreCounts(2, 0, 0));
  }

  @Test
  void anUncontendedConvertOfAWatchedLockIsOneCommitAndNoRead() {
    RigNode a = rig.member();
    Lock lock = a.lockspace.lock("r", _ -> {});
    a.grant(lock, CR);
    rig.settle();
    StoreCounts before = a.store.counts();
    a.grant(lock, EX);
    a.grant(lock, CR);
    rig.settle();
    assertThat(since(a, before)).isEqualTo(new StoreCounts(2, 0, 2));
  }

  @Test
  void aHandOverIsOneCommitOneEventAndOneRead() {
    RigNode a = rig.member();
    RigNode b = rig.member();
    Lock ours = a.lockspace.lock("r");
    Lock theirs = b.lockspace.lock("r");
    a.grant(ours, EX);
    b.grant(theirs, NL);
    CompletableFuture<LockOutcome> waiting = theirs.convert(EX);
    rig.settle();
    a.grant(ours, EX);
    rig.settle();
    StoreCounts beforeA = a.store.counts();
    StoreCounts beforeB = b.store.counts();
    a.grant(ours, LockRequest.to(NL).writing(filled(9)));
    Grant grant = ((LockOutcome.Granted) rig.await(waiting)).grant();
    assertThat(grant.value()).isEqualTo(new ValueBlock(filled(9), true));
    assertThat(since(a, beforeA)).isEqualTo(new StoreCounts(1, 0, 0));
    assertThat(since(b, beforeB)).isEqualTo(new StoreCounts(0, 1, 1));
  }

  @Test
  void aLockKnownToBeContendedIsReleasedInOneCommit() {
    RigNode a = rig.member();
    RigNode b = rig.member();
    Lock ours = a.lockspace.lock("r");
    Lock theirs = b.lockspace.lock("r");
    a.grant(ours, EX);
    // It is not yet known that other nodes want the lock.
    assertThat(handOver(a, ours, b, theirs)).isEqualTo(new StoreCounts(2, 1, 0));
    for (int i = 0; i < 3; i++) {
      assertThat(handOver(b, theirs, a, ours).commits()).isEqualTo(1);
      assertThat(handOver(a, ours, b, theirs).commits()).isEqualTo(1);
    }
    b.grant(theirs, NL);
    a.grant(ours, EX);
    rig.settle();
    assertThat(handOver(a, ours, b, theirs).commits()).isEqualTo(1);
  }

  /** Returns the cost of the release for the holder of EX while the other node is queued. */
  private StoreCounts handOver(RigNode from, Lock held, RigNode to, Lock wanted) {
    CompletableFuture<LockOutcome> waiting = wanted.convert(EX);
    rig.settle();
    StoreCounts before = from.store.counts();
    StoreCounts beforeWaiter = to.store.counts();
    from.grant(held, NL);
    assertThat(rig.await(waiting)).isInstanceOf(LockOutcome.Granted.class);
    StoreCounts cost = since(from, before);
    assertThat(cost.reads()).isEqualTo(cost.commits() - 1);
    assertThat(since(to, beforeWaiter).reads()).isEqualTo(1);
    rig.settle();
    return cost;
  }

  @Test
  void aLockThatIsNoLongerContendedReturnsToTheUncontendedCost() {
    RigNode a = rig.member();
    RigNode b = rig.member();
    Lock ours = a.lockspace.lock("r");
    Lock theirs = b.lockspace.lock("r");
    a.grant(ours, EX);
    handOver(a, ours, b, theirs);
    b.grant(theirs, NL);
    a.grant(ours, EX);
    a.grant(ours, NL);
    rig.settle();
    StoreCounts before = a.store.counts();
    a.grant(ours, EX);
    a.grant(ours, NL);
    rig.settle();
    assertThat(since(a, before)).isEqualTo(new StoreCounts(2, 0, 0));
  }

  @Test
  void theGrantableStepsOfABatchCostOneCommit() {
    RigNode a = rig.member();
    RigNode b = rig.member();
    List<Lock> ours = new ArrayList<>();
    for (String name : List.of("token", "message", "ack")) {
      ours.add(a.lockspace.lock(name));
      a.grant(ours.getLast(), NL);
    }
    Lock theirs = b.lockspace.lock("ack", _ -> {});
    b.grant(theirs, CR);
    a.grant(ours.get(2), CR);
    StoreCounts before = a.store.counts();
    CompletableFuture<RunOutcome> run =
        a.lockspace.run(
            List.of(
                Step.to(ours.get(0), EX),
                Step.to(ours.get(1), EX),
                new Step(ours.get(1), LockRequest.to(CW).writing(filled(3))),
                Step.to(ours.get(2), EX)));
    rig.settle();
    assertThat(run).isNotDone();
    assertThat(since(a, before).commits()).isEqualTo(1);
    assertThat(ours.get(1).granted()).contains(CW);
    b.grant(theirs, LockRequest.to(NL).noting(Bytes.utf8("nak")));
    RunOutcome outcome = rig.await(run);
    assertThat(outcome.complete()).isTrue();
    assertThat(outcome.grants()).extracting(Grant::mode).containsExactly(EX, EX, CW, EX);
    assertThat(outcome.grants().getLast().notes()).isEqualTo(Map.of(1, Bytes.utf8("nak")));
    assertThat(since(a, before).commits()).isEqualTo(1);
    assertThat(b.grant(b.lockspace.lock("message"), CR).value().content()).isEqualTo(filled(3));
  }

  @Test
  void aLockThatIsGrantedOneModeAndWaitsForTheNextInTheSameCommitIsServed() {
    RigNode a = rig.member();
    RigNode b = rig.member();
    Lock theirs = b.lockspace.lock("token");
    b.grant(theirs, EX);
    Lock ours = a.lockspace.lock("token");
    Lock other = a.lockspace.lock("message");
    StoreCounts before = a.store.counts();
    CompletableFuture<RunOutcome> run =
        a.lockspace.run(List.of(Step.to(ours, NL), Step.to(other, PR), Step.to(ours, EX)));
    rig.settle();
    assertThat(run).isNotDone();
    assertThat(since(a, before).commits()).isEqualTo(1);
    b.grant(theirs, NL);
    assertThat(rig.await(run).grants()).extracting(Grant::mode).containsExactly(NL, PR, EX);
  }

  @Test
  void aLongBatchIsSplitIntoSeveralCommits() {
    RigNode a = rig.member();
    RigNode b = rig.member();
    Lock theirs = b.lockspace.lock("r70");
    b.grant(theirs, EX);
    List<Step> steps = new ArrayList<>();
    for (int i = 0; i < 100; i++) {
      steps.add(Step.to(a.lockspace.lock("r" + i), EX));
    }
    StoreCounts before = a.store.counts();
    var run = a.lockspace.run(steps);
    rig.settle();
    assertThat(run).isNotDone();
    assertThat(since(a, before).commits()).isEqualTo(3);
    b.grant(theirs, NL);
    assertThat(rig.await(run).grants()).hasSize(100);
    assertThat(since(a, before).commits()).isEqualTo(4);
  }
}
