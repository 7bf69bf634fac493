package io.mirrorctl.scsi;

import static io.mirrorctl.scsi.state.LunRecord.Cause.MODES;
import static java.util.Objects.requireNonNull;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.protocol.ScsiStatus;
import io.mirrorctl.scsi.state.LunRecord;
import io.mirrorctl.scsi.state.LunRecordAccessor;
import io.mirrorctl.scsi.state.ModePageSettings;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import org.jspecify.annotations.Nullable;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests the path of a command through its task set, the record of its unit, and the device. */
@Timeout(TestTimeout.SECONDS)
class ScsiTaskTest {
  private static final String READ = "28 00 00000004 00 0002 00";
  private static final String WRITE = "2a 00 00000004 00 0002 00";

  /** A transport that has started a command. */
  private static final class Caller implements ScsiCommand.Caller {
    final List<Optional<ScsiResult>> results = new ArrayList<>();
    boolean isWaiting = true;

    @Override
    public boolean mayBegin() {
      return isWaiting;
    }

    @Override
    public long remainingValidityNanos() {
      return isWaiting ? Long.MAX_VALUE : 0;
    }

    @Override
    public long maxWaitNanos() {
      return Long.MAX_VALUE;
    }

    @Override
    public void onEnded(@Nullable ScsiResult result) {
      results.add(Optional.ofNullable(result));
    }

    /** Returns the result of the only command. */
    ScsiResult result() {
      assertThat(results).hasSize(1);
      return results.get(0).orElseThrow();
    }
  }

  private final MemoryDisk disk = new MemoryDisk(1 << 20);
  private final ScsiTarget target = Initiator.targetOf(disk, 512);
  private final LunRecordAccessor state = requireNonNull(target.units().get(0)).state();
  private final Initiator initiator = new Initiator(target, 1);
  private final Initiator other = new Initiator(target, 2);
  private final Batch batch = Batch.withoutFiles();
  private final Caller caller = new Caller();
  private final ByteBuffer data = AlignedBuffers.shared().acquire(1024);

  @BeforeEach
  void startsRequests() {
    // Clear the buffer, which would otherwise hold its previous user's data.
    data.put(0, new byte[data.limit()]);
    disk.acceptsAsync = true;
  }

  /** Starts a task that must block, and returns once it is blocked. */
  private static <T> FutureTask<T> waiting(Callable<T> what) {
    var task = new FutureTask<>(what);
    Thread thread = Thread.ofPlatform().daemon().start(task);
    while (thread.getState() != Thread.State.WAITING
        && thread.getState() != Thread.State.TIMED_WAITING) {
      assertThat(task.isDone()).isFalse();
      Thread.onSpinWait();
    }
    return task;
  }

  private static boolean awaitAbort(Nexus.PendingAbort ending) throws Exception {
    ending.await();
    return true;
  }

  @Test
  void readsAndWritesBeginWithTheirBatch() {
    assertThat(initiator.take(WRITE).start(batch, data.put(0, (byte) 7), caller)).isTrue();
    assertThat(disk.finish()).isZero();
    batch.submit();
    assertThat(disk.finish()).isOne();
    assertThat(caller.result()).isEqualTo(ScsiResult.GOOD);

    caller.results.clear();
    assertThat(initiator.take(READ).start(batch, null, caller)).isTrue();
    batch.submit();
    disk.finish();
    assertThat(Initiator.bytes(caller.result())).hasSize(1024).startsWith(7, 0);
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "28 00 00000004 00 0000 00",
        "28 00 00000004 00 0101 00",
        "28 00 00000800 00 0001 00",
        "2f 00 00000004 00 0001 00",
        "00 00000000 00"
      })
  void slowOrRefusedCommandsNeedAThread(String cdb) {
    ScsiCommand command = initiator.take(cdb);

    assertThat(command.start(batch, null, caller)).isFalse();
    assertThat(command.execute(null, caller)).isNotNull();
    assertThat(caller.results).isEmpty();
  }

  @Test
  void aRecordChangeWaitsForCommandsInFlight() throws Exception {
    assertThat(initiator.take(WRITE).start(batch, data, caller)).isTrue();
    batch.submit();

    FutureTask<LunRecord> change =
        waiting(() ->
            state.change(
                new LunRecord.Change(MODES, Optional.empty()),
                record -> record.with(new ModePageSettings(false, true), record.savedModes())));
    ScsiCommand later = initiator.take(WRITE);
    assertThat(later.start(batch, data, caller)).isFalse(); // The command would have to wait.
    disk.finish();

    assertThat(change.get().modes().writeProtected()).isTrue();
    assertThat(caller.result()).isEqualTo(ScsiResult.GOOD);
    assertThat(Initiator.outcome(requireNonNull(later.execute(data, caller)))).isEqualTo("6/2a01");
    assertThat(initiator.take(WRITE).dataOutLength()).isZero();
    assertThat(Initiator.outcome(initiator.run(WRITE))).isEqualTo("7/2702");
    assertThat(disk.takeCalls()).hasSize(1);
  }

  @Test
  void anAbandonedCommandChangesNothing() {
    caller.isWaiting = false;
    ScsiCommand command = initiator.take(WRITE);
    assertThat(command.start(batch, data, caller)).isTrue();
    batch.submit();
    disk.finish();
    assertThat(caller.results).containsExactly(Optional.empty());
    assertThat(disk.takeCalls()).isEmpty();

    caller.isWaiting = true;
    assertThat(command.execute(data, caller)).isEqualTo(ScsiResult.GOOD);
    assertThat(disk.takeCalls()).containsExactly("write 2048+1024");
  }

  @Test
  void aThreadFindsOutWhichBlockIsBad() {
    disk.fail(5, IoFailure.MEDIUM);
    ScsiCommand command = initiator.take(READ);
    assertThat(command.start(batch, null, caller)).isTrue();
    batch.submit();
    disk.finish();

    assertThat(caller.results).containsExactly(Optional.empty());
    assertThat(Initiator.details(requireNonNull(command.execute(null, caller))))
        .isEqualTo("3/1100 at 5");
  }

  @Test
  void otherDeviceErrorsAreReportedImmediately() {
    disk.fail(5, IoFailure.NO_SPACE);
    assertThat(initiator.take(WRITE).start(batch, data, caller)).isTrue();
    batch.submit();
    disk.finish();

    assertThat(Initiator.outcome(caller.result())).isEqualTo("7/2707");
  }

  /**
   * {@link AlignedBuffers} reports a lack of memory when too many commands need buffers
   * concurrently.
   */
  @Test
  void withoutMemoryACommandMustBeRetried() {
    disk.acceptsAsync = false;
    disk.failWithoutMemory(1);
    assertThat(initiator.outcome(READ)).isEqualTo("BUSY");
    assertThat(initiator.outcome(READ)).isEqualTo("GOOD");
  }

  @Test
  void aCommandAbortedBeforeItStartsNeverStarts() throws Exception {
    ScsiCommand command = initiator.take(WRITE);

    assertThat(command.abort()).isTrue();

    assertThat(command.start(batch, data, caller)).isFalse();
    assertThat(command.execute(data, caller)).isEqualTo(ScsiResult.UNANSWERED);
    assertThat(disk.takeCalls()).isEmpty();
  }

  /**
   * The command keeps moving from a thread back to its transport, which may or may not execute it
   * again.
   */
  @Tag("slow")
  @Test
  void anAbortFindsACommandThatIsBeingHandedOn() throws Exception {
    disk.acceptsAsync = false;
    caller.isWaiting = false;
    for (int i = 0; i < 500; i++) {
      ScsiCommand command = initiator.take(WRITE);
      var aborted = new AtomicBoolean();
      var runs = new AtomicInteger();
      var handing =
          new FutureTask<@Nullable ScsiResult>(() -> {
            ScsiResult result = null;
            while (result == null && !aborted.get()) {
              result = command.execute(data, caller);
              runs.incrementAndGet();
            }
            return result;
          });
      Thread.startVirtualThread(handing);
      while (runs.get() < 3) {
        Thread.onSpinWait();
      }
      aborted.set(true);
      assertThat(command.abort()).isTrue();
      assertThat(handing.get()).isIn(null, ScsiResult.UNANSWERED);
    }
  }

  @Test
  void anAbortWaitsForTheDeviceAndSuppressesTheResponse() throws Exception {
    long idle = AlignedBuffers.shared().idleBytes();
    ScsiCommand command = initiator.take(READ);
    assertThat(command.start(batch, null, caller)).isTrue();
    batch.submit();

    FutureTask<Boolean> abort = waiting(command::abort);
    assertThat(caller.results).isEmpty();
    disk.finish();

    assertThat(abort.get()).isTrue();
    assertThat(caller.result()).isEqualTo(ScsiResult.UNANSWERED);
    assertThat(AlignedBuffers.shared().idleBytes()).isGreaterThanOrEqualTo(idle);
    assertThat(command.abort()).isFalse();
  }

  @Test
  void aTaskSetBelongsToOneNexus() throws Exception {
    ScsiCommand waitsForData = initiator.take(WRITE);
    var others = new Caller();
    assertThat(initiator.take(READ).start(batch, null, caller)).isTrue();
    assertThat(other.take(READ).start(batch, null, others)).isTrue();
    batch.submit();

    Nexus.PendingAbort ending = initiator.nexus().abortTasks(0).orElseThrow();
    FutureTask<Boolean> abort = waiting(() -> awaitAbort(ending));
    // This command arrived after the abort.
    assertThat(Initiator.outcome(initiator.run(READ))).isEqualTo("GOOD");
    disk.finish();

    assertThat(abort.get()).isTrue();
    assertThat(caller.result()).isEqualTo(ScsiResult.UNANSWERED);
    assertThat(Initiator.bytes(others.result())).hasSize(1024);
    assertThat(waitsForData.execute(data, caller)).isEqualTo(ScsiResult.UNANSWERED);
    assertThat(initiator.nexus().abortTasks(1L << 48)).isEmpty();
  }

  @Test
  void aResetEndsTheCommandsOfAll() throws Exception {
    var others = new Caller();
    assertThat(initiator.take(WRITE).start(batch, data, caller)).isTrue();
    assertThat(other.take(READ).start(batch, null, others)).isTrue();
    batch.submit();

    Nexus.PendingAbort ending = initiator.nexus().reset(0).orElseThrow();
    FutureTask<Boolean> reset = waiting(() -> awaitAbort(ending));
    disk.finish();

    assertThat(reset.get()).isTrue();
    assertThat(caller.result()).isEqualTo(ScsiResult.UNANSWERED);
    assertThat(others.result()).isEqualTo(ScsiResult.of(ScsiStatus.TASK_ABORTED));
    assertThat(initiator.nexus().reset(1L << 48)).isEmpty();
  }

  @Test
  void aResetByAnotherHeadEndsUnstartedCommands() throws Exception {
    var there = new ScsiTarget(target.name(), 7);
    there.map(0, new LogicalUnit(disk, Initiator.properties(512), state, Env.system()));
    var resetting = new Initiator(there, 3);
    ScsiCommand first = initiator.take(WRITE);
    ScsiCommand second = initiator.take(WRITE);
    UUID unit = Initiator.properties(512).identity();
    ForwardedInitiatorSession guest =
        target.acceptForwardedSession(((InitiatorTargetNexus) resetting.nexus()).session(), false);

    Nexus.PendingAbort ending = resetting.nexus().reset(0).orElseThrow();
    ScsiCommand later = resetting.take(WRITE);
    ScsiCommand laterHere = guest.accept(unit, new byte[6], 0);
    ending.await();

    assertThat(first.execute(data, caller)).isEqualTo(ScsiResult.of(ScsiStatus.TASK_ABORTED));
    assertThat(second.execute(data, caller)).isEqualTo(ScsiResult.of(ScsiStatus.TASK_ABORTED));
    assertThat(disk.takeCalls()).isEmpty();
    assertThat(initiator.outcome("00 00000000 00")).isEqualTo("6/2903");
    assertThat(initiator.outcome("00 00000000 00")).isEqualTo("GOOD");
    assertThat(Initiator.outcome(requireNonNull(later.execute(data, caller)))).isEqualTo("6/2903");
    assertThat(laterHere.execute(null, caller)).isEqualTo(ScsiResult.GOOD);
  }

  @Test
  void anUndeliveredAttentionGoesToTheNextCommand() throws Exception {
    ((ScsiTaskDispatcher) initiator.take(READ))
        .task()
        .unitNexus()
        .attentions()
        .add(UnitAttentions.RESET);

    ScsiCommand write = initiator.take(WRITE);
    assertThat(write.dataOutLength()).isZero();
    assertThat(write.abort()).isTrue();
    assertThat(write.execute(null, caller)).isEqualTo(ScsiResult.UNANSWERED);

    assertThat(initiator.outcome("00 00000000 00")).isEqualTo("6/2903");
  }
}
