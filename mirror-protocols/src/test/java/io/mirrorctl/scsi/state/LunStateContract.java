package io.mirrorctl.scsi.state;

import static io.mirrorctl.scsi.state.LunRecords.ALICE;
import static io.mirrorctl.scsi.state.LunRecords.BOB;
import static io.mirrorctl.scsi.state.LunRecords.by;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.common.collect.ImmutableMap;
import com.google.common.collect.ImmutableSet;
import io.mirrorctl.scsi.protocol.ScsiStatus;
import io.mirrorctl.scsi.protocol.ScsiStatusException;
import io.mirrorctl.scsi.state.LunRecord.Cause;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.BooleanSupplier;
import org.junit.jupiter.api.Test;

/** Tests the contract of {@link LunRecordAccessor}, with one head or two. */
public abstract class LunStateContract {
  private static final Reservations REGISTERED =
      new Reservations(1, ImmutableMap.of(ALICE.registrant(), 5L), Optional.empty());

  /** Returns the state at the head that changes the records. */
  protected abstract LunRecordAccessor here() throws Exception;

  /** Returns the state at the head that executes commands, which may be the same head. */
  protected abstract LunRecordAccessor there() throws Exception;

  /** Starts a task on a thread of the head that owns the given state. */
  protected abstract <T> CompletableFuture<T> begin(LunRecordAccessor at, Callable<T> work);

  /** Returns whether the condition becomes true before any timeout expires. */
  protected abstract boolean until(BooleanSupplier condition);

  private <T> T runAndWait(LunRecordAccessor at, Callable<T> work) throws Exception {
    CompletableFuture<T> result = begin(at, work);
    assertThat(until(result::isDone)).as("answered").isTrue();
    return result.get();
  }

  private CompletableFuture<LunRecord> register(LunRecordAccessor here) {
    return begin(
        here, () -> here.change(by(Cause.REGISTER, ALICE), record -> record.with(REGISTERED)));
  }

  private static boolean isClosed(LunRecordAccessor state) {
    if (state.tryEnter() == null) {
      return true;
    }
    state.leave();
    return false;
  }

  @Test
  void aChangeWaitsForAdmittedCommandsAndBlocksNewOnes() throws Exception {
    LunRecordAccessor here = here();
    LunRecordAccessor there = there();
    LunRecord old = runAndWait(there, there::enter);
    CompletableFuture<LunRecord> change = register(here);
    assertThat(until(() -> isClosed(there))).isTrue();
    CompletableFuture<LunRecord> late = begin(there, there::enter);
    assertThat(change).isNotDone();
    assertThat(there.record()).isEqualTo(old);

    there.leave();
    assertThat(until(late::isDone)).isTrue();
    assertThat(until(change::isDone)).isTrue();
    assertThat(change.get().reservations()).isEqualTo(REGISTERED);
    assertThat(late.get()).isEqualTo(change.get());
    there.leave();
  }

  @Test
  void listenersSeeEachVersionBeforeACommandIsCheckedAgainstIt() throws Exception {
    LunRecordAccessor here = here();
    LunRecordAccessor there = there();
    long first = there.record().version();
    List<String> notifications = new CopyOnWriteArrayList<>();
    there.addListener((old, now) ->
        notifications.add(
            "%d to %d, closed: %s"
                .formatted(old.version() - first, now.version() - first, isClosed(there))));
    for (int change = 0; change < 3; change++) {
      boolean descriptors = change % 2 == 0;
      var modes = new ModePageSettings(descriptors, false);
      LunRecord changed =
          runAndWait(
              here, () -> here.change(by(Cause.MODES, ALICE), record -> record.with(modes, modes)));
      assertThat(runAndWait(there, there::enter)).isEqualTo(changed);
      there.leave();
    }
    assertThat(notifications)
        .containsExactly("0 to 1, closed: true", "1 to 2, closed: true", "2 to 3, closed: true");
  }

  @Test
  void aNoOpTransitionDoesNotWaitUnlessItIsAReset() throws Exception {
    LunRecordAccessor here = here();
    LunRecordAccessor there = there();
    LunRecord now = runAndWait(there, there::enter);
    assertThat(runAndWait(here, () -> here.change(by(Cause.RESERVE, ALICE), record -> record)))
        .isEqualTo(now);
    assertThat(isClosed(there)).isFalse();
    there.leave();
    assertThat(
            runAndWait(here, () -> here.change(by(Cause.RESET, ALICE), record -> record)).version())
        .isEqualTo(now.version() + 1);
  }

  /** The initiator closes its connection while its command is waiting. */
  @Test
  void aChangeIsReevaluatedOnceCommandsHaveDrained() throws Exception {
    LunRecordAccessor here = here();
    LunRecordAccessor there = there();
    LunRecord old = runAndWait(there, there::enter);
    var connected = new AtomicBoolean(true);
    CompletableFuture<LunRecord> change =
        begin(
            here,
            () ->
                here.change(
                    by(Cause.CLEAR, ALICE),
                    record -> {
                      if (!connected.get()) {
                        throw new ScsiStatusException(ScsiStatus.UNANSWERED);
                      }
                      return record.with(REGISTERED);
                    }));
    assertThat(until(() -> isClosed(there))).isTrue();
    connected.set(false);
    there.leave();
    assertThat(until(change::isDone)).isTrue();
    assertThatThrownBy(change::get).hasCauseInstanceOf(ScsiStatusException.class);
    assertThat(runAndWait(there, there::enter)).isEqualTo(old);
    there.leave();
  }

  @Test
  void theEndOfASessionReleasesOnlyWhatItHeld() throws Exception {
    LunRecordAccessor here = here();
    LunRecordAccessor there = there();
    var holds =
        new VolatileLunState(Optional.of(ALICE), ImmutableSet.of(ALICE, BOB), Optional.empty());
    LunRecord held =
        runAndWait(here, () -> here.change(by(Cause.HOLD, ALICE), record -> record.with(holds)));
    assertThat(held.volatileState()).isEqualTo(holds);
    assertThat(runAndWait(there, there::enter)).isEqualTo(held);
    there.leave();

    var _ = here.onSessionEnded(ALICE);
    assertThat(until(() -> there.record().volatileState().reserved().isEmpty())).isTrue();
    assertThat(there.record().volatileState())
        .isEqualTo(new VolatileLunState(Optional.empty(), ImmutableSet.of(BOB), Optional.empty()));
  }
}
