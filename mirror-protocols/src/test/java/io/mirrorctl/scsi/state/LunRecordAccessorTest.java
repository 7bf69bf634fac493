package io.mirrorctl.scsi.state;

import static io.mirrorctl.scsi.state.LunRecords.ALICE;
import static io.mirrorctl.scsi.state.LunRecords.BOB;
import static io.mirrorctl.scsi.state.LunRecords.by;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatCode;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import com.google.common.collect.ImmutableMap;
import com.google.common.collect.ImmutableSet;
import com.google.common.util.concurrent.Uninterruptibles;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.scsi.protocol.CheckCondition;
import io.mirrorctl.scsi.protocol.ScsiStatus;
import io.mirrorctl.scsi.protocol.ScsiStatusException;
import io.mirrorctl.scsi.protocol.Sense;
import io.mirrorctl.scsi.state.LunRecord.Cause;
import java.io.IOException;
import java.nio.channels.ClosedByInterruptException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.Callable;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.FutureTask;
import java.util.concurrent.ScheduledFuture;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

public class LunRecordAccessorTest {
  private static final long IDENTITY = 0x3000000000000001L;
  private static final Reservations REGISTERED =
      new Reservations(1, ImmutableMap.of(ALICE.registrant(), 5L), Optional.empty());

  @TempDir Path directory;
  private Path file;
  private LunRecordAccessor state;

  @BeforeEach
  public void open() throws IOException {
    file = directory.resolve("lun");
    state = LunRecordAccessor.open(new FileLunRecordStore(file), IDENTITY, Env.system());
  }

  @Test
  void aChangeWaitsForAdmittedCommands() throws Exception {
    LunRecord old = state.tryEnter();
    FutureTask<LunRecord> change = begin(this::register);
    await().until(() -> closed(state));
    FutureTask<LunRecord> late = begin(state::enter);
    assertThat(change.isDone()).isFalse();
    assertThat(state.record()).isEqualTo(old);

    state.leave();
    assertThat(change.get().reservations()).isEqualTo(REGISTERED);
    assertThat(late.get().reservations()).isEqualTo(REGISTERED);
    state.leave();
    assertThat(state.tryEnter()).isEqualTo(change.get());
  }

  @Test
  void listenersAreNotifiedBeforeAnyCommandIsChecked() throws Exception {
    List<String> notifications = new ArrayList<>();
    state.addListener((old, now) ->
        notifications.add(
            "%d to %d, closed: %s".formatted(old.version(), now.version(), closed(state))));
    register();
    assertThat(notifications).containsExactly("1 to 2, closed: true");
  }

  @Test
  void aNoOpTransitionDoesNotWaitAndIsNotReported() throws Exception {
    state.addListener((old, now) -> {
      throw new AssertionError("nothing has changed");
    });
    LunRecord now = state.tryEnter();
    assertThat(state.change(by(Cause.RESERVE, ALICE), record -> record)).isEqualTo(now);
    assertThatThrownBy(() ->
            state.change(
                by(Cause.RESERVE, ALICE),
                record -> {
                  throw new ScsiStatusException(ScsiStatus.RESERVATION_CONFLICT);
                }))
        .isInstanceOf(ScsiStatusException.class);
  }

  @Test
  void registrationsAndSavedModesSurviveARestartAndTheRestDoesNot() throws Exception {
    var saved = new ModePageSettings(true, false);
    register();
    state.change(
        by(Cause.MODES, ALICE), record -> record.with(new ModePageSettings(true, true), saved));
    state.change(
        by(Cause.HOLD, ALICE),
        record ->
            record.with(
                new VolatileLunState(Optional.of(ALICE), ImmutableSet.of(BOB), Optional.of(BOB))));

    LunRecord next = LunRecordAccessor.open(new FileLunRecordStore(file), 2, Env.system()).record();
    assertThat(next.reservations()).isEqualTo(REGISTERED);
    assertThat(next.modes()).isEqualTo(saved);
    assertThat(next.savedModes()).isEqualTo(saved);
    assertThat(next.volatileState()).isEqualTo(VolatileLunState.NONE);
    assertThat(next.identity()).isEqualTo(IDENTITY);
  }

  @Test
  void aChangeThatCannotBeSavedIsRefusedAndHasNoEffect() throws Exception {
    Files.createDirectory(directory.resolve("lun.new"));
    assertThatThrownBy(this::register)
        .isInstanceOfSatisfying(
            CheckCondition.class, e -> assertThat(e.sense()).isEqualTo(new Sense(0x4, 0x4400)));
    assertThat(state.record().reservations()).isEqualTo(Reservations.NONE);
    assertThat(state.tryEnter()).isNotNull();
  }

  /** The calling thread must not block, because it may also serve other units. */
  @Test
  void tryEnterDoesNotBlockOnASlowStore() throws Exception {
    var saving = new CountDownLatch(1);
    var saved = new CountDownLatch(1);
    var slow =
        new LunRecordStore() {
          @Override
          public Optional<LunRecord> load() {
            return Optional.of(state.record());
          }

          @Override
          public void save(LunRecord record) {
            saving.countDown();
            Uninterruptibles.awaitUninterruptibly(saved);
          }
        };
    LunRecordAccessor unit = LunRecordAccessor.open(slow, IDENTITY, Env.system());
    FutureTask<LunRecord> change =
        begin(() -> unit.change(by(Cause.REGISTER, ALICE), record -> record.with(REGISTERED)));
    saving.await();
    FutureTask<Boolean> isShut = begin(() -> unit.tryEnter() == null);
    try {
      await().until(isShut::isDone);
    } finally {
      saved.countDown();
    }
    assertThat(isShut.get()).isTrue();
    assertThat(change.get().reservations()).isEqualTo(REGISTERED);
  }

  /** For example, an interrupt may arrive when the new file is already in place. */
  @Test
  void aRefusedChangeHasNoEffectAfterARestart() throws Exception {
    var kept = new FileLunRecordStore(file);
    var failing =
        new LunRecordStore() {
          private boolean failed;

          @Override
          public Optional<LunRecord> load() throws IOException {
            return kept.load();
          }

          @Override
          public void save(LunRecord record) throws IOException {
            kept.save(record);
            if (!failed) {
              failed = true;
              Thread.currentThread().interrupt();
              throw new ClosedByInterruptException();
            }
          }
        };
    state = LunRecordAccessor.open(failing, IDENTITY, Env.system());
    assertThatThrownBy(this::register).isInstanceOf(CheckCondition.class);
    assertThat(Thread.interrupted()).isTrue();
    assertThat(state.record().reservations()).isEqualTo(Reservations.NONE);
    assertThat(LunRecordAccessor.open(kept, IDENTITY, Env.system()).record().reservations())
        .isEqualTo(Reservations.NONE);
  }

  @Test
  void aCorruptRecordIsNotTreatedAsMissing() throws Exception {
    Files.writeString(file, "mirrorctl-lun 9\n");
    assertThatThrownBy(
            () -> LunRecordAccessor.open(new FileLunRecordStore(file), IDENTITY, Env.system()))
        .isInstanceOf(IOException.class)
        .hasMessageStartingWith(file + " cannot be used, so the reservations of this LUN")
        .hasMessageContaining("version 9");
  }

  @Test
  void aLostRecordIsWrittenAgainUntilAnotherHeadMayHaveTheUnit() throws Exception {
    LunRecord known = register();
    assertThat(state.restore()).as("it is there").isFalse();
    Files.delete(file);
    assertThat(state.restore()).isTrue();
    assertThat(new FileLunRecordStore(file).load()).contains(known);

    Files.delete(file);
    state.close();
    assertThat(state.restore()).isFalse();
    assertThat(file).doesNotExist();
  }

  /** A SANITIZE may still be recording its progress. */
  @Test
  void aUnitThatIsClosedWritesNoRecord() throws Exception {
    state.close();
    Files.delete(file);

    assertThatThrownBy(this::register)
        .isInstanceOfSatisfying(
            ScsiStatusException.class, e -> assertThat(e.status()).isEqualTo(ScsiStatus.BUSY));
    assertThat(file).doesNotExist();
  }

  @Test
  void aHungCommandBlocksNeitherOtherCommandsNorAChangeForever() throws Exception {
    Env env = withoutWaiting();
    LunRecordAccessor unit = LunRecordAccessor.open(new FileLunRecordStore(file), IDENTITY, env);
    unit.tryEnter();
    assertThatThrownBy(
            () -> unit.change(by(Cause.REGISTER, ALICE), record -> record.with(REGISTERED)))
        .isInstanceOfSatisfying(
            ScsiStatusException.class, e -> assertThat(e.status()).isEqualTo(ScsiStatus.BUSY));
    assertThat(unit.record().reservations()).isEqualTo(Reservations.NONE);
    assertThat(unit.tryEnter()).isNotNull();
  }

  @Test
  void theEndOfASessionReleasesOnlyWhatItHeld() throws Exception {
    state.change(
        by(Cause.HOLD, ALICE),
        record ->
            record.with(
                new VolatileLunState(
                    Optional.of(ALICE), ImmutableSet.of(ALICE, BOB), Optional.empty())));
    state.tryEnter(); // Another command is in flight at the device.
    var _ =
        state.onSessionEnded(
            LunRecords.session(ALICE.registrant().initiator().name(), 0x23d000000L, 99));
    assertThat(state.record().volatileState().reserved()).contains(ALICE);
    var _ = state.onSessionEnded(ALICE);
    assertThat(state.record().volatileState())
        .isEqualTo(new VolatileLunState(Optional.empty(), ImmutableSet.of(BOB), Optional.empty()));
  }

  private LunRecord register() throws ScsiStatusException, InterruptedException {
    return state.change(by(Cause.REGISTER, ALICE), record -> record.with(REGISTERED));
  }

  private static boolean closed(LunRecordAccessor state) {
    if (state.tryEnter() == null) {
      return true;
    }
    state.leave();
    return false;
  }

  private static <T> FutureTask<T> begin(Callable<T> work) {
    var task = new FutureTask<>(work);
    Thread.ofPlatform().daemon().start(task);
    return task;
  }

  /** Returns an environment in which waiting advances the time immediately. */
  public static Env withoutWaiting() {
    var now = new AtomicLong();
    var timer =
        new ScheduledThreadPoolExecutor(1, Thread.ofPlatform().daemon().factory()) {
          @Override
          public ScheduledFuture<?> schedule(Runnable task, long delay, TimeUnit unit) {
            now.addAndGet(unit.toNanos(delay));
            return super.schedule(task, 0, unit);
          }
        };
    Env system = Env.system();
    return new Env(
        new com.google.common.base.Ticker() {
          @Override
          public long read() {
            return now.get();
          }
        },
        system.wallClock(),
        system.random(),
        system.io(),
        timer);
  }

  @Test
  void aFullRecordRefusesAnotherPreventionButNotAReservation() throws Exception {
    LunRecord full = LunRecord.initial(1);
    int limit = 12 << 10;
    LunRecord prevented =
        full.with(new VolatileLunState(Optional.empty(), ImmutableSet.of(BOB), Optional.empty()));
    LunRecord reserved =
        full.with(new VolatileLunState(Optional.of(BOB), ImmutableSet.of(), Optional.empty()));

    assertThatThrownBy(() -> LunRecordSizeLimit.check(full, prevented, Cause.HOLD, limit))
        .isInstanceOf(CheckCondition.class);
    assertThatCode(() -> LunRecordSizeLimit.check(full, reserved, Cause.HOLD, limit))
        .doesNotThrowAnyException();
  }
}
