package io.mirrorctl.scsi;

import static io.mirrorctl.scsi.Initiator.details;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.base.Ticker;
import com.google.common.util.concurrent.Uninterruptibles;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.ha.RealHead;
import io.mirrorctl.scsi.protocol.AccessState;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.state.LunRecord;
import io.mirrorctl.scsi.state.LunRecordAccessor;
import io.mirrorctl.scsi.state.LunRecordAccessorTest;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.util.ArrayDeque;
import java.util.Arrays;
import java.util.Optional;
import java.util.Random;
import java.util.UUID;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Executor;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

class SanitizeCommandsTest {
  private static final int BLOCKS = 2048;
  private static final String BLOCK_ERASE = "48 02 0000000000 0000 00";
  private static final String READ = "28 00 00000000 00 0001 00";

  private final MemoryDisk disk = new MemoryDisk(BLOCKS * 512);
  private final LunRecordAccessor state = Initiator.newState();

  private Initiator initiator(Env env) {
    var target = new ScsiTarget("iqn.2026-01.test:disks");
    target.map(0, new LogicalUnit(disk, Initiator.properties(512), state, env));
    var initiator = new Initiator(target, 1);
    byte[] data = new byte[BLOCKS * 512];
    Arrays.fill(data, (byte) 'a');
    if (state.record().sanitizing().isEmpty()) {
      assertThat(details(initiator.run("2a 00 00000000 00 0800 00", data))).isEqualTo("GOOD");
      disk.takeCalls();
    }
    return initiator;
  }

  private static String overwrite(Initiator initiator, int how, int... pattern) {
    ByteBuffer list = ByteBuffer.allocate(4 + pattern.length);
    list.put((byte) how).put((byte) 0).putShort((short) pattern.length);
    for (int one : pattern) {
      list.put((byte) one);
    }
    return details(initiator.run("48 01 0000000000 %04x 00".formatted(list.limit()), list.array()));
  }

  private void assertEachBlockIs(int... pattern) {
    byte[] content = disk.content();
    for (int at = 0; at < content.length; at++) {
      if (content[at] != (byte) pattern[at % 512 % pattern.length]) {
        throw new AssertionError("byte %d is %x".formatted(at, content[at]));
      }
    }
  }

  @Test
  void everyBlockIsOverwrittenWithThePattern() {
    Initiator initiator = initiator(LunRecordAccessorTest.withoutWaiting());
    assertThat(overwrite(initiator, 1, 1, 2, 3)).isEqualTo("GOOD");
    assertEachBlockIs(1, 2, 3);
    assertThat(disk.takeCalls()).last().isEqualTo("flush");
    assertThat(overwrite(initiator, 0x82, 0x0f))
        .as("inverted in the second pass")
        .isEqualTo("GOOD");
    assertEachBlockIs(0xf0);
    assertThat(overwrite(initiator, 0x83, 0x0f)).isEqualTo("GOOD");
    assertEachBlockIs(0x0f);
    assertThat(details(initiator.run(READ))).isEqualTo("GOOD");
  }

  @Test
  void erasedBlocksHaveNoStorage() throws IOException {
    Initiator initiator = initiator(Env.system());
    assertThat(details(initiator.run(BLOCK_ERASE))).isEqualTo("GOOD");
    assertThat(disk.content()).containsOnly(0);
    assertThat(disk.extents(0, BLOCKS * 512)).hasSize(1).allMatch(extent -> extent.hole());
    assertThat(disk.takeCalls()).last().isEqualTo("flush");
  }

  @Test
  void wrongParametersAreRefused() {
    Initiator initiator = initiator(Env.system());
    assertThat(overwrite(initiator, 1)).as("no pattern").isEqualTo("5/2400 in byte 7");
    assertThat(overwrite(initiator, 0, 1)).as("no pass").isEqualTo("5/2600 in parameter 0");
    assertThat(overwrite(initiator, 1, new int[513])).as("too long").isEqualTo("5/2400 in byte 7");
    assertThat(details(initiator.run("48 01 0000000000 0006 00", new byte[] {1, 0, 0, 3, 1, 1})))
        .as("pattern cut short")
        .isEqualTo("5/2600 in parameter 2");
    for (String cdb :
        new String[] {
          "48 42 0000000000 0000 00",
          "48 02 0000010000 0000 00",
          "48 02 0000000000 0008 00",
          "48 04 0000000000 0000 00"
        }) {
      assertThat(details(initiator.run(cdb))).as(cdb).startsWith("5/2400 in byte ");
    }
    assertThat(disk.takeCalls()).isEmpty();
    assertThat(details(initiator.run("48 1f 0000000000 0000 00"))).isEqualTo("GOOD");
  }

  /** An executor that runs its tasks only when the test requests it. */
  private static final class ManualExecutor implements Executor {
    private final LinkedBlockingQueue<Runnable> work = new LinkedBlockingQueue<>();
    private final Ticker ticker;

    ManualExecutor() {
      this(Env.system().ticker());
    }

    ManualExecutor(Ticker ticker) {
      this.ticker = ticker;
    }

    @Override
    public void execute(Runnable task) {
      work.add(task);
    }

    Env env() {
      Env system = Env.system();
      return new Env(ticker, system.wallClock(), system.random(), this, system.timer());
    }
  }

  @Test
  void aWipeContinuesWhenItsCommandIsAbandoned() throws Exception {
    var executor = new ManualExecutor();
    Initiator initiator = initiator(executor.env());
    assertThat(details(initiator.run("48 82 0000000000 0000 00")))
        .as("returns immediately")
        .isEqualTo("GOOD");

    assertThat(details(initiator.run(READ))).isEqualTo("2/041b done 0");
    assertThat(details(initiator.run("00 00000000 00"))).isEqualTo("2/041b done 0");
    assertThat(details(initiator.run(BLOCK_ERASE))).isEqualTo("2/041b done 0");
    assertThat(details(initiator.run("12 00 00 0024 00"))).isEqualTo("GOOD");
    ByteBuffer sense = ByteBuffer.wrap(Initiator.bytes(initiator.run("03 00 0000 12 00")));
    assertThat(sense.getShort(12)).isEqualTo((short) 0x041b);
    assertThat(sense.get(15)).as("progress is reported").isEqualTo((byte) 0x80);
    initiator.nexus().reset(0).orElseThrow().await();
    initiator.nexus().close();
    assertThat(disk.takeCalls()).isEmpty();

    executor.work.take().run();
    assertThat(executor.work).as("no second task is queued").isEmpty();
    assertThat(disk.content()).containsOnly(0);
    assertThat(state.record().sanitizing()).isEmpty();
  }

  /**
   * Losing the initiators' earlier writes is harmless. Blocks that were wiped since the last flush
   * are wiped again.
   */
  @Test
  void lostWritesDoNotFailTheWipe() {
    Initiator initiator = initiator(Env.system());
    disk.failAfterwards(IoFailure.VOLATILE_LOSS);
    assertThat(details(initiator.run(BLOCK_ERASE))).isEqualTo("GOOD");
    assertThat(disk.takeCalls())
        .containsExactly("zero 0+1048576", "flush", "zero 0+1048576", "flush");
  }

  /** Aborting a waiting SANITIZE command ends the command, but not the wipe that it started. */
  @Test
  void aWaitingCommandCanBeAborted() throws Exception {
    var executor = new ManualExecutor();
    Initiator initiator = initiator(executor.env());
    ScsiCommand command = initiator.take(BLOCK_ERASE);
    var results = new LinkedBlockingQueue<ScsiResult>();
    Thread _ =
        Thread.ofPlatform()
            .start(() -> results.add(command.execute(null, Initiator.UNTIMED_CALLER)));
    Awaitility.await().until(() -> !executor.work.isEmpty());
    assertThat(command.abort()).isTrue();
    assertThat(results.take()).isEqualTo(ScsiResult.UNANSWERED);
    assertThat(details(initiator.run(READ))).isEqualTo("2/041b done 0");
    executor.work.take().run();
    assertThat(details(initiator.run(READ))).isEqualTo("GOOD");
  }

  @Test
  void aWipeResumesAfterARestart() throws Exception {
    Initiator before = initiator(new ManualExecutor().env());
    assertThat(details(before.run("48 82 0000000000 0000 00"))).isEqualTo("GOOD");
    LunRecord _ =
        state.change(
            new LunRecord.Change(LunRecord.Cause.SANITIZE, Optional.empty()),
            record -> record.with(record.sanitizing().map(wipe -> wipe.withProgress(2000))));
    var executor = new ManualExecutor();
    Initiator _ = initiator(executor.env());
    executor.work.take().run();
    assertThat(disk.takeCalls()).containsExactly("zero 1024000+24576", "flush");
    assertThat(state.record().sanitizing()).isEmpty();
  }

  @Test
  void aFailedWipeBlocksAccessUntilAWipeSucceeds() {
    Initiator initiator = initiator(Env.system());
    disk.fail(100, IoFailure.MEDIUM);
    assertThat(details(initiator.run(BLOCK_ERASE))).isEqualTo("3/3103");
    assertThat(details(initiator.run(READ))).isEqualTo("3/3103");
    assertThat(details(initiator.run("48 1f 0000000000 0000 00")))
        .isEqualTo("5/2400 in byte 1 bit 4");
    assertThat(details(initiator.run("48 22 0000000000 0000 00"))).isEqualTo("3/3103");
    assertThat(details(initiator.run("48 1f 0000000000 0000 00")))
        .as("as the last one allowed it")
        .isEqualTo("GOOD");
    assertThat(details(initiator.run(READ))).isEqualTo("GOOD");
  }

  /** The node may have stopped the array and may soon start it again. */
  @Test
  void anUnavailableDeviceIsWipedWhenItReturns() throws Exception {
    var executor = new ManualExecutor();
    Initiator initiator = initiator(executor.env());
    assertThat(details(initiator.run("48 82 0000000000 0000 00"))).isEqualTo("GOOD");
    disk.fail(0, IoFailure.GONE);
    executor.work.take().run();
    assertThat(executor.work).isEmpty();
    disk.heal();
    assertThat(details(initiator.run(READ))).isEqualTo("2/041b done 0");
    executor.work.take().run();
    assertThat(disk.content()).containsOnly(0);
    assertThat(details(initiator.run(READ))).isEqualTo("GOOD");
  }

  /**
   * The wiping head dies, the other head continues, and then the power fails. Both failures occur
   * just after the progress has been recorded.
   */
  @Tag("slow")
  @Test
  void recordedProgressIsDurableAfterAHeadDeathAndAPowerCut() throws Exception {
    int blocks = 32_768;
    var random = new Random(1);
    var time = new AtomicLong();
    var ticker =
        new Ticker() {
          @Override
          public long read() {
            return time.get();
          }
        };
    var first = new SimDisk("data", blocks * 512L);
    first.setHook(operation -> {
      if (operation.kind() == SimOperation.Kind.WRITE) {
        // Advancing the time makes the wipe take many steps.
        time.addAndGet(TimeUnit.SECONDS.toNanos(1));
      }
    });
    var atFirst = new ManualExecutor(ticker);
    Initiator initiator = head(1, first, state, atFirst.env());
    assertThat(details(initiator.run("48 81 0000000000 0005 00", new byte[] {1, 0, 0, 1, 0x5a})))
        .isEqualTo("GOOD");
    var ends = new ArrayDeque<Runnable>();
    state.addListener((_, now) -> {
      boolean isCount = now.change().cause() == LunRecord.Cause.SANITIZE;
      if (isCount && now.sanitizing().filter(one -> one.wipedBlocks() > 0).isPresent()) {
        Optional.ofNullable(ends.poll()).ifPresent(Runnable::run);
      }
    });
    ends.add(() -> {}); // Continue after the first step.
    ends.add(() -> first.crashProcess(random));
    atFirst.work.take().run();

    SimDisk second = first.reopen();
    var atSecond = new ManualExecutor(ticker);
    Initiator _ = head(2, second, state, atSecond.env());
    var heads = new TwoHeads(AccessState.NON_OPTIMIZED);
    LunRecord taken =
        state.change(
            new LunRecord.Change(LunRecord.Cause.ROLES, Optional.empty()),
            record -> heads.withMaster(record, 2).orElseThrow());
    long before = taken.sanitizing().orElseThrow().wipedBlocks();
    ends.add(() -> {});
    ends.add(() -> second.powerCut(random));
    atSecond.work.take().run();
    assertThat(state.record().sanitizing().orElseThrow().wipedBlocks())
        .as("the other head has made progress but has not finished")
        .isBetween(before + 1, blocks - 1L);

    SimDisk third = second.reopen();
    var afterwards = new ManualExecutor(ticker);
    Initiator _ = head(2, third, state, afterwards.env());
    afterwards.work.take().run();
    assertThat(state.record().sanitizing()).isEmpty();
    assertThat(third.peek(0, blocks * 512)).containsOnly(0x5a);
  }

  /**
   * Real heads share the array as one disk. Here each head has its own disk, which shows which head
   * writes.
   */
  @Test
  void onlyTheMasterPerformsTheWipe() throws Exception {
    var otherDisk = new MemoryDisk(BLOCKS * 512);
    Initiator atFirst = head(1, disk, state);
    Initiator atSecond = head(2, otherDisk, state);
    assertThat(details(atSecond.run(BLOCK_ERASE))).isEqualTo("GOOD");
    assertThat(disk.takeCalls()).containsExactly("zero 0+1048576", "flush");
    assertThat(otherDisk.takeCalls()).isEmpty();

    assertThat(
            details(
                atFirst.run("a4 0a 00000000 00000008 00 00", new byte[] {0, 0, 0, 0, 0, 0, 0, 2})))
        .isEqualTo("GOOD");
    assertThat(details(atFirst.run(BLOCK_ERASE))).isEqualTo("GOOD");
    assertThat(disk.takeCalls()).isEmpty();
    assertThat(otherDisk.takeCalls()).containsExactly("zero 0+1048576", "flush");
  }

  private static Initiator head(int number, BlockDevice itsDisk, LunRecordAccessor itsState) {
    return head(number, itsDisk, itsState, Env.system());
  }

  private static Initiator head(
      int number, BlockDevice itsDisk, LunRecordAccessor itsState, Env env) {
    var heads = new TwoHeads(AccessState.NON_OPTIMIZED, number);
    var target = new ScsiTarget("iqn.2026-01.test:disks");
    target.map(0, new LogicalUnit(itsDisk, Initiator.properties(512), itsState, heads, env));
    return new Initiator(target, number, number);
  }

  /** The record says that the wipe has finished, but the other head has not been notified. */
  @Tag("slow")
  @Test
  @Timeout(TestTimeout.SECONDS)
  void theOtherHeadAcceptsWritesOnceCompletionIsReported(@TempDir Path directory) throws Exception {
    var sent = new CountDownLatch(1);
    try (var server = EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory));
        var master = new RealHead(server, 1);
        var other = new RealHead(server, 2)) {
      LunRecordAccessor atMaster = master.open(new UUID(3, 0));
      Initiator byMaster = head(1, disk, atMaster);
      Initiator byOther = head(2, disk, other.open(new UUID(3, 0)));
      atMaster.addListener((before, now) -> {
        if (before.sanitizing().isPresent() && now.sanitizing().isEmpty()) {
          Uninterruptibles.awaitUninterruptibly(sent);
        }
      });
      assertThat(details(byMaster.run(BLOCK_ERASE))).isEqualTo("GOOD");

      ScsiCommand write = byOther.take("2a 00 00000000 00 0001 00");
      sent.countDown();

      ByteBuffer data = AlignedBuffers.shared().acquire(512);
      assertThat(details(write.execute(data, Initiator.UNTIMED_CALLER))).isEqualTo("GOOD");
      AlignedBuffers.shared().release(data);
    } finally {
      sent.countDown();
    }
  }

  /**
   * Writes that the previous master had started when it lost the unit must no longer take effect.
   */
  @Test
  void aFormerMasterWipesNothing() throws Exception {
    var executor = new ManualExecutor();
    var heads = new TwoHeads(AccessState.NON_OPTIMIZED);
    var target = new ScsiTarget("iqn.2026-01.test:disks");
    target.map(0, new LogicalUnit(disk, Initiator.properties(512), state, heads, executor.env()));
    assertThat(details(new Initiator(target, 1).run("48 82 0000000000 0000 00"))).isEqualTo("GOOD");
    LunRecord _ =
        state.change(
            new LunRecord.Change(LunRecord.Cause.ROLES, Optional.empty()),
            record -> heads.withMaster(record, 2).orElseThrow());
    executor.work.take().run();
    assertThat(disk.takeCalls()).doesNotContain("zero 0+1048576");
    assertThat(executor.work).isEmpty();
    assertThat(state.record().sanitizing()).isPresent();
  }
}
