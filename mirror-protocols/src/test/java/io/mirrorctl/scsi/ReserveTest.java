package io.mirrorctl.scsi;

import static io.mirrorctl.scsi.Initiator.bytes;
import static io.mirrorctl.scsi.Initiator.outcome;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import com.google.common.util.concurrent.Uninterruptibles;
import io.mirrorctl.core.block.ForwardingDevice;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.scsi.protocol.AccessState;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.protocol.ScsiStatus;
import io.mirrorctl.scsi.state.LunRecordAccessor;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.HexFormat;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicBoolean;
import org.jspecify.annotations.Nullable;
import org.junit.jupiter.api.Test;

/** Tests PERSISTENT RESERVE, RESERVE(6) and RELEASE(6) as initiators use them. */
class ReserveTest {
  private static final String READY = "00 00000000 00";
  private static final String READ = "28 00 00000000 00 0001 00";
  private static final String WRITE = "2a 00 00000000 00 0001 00";
  private static final String RESERVE = "16 00000000 00";
  private static final String RELEASE = "17 00000000 00";

  private final ScsiTarget target = Initiator.targetOf(new MemoryDisk(1 << 20), 512);
  private final Initiator alice = new Initiator(target, 1);
  private final Initiator bob = new Initiator(target, 2);

  private static String out(Initiator initiator, int action, int type, long key, long actionKey) {
    return out(initiator, action, type, key, actionKey, 1);
  }

  private static String out(
      Initiator initiator, int action, int type, long key, long actionKey, int flags) {
    return outcome(
        initiator.run(
            "5f %02x %02x 0000 00000018 00".formatted(action, type),
            HexFormat.of()
                .parseHex("%016x%016x00000000%02x000000".formatted(key, actionKey, flags))));
  }

  private String in(int action) {
    return HexFormat.of()
        .formatHex(bytes(alice.run("5e %02x 0000000000 ffff 00".formatted(action))));
  }

  private static String write(Initiator initiator) {
    return outcome(initiator.run(WRITE, new byte[512]));
  }

  private static String read(Initiator initiator) {
    ScsiResult result = initiator.run(READ);
    bytes(result);
    return outcome(result);
  }

  @Test
  void registrantsAndTheHolderAreReported() {
    assertThat(in(0)).isEqualTo("0000000000000000");
    assertThat(out(alice, 0, 0, 0, 0xa)).isEqualTo("GOOD");
    assertThat(out(bob, 6, 0, 7, 0xb)).isEqualTo("GOOD");
    assertThat(in(0)).isEqualTo("0000000200000010" + "000000000000000a" + "000000000000000b");
    assertThat(in(1)).isEqualTo("0000000200000000");
    assertThat(out(bob, 1, 5, 0xb, 0)).isEqualTo("GOOD");
    assertThat(in(1)).isEqualTo("0000000200000010" + "000000000000000b" + "0000000000050000");
    assertThat(in(2)).isEqualTo("00080581ea010000");
    String name = HexFormat.of().formatHex("iqn.2026-01.test:host".getBytes(UTF_8));
    String isid = HexFormat.of().formatHex(",i,0x00000000000".getBytes(UTF_8));
    assertThat(in(3))
        .isEqualTo(
            "0000000200000088"
                + ("000000000000000a" + "00000000" + "00000000" + "00000001" + "0000002c")
                + ("45000028" + name + "31" + isid + "31" + "00")
                + ("000000000000000b" + "00000000" + "01050000" + "00000001" + "0000002c")
                + ("45000028" + name + "32" + isid + "32" + "00"));
    assertThat(bytes(alice.run("5e 00 0000000000 0008 00"))).hasSize(8);
    assertThat(outcome(alice.run("5e 04 0000000000 0008 00"))).isEqualTo("5/2400");
  }

  @Test
  void aReservationKeepsOthersOutUntilItIsPreempted() {
    out(alice, 0, 0, 0, 0xa);
    out(bob, 0, 0, 0, 0xb);
    assertThat(out(alice, 1, 3, 0xa, 0)).isEqualTo("GOOD");
    assertThat(read(bob)).isEqualTo("RESERVATION_CONFLICT");
    assertThat(outcome(bob.run(READY))).isEqualTo("GOOD");
    assertThat(out(bob, 4, 1, 0xb, 0xa)).isEqualTo("GOOD");

    assertThat(write(alice)).as("a conflict goes first").isEqualTo("RESERVATION_CONFLICT");
    assertThat(read(alice)).isEqualTo("6/2a05");
    assertThat(read(alice)).isEqualTo("GOOD");
    assertThat(write(bob)).isEqualTo("GOOD");
    assertThat(in(0)).isEqualTo("0000000300000008" + "000000000000000b");
  }

  @Test
  void aPreemptionCompletesOnlyWhenNoPreemptedWriteCanTakeEffect() throws Exception {
    var writing = new CountDownLatch(1);
    var resume = new CountDownLatch(1);
    var slow =
        new ForwardingDevice(new MemoryDisk(1 << 20)) {
          @Override
          public void write(long offset, ByteBuffer from, Set<WriteOption> options)
              throws IOException {
            writing.countDown();
            Uninterruptibles.awaitUninterruptibly(resume);
            super.write(offset, from, options);
          }
        };
    LunRecordAccessor state = Initiator.newState();
    target.map(0, new LogicalUnit(slow, Initiator.properties(512), state, Env.system()));
    alice.drainAttentions(target);
    bob.drainAttentions(target);
    out(alice, 0, 0, 0, 0xa);
    out(bob, 0, 0, 0, 0xb);
    FutureTask<String> write = begin(() -> write(alice));
    writing.await();
    FutureTask<String> preemption = begin(() -> out(bob, 4, 1, 0xb, 0xa));
    await().until(() -> isClosed(state));
    assertThat(preemption.isDone()).isFalse();

    resume.countDown();
    assertThat(preemption.get()).isEqualTo("GOOD");
    assertThat(write.get()).isEqualTo("GOOD");
    assertThat(outcome(alice.run(READY))).isEqualTo("6/2a05");
  }

  private static FutureTask<String> begin(Callable<String> work) {
    var task = new FutureTask<>(work);
    Thread.ofPlatform().daemon().start(task);
    return task;
  }

  @Test
  void aClosedSessionReleasesEveryUnitEvenIfOneFails() {
    var failing = new AtomicBoolean();
    var heads =
        new TwoHeads(AccessState.NON_OPTIMIZED) {
          @Override
          public @Nullable LunMasterCommandForwarder masterForwarder() {
            if (failing.get()) {
              throw new OutOfMemoryError("planted");
            }
            return null;
          }
        };
    for (int lun : new int[] {1, 2}) {
      LunRecordAccessor state = Initiator.newState(lun);
      var disk = new MemoryDisk(1 << 20);
      target.map(lun, new LogicalUnit(disk, Initiator.properties(512), state, heads, Env.system()));
    }
    alice.drainAttentions(target);
    bob.drainAttentions(target);
    for (int lun : new int[] {1, 2}) {
      assertThat(outcome(alice.run(lun, RESERVE, new byte[0]))).isEqualTo("GOOD");
    }

    failing.set(true);
    assertThat(alice.nexus().onNexusLoss()).isCompletedExceptionally();
    failing.set(false);
    for (int lun : new int[] {1, 2}) {
      assertThat(outcome(bob.run(lun, RESERVE, new byte[0]))).isEqualTo("GOOD");
    }
  }

  private static boolean isClosed(LunRecordAccessor state) {
    if (state.tryEnter() == null) {
      return true;
    }
    state.leave();
    return false;
  }

  @Test
  void preemptAndAbortEndsTheCommandsOfThePreemptedInitiator() {
    out(alice, 0, 0, 0, 0xa);
    out(bob, 0, 0, 0, 0xb);
    ScsiCommand waiting = alice.take(READ);
    ScsiCommand own = bob.take(READY);
    assertThat(out(bob, 5, 1, 0xb, 0xa)).isEqualTo("GOOD");
    assertThat(waiting.execute(null, Initiator.UNTIMED_CALLER).status())
        .isEqualTo(ScsiStatus.TASK_ABORTED);
    assertThat(own.execute(null, Initiator.UNTIMED_CALLER)).isEqualTo(ScsiResult.GOOD);
    assertThat(outcome(alice.run(READY))).isEqualTo("6/2a05");
  }

  @Test
  void anAbandonedRequestChangesNothing() {
    var gone =
        new ScsiCommand.Caller() {
          @Override
          public boolean mayBegin() {
            return false;
          }

          @Override
          public long remainingValidityNanos() {
            return 0;
          }

          @Override
          public long maxWaitNanos() {
            return Long.MAX_VALUE;
          }

          @Override
          public void onEnded(@Nullable ScsiResult result) {
            throw new AssertionError("executed commands end by returning");
          }
        };
    out(alice, 0, 0, 0, 0xa);
    ScsiCommand clear = alice.take("5f 03 00 0000 00000018 00");
    ByteBuffer list = ByteBuffer.allocate(24).put(7, (byte) 0xa);
    assertThat(clear.execute(list, gone)).as("to be asked again").isNull();
    assertThat(in(0)).isEqualTo("0000000100000008" + "000000000000000a");
    assertThat(clear.execute(list, Initiator.UNTIMED_CALLER)).isEqualTo(ScsiResult.GOOD);
    assertThat(in(0)).isEqualTo("0000000200000000");
  }

  @Test
  void anUnregisteringInitiatorGetsNoUnitAttention() {
    out(alice, 0, 0, 0, 0xa);
    out(bob, 0, 0, 0, 0xb);
    out(alice, 1, 6, 0xa, 0);
    assertThat(out(alice, 0, 0, 0xa, 0)).isEqualTo("GOOD");
    assertThat(outcome(alice.run(READY))).isEqualTo("GOOD");
    assertThat(outcome(bob.run(READY))).isEqualTo("6/2a04");
    assertThat(in(1)).isEqualTo("0000000300000000");
  }

  @Test
  void anInvalidParameterListRegistersNothing() {
    assertThat(out(alice, 0, 0, 0, 0xa, 0x08)).as("for others").isEqualTo("5/2600");
    assertThat(outcome(alice.run("5f 00 00 0000 00000017 00", new byte[23]))).isEqualTo("5/1a00");
    assertThat(outcome(alice.run("5f 00 00 0000 00000018 00", new byte[20]))).isEqualTo("5/1a00");
    assertThat(out(alice, 7, 0, 0, 0xa)).as("REGISTER AND MOVE").isEqualTo("5/2400");
    assertThat(in(0)).isEqualTo("0000000000000000");
  }

  @Test
  void reserve6AllowsOtherInitiatorsOnlyIdentityCommands() {
    assertThat(outcome(alice.run(RESERVE))).isEqualTo("GOOD");
    assertThat(outcome(alice.run(RESERVE))).isEqualTo("GOOD");
    assertThat(outcome(bob.run(RESERVE))).isEqualTo("RESERVATION_CONFLICT");
    assertThat(outcome(bob.run("1a 08 3f 00 ff 00"))).isEqualTo("RESERVATION_CONFLICT");
    assertThat(outcome(bob.run(READY))).isEqualTo("RESERVATION_CONFLICT");
    assertThat(outcome(bob.run("12 00 00 00ff 00"))).isEqualTo("GOOD");
    assertThat(out(bob, 0, 0, 0, 0xb)).isEqualTo("RESERVATION_CONFLICT");
    assertThat(outcome(bob.run(RELEASE))).as("has no effect").isEqualTo("GOOD");
    assertThat(read(alice)).isEqualTo("GOOD");
    assertThat(read(bob)).isEqualTo("RESERVATION_CONFLICT");
    assertThat(outcome(alice.run(RELEASE))).isEqualTo("GOOD");
    assertThat(outcome(bob.run(RESERVE))).isEqualTo("GOOD");
    bob.nexus().close();
    assertThat(out(alice, 0, 0, 0, 0xa)).as("the session was over").isEqualTo("GOOD");
    assertThat(outcome(alice.run(RESERVE))).isEqualTo("RESERVATION_CONFLICT");
  }

  @Test
  void theLateEndOfASessionDoesNotFreeWhatTheNextOneHolds() {
    Initiator again = new Initiator(target, 1);
    alice.run(RESERVE);
    assertThat(outcome(again.run(RESERVE))).isEqualTo("GOOD");
    alice.nexus().close();
    assertThat(outcome(bob.run(RESERVE))).isEqualTo("RESERVATION_CONFLICT");
    again.nexus().close();
    assertThat(outcome(bob.run(RESERVE))).isEqualTo("GOOD");
  }

  @Test
  void aResetReleasesReserve6AndIsReportedToAll() throws Exception {
    alice.run(RESERVE);
    alice.nexus().reset(0).orElseThrow().await();
    assertThat(outcome(alice.run(READY))).isEqualTo("6/2903");
    assertThat(outcome(bob.run(READY))).isEqualTo("6/2903");
    assertThat(outcome(bob.run(RESERVE))).isEqualTo("GOOD");
  }
}
