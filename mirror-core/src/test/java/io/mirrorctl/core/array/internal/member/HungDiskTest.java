package io.mirrorctl.core.array.internal.member;

import static io.mirrorctl.core.array.ArrayRig.assertEqualData;
import static io.mirrorctl.core.array.ArrayRig.awaitInSync;
import static io.mirrorctl.core.array.ArrayRig.bytes;
import static io.mirrorctl.core.array.ArrayRig.createArray;
import static io.mirrorctl.core.array.ArrayRig.disks;
import static io.mirrorctl.core.array.ArrayRig.newDisks;
import static io.mirrorctl.core.array.ArrayRig.read;
import static io.mirrorctl.core.array.ArrayRig.state;
import static io.mirrorctl.core.array.ArrayRig.write;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.common.base.Ticker;
import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayInternals;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.StuckDisk;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLong;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/** Tests members that neither respond nor return errors. */
@Timeout(value = TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class HungDiskTest {
  private static final ArrayOptions LONG_TIMEOUT =
      ArrayOptions.DEFAULT.withDiskTimeout(Duration.ofHours(1));

  /**
   * Options with a timeout that is long enough for a responsive disk, even when the processors are
   * busy.
   */
  private static final ArrayOptions SHORT_TIMEOUT =
      ArrayOptions.DEFAULT.withDiskTimeout(Duration.ofSeconds(1));

  private final ExecutorService clients = Executors.newCachedThreadPool();

  @AfterEach
  void shutDownClients() {
    clients.shutdownNow();
  }

  private Future<?> writeAsync(LocalMirror mirror, long offset, int fill) {
    return clients.submit(() -> {
      write(mirror, offset, fill, 4096);
      return null;
    });
  }

  private static void awaitStuck(StuckDisk disk) {
    Awaitility.await().until(() -> disk.stuck() > 0);
  }

  @Test
  void failTakesEffectImmediatelyEvenForWritesInFlight() throws Exception {
    List<SimDisk> disks = newDisks(2);
    try (LocalMirror mirror = ArrayRig.assemble(LONG_TIMEOUT, disks);
        StuckDisk stuck = StuckDisk.all(disks.get(1))) {
      Future<?> write = writeAsync(mirror, 0, 1);
      awaitStuck(stuck);
      mirror.array().members().fail("disk1");
      write.get();
      write(mirror, 4096, 2, 4096);
      assertThat(state(mirror, disks.get(1)))
          .isEqualTo(new MemberState.Faulty("failed by the operator"));
      assertThat(stuck.stuck()).as("nothing more is sent to it").isEqualTo(1);
    }
  }

  /** Otherwise the array would wait forever for the hung disk. */
  @Test
  void aResponsiveDiskIsNotFailedWhileTheOtherDiskHangs() throws Exception {
    List<SimDisk> disks = newDisks(2);
    try (LocalMirror mirror = ArrayRig.assemble(LONG_TIMEOUT, disks);
        StuckDisk stuck = StuckDisk.all(disks.get(1))) {
      Future<?> write = writeAsync(mirror, 0, 1);
      awaitStuck(stuck);
      Awaitility.await()
          .until(() ->
              ArrayInternals.of(mirror.array())
                  .members()
                  .current()
                  .inSync()
                  .getLast()
                  .member()
                  .device()
                  .isStalled());
      assertThatThrownBy(() -> mirror.array().members().fail("disk0"))
          .isInstanceOf(ArrayException.class)
          .hasMessageContaining("disk1 does not respond")
          .hasMessageEndingWith("fail %s disk1", mirror.array().name());
      mirror.array().members().fail("disk1");
      write.get();
    }
  }

  /** No request has been sent to the hung disk yet. */
  @ParameterizedTest
  @EnumSource(names = {"NONE", "INTERNAL"})
  void aResponsiveDiskIsNotFailedWhileTheOtherDiskHangsUndetected(BitmapKind kind)
      throws Exception {
    List<SimDisk> disks = disks(2);
    createArray(kind, disks);
    try (LocalMirror mirror = ArrayRig.assemble(SHORT_TIMEOUT, disks);
        StuckDisk _ = StuckDisk.all(disks.get(1))) {
      assertThatThrownBy(() -> mirror.array().members().fail("disk0"))
          .isInstanceOf(ArrayException.class)
          .hasMessageContaining("disk1 does not respond");
      write(mirror, 0, 1, 4096);
      assertThat(state(mirror, disks.get(0))).isEqualTo(new MemberState.InSync());
    }
  }

  /**
   * The disk responds until the superblocks are about to record it as the only member. That write
   * arrives late and describes a state that the array never had.
   */
  @Test
  void aDiskThatHangsWhileBecomingTheOnlyMemberDoesNotBecomeTheLast() throws Exception {
    List<SimDisk> disks = disks(2);
    createArray(BitmapKind.NONE, disks);
    SimDisk hungDisk = disks.get(1);
    long superblock = Superblock.SUPER_OFFSET * SectorRange.SECTOR_BYTES;
    try (LocalMirror mirror = ArrayRig.assemble(LONG_TIMEOUT, disks);
        StuckDisk stuck =
            new StuckDisk(
                hungDisk, o -> o.kind() == SimOperation.Kind.WRITE && o.offset() == superblock)) {
      AbandonableDevice device =
          ArrayInternals.of(mirror.array())
              .members()
              .current()
              .inSync()
              .getLast()
              .member()
              .device();
      Future<?> fail =
          clients.submit(() -> {
            mirror.array().members().fail("disk0");
            return null;
          });
      awaitStuck(stuck);
      ArrayInternals.of(mirror.array()).unresponsivePolicy().onTimeout(device, "no answer");
      assertThatThrownBy(fail::get).hasMessageContaining("disk0 is the last in-sync member");
      write(mirror, 0, 1, 4096);
      assertThat(state(mirror, disks.get(0))).isEqualTo(new MemberState.InSync());
      assertThat(state(mirror, hungDisk)).isInstanceOf(MemberState.Faulty.class);
      stuck.release();
      Awaitility.await()
          .ignoreExceptionsInstanceOf(ArrayException.class)
          .until(() -> {
            mirror.array().members().reAdd("disk1");
            return true;
          });
      awaitInSync(mirror);
      assertEqualData(disks.get(0), hungDisk);
    }
  }

  /** Otherwise the earlier request would be applied after all newer writes to the same location. */
  @Tag("slow")
  @Test
  void aDiskIsNotReAddedBeforeItsOutstandingRequestsComplete() throws Exception {
    List<SimDisk> disks = newDisks(2);
    SimDisk hungDisk = disks.get(1);
    try (LocalMirror mirror = ArrayRig.assemble(LONG_TIMEOUT, disks)) {
      write(mirror, 0, 9, 4096); // This sets the chunk's bit.
      long data = ArrayRig.dataStart(hungDisk);
      StuckDisk stuck =
          new StuckDisk(hungDisk, o -> o.kind() == SimOperation.Kind.WRITE && o.offset() >= data);
      Future<?> write = writeAsync(mirror, 0, 1);
      awaitStuck(stuck);
      mirror.array().members().fail("disk1");
      write.get();
      write(mirror, 0, 2, 4096);
      assertThatThrownBy(() -> mirror.array().members().reAdd("disk1"))
          .isInstanceOf(ArrayException.class)
          .hasMessageContaining("1 earlier writes have not returned");
      assertThatThrownBy(() -> mirror.array().members().dryRun().reAdd("disk1"))
          .hasMessageContaining("have not returned");
      mirror.array().members().remove("disk1");
      SimDisk returned = Awaitility.await().ignoreExceptions().until(hungDisk::reopen, _ -> true);
      assertThatThrownBy(() -> mirror.array().members().reAdd(returned))
          .hasMessageContaining("have not returned");
      assertThatThrownBy(() -> mirror.array().members().add(returned, true))
          .hasMessageContaining("have not returned");
      stuck.release();
      Awaitility.await()
          .ignoreExceptionsInstanceOf(ArrayException.class)
          .until(() -> {
            mirror.array().members().reAdd(returned);
            return true;
          });
      awaitInSync(mirror);
      assertThat(read(mirror, 0, 4096)).isEqualTo(bytes(2, 4096));
      assertEqualData(disks.get(0), returned);
    }
  }

  @Test
  void theArrayContinuesWithoutAnUnresponsiveDisk() throws Exception {
    List<SimDisk> disks = newDisks(2);
    try (LocalMirror mirror = ArrayRig.assemble(SHORT_TIMEOUT, disks);
        StuckDisk stuck = StuckDisk.all(disks.get(0))) {
      write(mirror, 0, 1, 4096);
      assertThat(stuck.stuck()).isPositive();
      assertThat(state(mirror, disks.get(0)))
          .isEqualTo(new MemberState.Faulty("no answer for 1 s"));
      assertThat(read(mirror, 0, 4096)).isEqualTo(bytes(1, 4096));
      mirror.flush();
    }
  }

  /** Clients wait for the member change. */
  @Test
  void aDiskThatHangsWhileItIsAddedIsAbandoned() throws Exception {
    SimDisk hungDisk = new SimDisk("late", 1 << 20);
    var probes = new AtomicInteger();
    try (LocalMirror mirror = ArrayRig.assemble(SHORT_TIMEOUT, newDisks(2));
        StuckDisk stuck = StuckDisk.all(hungDisk)) {
      BlockDevice incoming = ArrayInternals.of(mirror.array()).watchdog().wrap(hungDisk);
      MemberSetManager.Step step =
          set -> {
            if (probes.incrementAndGet() > 1) { // I/O is not held during the first probe.
              incoming.read(0, ByteBuffer.allocate(4096));
            }
            return set;
          };
      assertThatThrownBy(() -> ArrayInternals.of(mirror.array()).members().change(step))
          .hasMessageContaining("no answer");
      assertThat(stuck.stuck()).isEqualTo(1);
      write(mirror, 0, 1, 4096);
    }
  }

  @Test
  void requestsWaitForTheLastMemberButStoppingTheArrayDoesNot() throws Exception {
    List<SimDisk> disks = newDisks(2);
    LocalMirror mirror = ArrayRig.assemble(SHORT_TIMEOUT, disks);
    mirror.array().members().fail("disk1");
    StuckDisk stuck = StuckDisk.all(disks.get(0));
    Future<?> write = writeAsync(mirror, 0, 1);
    awaitStuck(stuck);
    assertThatThrownBy(() -> mirror.array().members().fail("disk0"))
        .hasMessageContaining("last in-sync member");
    stuck.release();
    write.get();
    assertThat(state(mirror, disks.get(0))).isInstanceOf(MemberState.InSync.class);
    try (StuckDisk again = StuckDisk.all(disks.get(0))) {
      assertThatThrownBy(mirror::close).isInstanceOf(IOException.class);
      assertThat(again.stuck()).isPositive();
    }
  }

  private Future<byte[]> readAsync(LocalMirror mirror, long offset) {
    return clients.submit(() -> read(mirror, offset, 512));
  }

  @Test
  void readsMoveToAnotherDiskAndNewReadsGoThereDirectlyUntilTheHungDiskResponds() throws Exception {
    List<SimDisk> disks = newDisks(2);
    try (LocalMirror mirror = ArrayRig.assemble(LONG_TIMEOUT, disks)) {
      SimDisk hungDisk = ArrayRig.readerOf(mirror, disks, 0);
      StuckDisk stuck = new StuckDisk(hungDisk, o -> o.kind() == SimOperation.Kind.READ);
      for (long at = 0; at < mirror.sizeBytes(); at += 1 << 20) {
        assertThat(read(mirror, at, 512)).isEqualTo(bytes(0, 512));
      }
      assertThat(stuck.stuck()).isEqualTo(1);
      assertThat(state(mirror, hungDisk)).isInstanceOf(MemberState.InSync.class);
      stuck.release();
      Awaitility.await()
          .until(() -> {
            hungDisk.clearLog();
            for (long at = 0; at < mirror.sizeBytes(); at += 1 << 20) {
              read(mirror, at, 512);
            }
            return hungDisk.count(SimOperation.Kind.READ) > 0;
          });
    }
  }

  /**
   * One disk already has the written data, but the disk that normally serves reads of that range
   * does not.
   */
  @Test
  void aReadIsNotRedirectedWhereAWriteIsInFlight() throws Exception {
    List<SimDisk> disks = newDisks(2);
    long data = ArrayRig.dataStart(disks.get(0));
    try (LocalMirror mirror = ArrayRig.assemble(LONG_TIMEOUT, disks);
        StuckDisk stuck = new StuckDisk(disks.get(0), o -> o.offset() >= data)) {
      Future<?> write = writeAsync(mirror, 0, 1);
      awaitStuck(stuck);
      Awaitility.await().until(() -> disks.get(1).peek(data, 1)[0] == 1);
      Future<byte[]> overlappingRead = readAsync(mirror, 0);
      Awaitility.await().until(() -> stuck.stuck() == 2);
      for (long at = 1 << 20; at < mirror.sizeBytes(); at += 1 << 20) {
        assertThat(read(mirror, at, 512)).isEqualTo(bytes(0, 512));
      }
      assertThat(overlappingRead.isDone()).isFalse();
      mirror.array().members().fail("disk0");
      assertThat(overlappingRead.get()).isEqualTo(bytes(1, 512));
      write.get();
    }
  }

  /** The clock jumps forward by an hour each time it is read. */
  @Test
  void aMachineThatSleptDoesNotFailItsDisks() throws Exception {
    List<SimDisk> disks = newDisks(2);
    Env system = Env.system();
    var hours = new AtomicLong();
    Env env =
        new Env(
            new Ticker() {
              @Override
              public long read() {
                return Duration.ofHours(hours.incrementAndGet()).toNanos();
              }
            },
            system.wallClock(),
            system.random(),
            system.io(),
            system.timer());
    ArrayOptions options = ArrayOptions.DEFAULT.withDiskTimeout(Duration.ofSeconds(30));
    try (LocalMirror mirror = LocalMirror.assemble("test", disks, options, env)) {
      StuckDisk stuck = StuckDisk.all(disks.get(1));
      Future<?> write = writeAsync(mirror, 0, 1);
      awaitStuck(stuck);
      long before = hours.get();
      Awaitility.await().until(() -> hours.get() > before + 10);
      stuck.release();
      write.get();
      assertThat(state(mirror, disks.get(1))).isInstanceOf(MemberState.InSync.class);
    }
  }
}
