package io.mirrorctl.dlm.lock;

import static io.mirrorctl.dlm.lock.LockMode.CR;
import static io.mirrorctl.dlm.lock.LockMode.CW;
import static io.mirrorctl.dlm.lock.LockMode.EX;
import static io.mirrorctl.dlm.lock.LockMode.NL;
import static io.mirrorctl.dlm.lock.LockMode.PR;
import static io.mirrorctl.dlm.lock.LockMode.PW;
import static io.mirrorctl.dlm.lock.LockRig.filled;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.dlm.lock.LockGrantRules.Outcome;
import io.mirrorctl.dlm.store.Bytes;
import java.util.Optional;
import org.junit.jupiter.api.Test;

class LockGrantRulesTest {
  private static final LockOwner A = new LockOwner(0, 10);
  private static final LockOwner B = new LockOwner(1, 11);
  private static final LockOwner C = new LockOwner(2, 12);
  private static final Bytes ONES = filled(1);
  private static final Bytes NOTE = Bytes.utf8("no");

  private LockRecord record = LockRecord.NEW;
  private long requests;

  private Outcome request(LockOwner owner, LockMode mode) {
    return request(owner, LockRequest.to(mode));
  }

  private Outcome request(LockOwner owner, LockRequest request) {
    return apply(owner, new LockRecordOperation.Acquire(request));
  }

  private Outcome apply(LockOwner owner, LockRecordOperation op) {
    LockGrantRules.Result result = LockGrantRules.apply(record, owner, ++requests, op, 0);
    record = result.record();
    return result.outcome();
  }

  private Optional<LockMode> held(LockOwner owner) {
    return record.entryOf(owner).flatMap(entry -> entry.state().heldMode());
  }

  @Test
  void theReleaserGrantsTheNextWaiter() {
    request(A, EX);
    assertThat(request(B, PR)).isEqualTo(Outcome.QUEUED);
    request(A, NL);
    assertThat(held(B)).contains(PR);
  }

  /**
   * Otherwise two readers that alternately release and immediately request the lock again would
   * starve a writer.
   */
  @Test
  void aRequestQueuedBehindOthersDoesNotOvertakeAWaitingConversion() {
    request(A, PR);
    request(B, PR);
    request(C, PR);
    LockRequest again = LockRequest.to(PR).behindOthers();
    assertThat(request(A, again)).isEqualTo(Outcome.GRANTED);
    assertThat(request(A, EX)).isEqualTo(Outcome.QUEUED);
    request(B, NL);
    assertThat(request(B, again.orBusy())).isEqualTo(Outcome.BUSY);
    assertThat(request(B, again)).isEqualTo(Outcome.QUEUED);
    request(C, NL);
    assertThat(held(A)).contains(EX);
    assertThat(request(C, again)).isEqualTo(Outcome.QUEUED);
    request(A, PR);
    assertThat(held(B)).contains(PR);
    assertThat(held(C)).contains(PR);
  }

  @Test
  void aNewRequestForNullNeverWaits() {
    request(A, EX);
    request(B, PR);
    assertThat(request(C, NL)).isEqualTo(Outcome.GRANTED);
  }

  @Test
  void aNewRequestDoesNotOvertakeOneThatWaits() {
    request(A, CR);
    request(B, EX);
    assertThat(request(C, CR)).isEqualTo(Outcome.QUEUED);
  }

  @Test
  void aConversionOvertakesNewRequestsThatWait() {
    request(C, NL);
    request(A, CR);
    request(B, EX);
    assertThat(request(C, PR)).isEqualTo(Outcome.GRANTED);
  }

  @Test
  void aWaitingConversionKeepsItsGrantedMode() {
    request(A, CR);
    request(B, CR);
    assertThat(request(A, EX)).isEqualTo(Outcome.QUEUED);
    assertThat(held(A)).contains(CR);
    assertThat(request(C, LockRequest.to(EX).orBusy())).isEqualTo(Outcome.BUSY);
    request(B, NL);
    assertThat(held(A)).contains(EX);
  }

  @Test
  void theSecondOfTwoUpgradingReadersIsRefused() {
    request(A, CR);
    request(B, CR);
    request(A, EX);
    LockRecord before = record;
    assertThat(request(B, EX)).isEqualTo(Outcome.DEADLOCK);
    assertThat(record).isSameAs(before);
    assertThat(request(B, LockRequest.to(EX).orBusy())).isEqualTo(Outcome.BUSY);
  }

  @Test
  void aConversionQueuedBehindOneThatItBlocksIsADeadlock() {
    request(A, CR);
    request(B, CR);
    request(C, PR);
    request(A, EX);
    assertThat(request(B, CW)).isEqualTo(Outcome.DEADLOCK);
  }

  @Test
  void aDownConversionWritesTheValueAndGrantsWaitersImmediately() {
    request(A, EX);
    request(B, NL);
    request(B, CW);
    assertThat(request(A, LockRequest.to(CW).writing(ONES))).isEqualTo(Outcome.GRANTED);
    assertThat(record.value()).isEqualTo(new ValueBlock(ONES, true));
    assertThat(held(B)).contains(CW);
  }

  @Test
  void convertingFromPwToPwWritesTheValueButFromPwToExDoesNot() {
    assertThat(LockGrantRules.writesValueBlock(PW, PW)).isTrue();
    assertThat(LockGrantRules.writesValueBlock(PW, EX)).isFalse();
    for (LockMode from : LockMode.values()) {
      for (LockMode to : LockMode.values()) {
        assertThat(LockGrantRules.writesValueBlock(from, to))
            .as("%s to %s", from, to)
            .isEqualTo(ReferenceDlm.stores(from, to));
      }
    }
  }

  @Test
  void theDeathOfAWriterInvalidatesTheValueUntilTheNextWrite() {
    request(A, PW);
    request(A, LockRequest.to(PW).writing(ONES));
    request(B, PR);
    record = LockGrantRules.purge(record, A::equals, 0);
    assertThat(record.value()).isEqualTo(new ValueBlock(ONES, false));
    assertThat(held(B)).contains(PR);
    request(B, EX);
    request(B, LockRequest.to(NL).writing(filled(2)));
    assertThat(record.value()).isEqualTo(new ValueBlock(filled(2), true));
  }

  @Test
  void theDeathOfAReaderLeavesTheValueValid() {
    request(A, PR);
    record = LockGrantRules.purge(record, A::equals, 0);
    assertThat(record.value().valid()).isTrue();
    assertThat(record.entries()).isEmpty();
  }

  @Test
  void aWriterThatDiesDuringAConversionStillCountsAsAWriter() {
    request(B, CR);
    request(A, PW);
    request(A, EX);
    record = LockGrantRules.purge(record, A::equals, 0);
    assertThat(record.value().valid()).isFalse();
  }

  @Test
  void aCancelledConversionKeepsTheNoteThatCameWithIt() {
    request(A, EX);
    request(B, NL);
    assertThat(request(B, LockRequest.to(PR).noting(NOTE))).isEqualTo(Outcome.QUEUED);
    assertThat(apply(B, new LockRecordOperation.Cancel())).isEqualTo(Outcome.CANCELLED);
    assertThat(held(B)).contains(NL);
    assertThat(record.entryOf(B).orElseThrow().note()).isEqualTo(NOTE);
  }

  @Test
  void cancellingUnblocksLaterRequests() {
    request(A, PR);
    request(B, EX);
    request(C, PR);
    assertThat(apply(B, new LockRecordOperation.Cancel())).isEqualTo(Outcome.CANCELLED);
    assertThat(held(C)).contains(PR);
    assertThat(apply(C, new LockRecordOperation.Cancel())).isEqualTo(Outcome.NOT_QUEUED);
  }

  @Test
  void aSecondRequestWhileOneIsInProgressIsABug() {
    request(A, EX);
    request(B, PR);
    assertThatThrownBy(() -> request(B, EX)).isInstanceOf(AssertionError.class);
  }

  @Test
  void aBlockingHolderIsNotifiedOfTheStrongestWaitingMode() {
    request(A, CR);
    request(B, CR);
    request(C, NL);
    request(C, EX);
    assertThat(LockConflicts.strongestBlockedBy(A, record).map(LockConflicts.WaitingRequest::mode))
        .contains(EX);
    assertThat(LockConflicts.strongestBlockedBy(C, record)).isEmpty();
    LockRecord.Entry waiting = record.entryOf(C).orElseThrow();
    assertThat(LockConflicts.blockersOf(waiting, record)).containsExactlyInAnyOrder(A, B);
  }
}
