package io.mirrorctl.core.array.internal.io;

import static io.mirrorctl.core.array.ArrayRig.assemble;
import static io.mirrorctl.core.array.ArrayRig.awaitInSync;
import static io.mirrorctl.core.array.ArrayRig.newDisks;
import static io.mirrorctl.core.array.ArrayRig.record;
import static io.mirrorctl.core.array.ArrayRig.reopen;
import static io.mirrorctl.core.array.ArrayRig.state;
import static io.mirrorctl.core.array.ArrayRig.superblock;
import static io.mirrorctl.core.array.ArrayRig.write;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.array.ArrayEvent;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.format.BitmapGeometry;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimFault;
import io.mirrorctl.core.simulation.SimOperation;
import java.util.List;
import java.util.concurrent.atomic.AtomicBoolean;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/**
 * Tests flushes that fail on a member that cannot be failed. Regardless of which operation
 * encountered the failure, a client's flush reports it.
 */
class FailedFlushTest {
  /** Makes the next flush fail, without affecting durable writes. */
  private static void failNextFlush(SimDisk disk) {
    failNextFlush(disk, IoFailure.MEDIUM);
  }

  private static void failNextFlush(SimDisk disk, IoFailure failure) {
    AtomicBoolean failed = new AtomicBoolean();
    disk.setHook(operation -> {
      if (operation.kind() == SimOperation.Kind.FLUSH && !failed.getAndSet(true)) {
        throw new DeviceException(failure, "planted");
      }
    });
  }

  private static void assertLossReportedOnce(LocalMirror mirror) throws Exception {
    assertThatThrownBy(mirror::flush)
        .isInstanceOf(DeviceException.class)
        .hasMessageContaining("may be lost");
    mirror.flush();
  }

  /** Clients retry after some of these errors, and the retried flush would succeed. */
  @ParameterizedTest
  @EnumSource(names = {"GONE", "TIMEOUT", "BUSY", "NO_SPACE"})
  void aFlushThatFailsOnAllDisksReportsALoss(IoFailure failure) throws Exception {
    List<SimDisk> disks = newDisks(2);
    try (LocalMirror mirror = assemble(disks)) {
      write(mirror, 0, 1, 4096);
      disks.forEach(disk -> failNextFlush(disk, failure));
      assertThatThrownBy(mirror::flush)
          .isInstanceOfSatisfying(
              DeviceException.class,
              e -> assertThat(e.failure()).isEqualTo(IoFailure.VOLATILE_LOSS));
      mirror.flush();
    }
  }

  /** This happens when the node halts, in which case another node may perform the flush. */
  @Test
  void aFlushThatIsRefusedOnAllDisksReportsNoLossButTheNextOneDoes() throws Exception {
    List<SimDisk> disks = newDisks(2);
    try (LocalMirror mirror = assemble(disks)) {
      write(mirror, 0, 1, 4096);
      disks.forEach(disk -> failNextFlush(disk, IoFailure.CLOSED));
      assertThatThrownBy(mirror::flush)
          .isInstanceOfSatisfying(
              DeviceException.class, e -> assertThat(e.failure()).isEqualTo(IoFailure.CLOSED));
      assertLossReportedOnce(mirror);
    }
  }

  @Test
  void aFlushThatFailsDuringARebuildIsReportedByTheClientsNextFlush() throws Exception {
    List<SimDisk> disks = newDisks(2);
    try (LocalMirror mirror = assemble(disks)) {
      List<ArrayEvent> events = record(mirror);
      mirror.sync().pause();
      mirror.array().members().fail("disk1");
      write(mirror, 0, 1, 4096);
      mirror.array().members().reAdd("disk1");
      failNextFlush(disks.get(0));
      mirror.sync().resume();
      Awaitility.await()
          .until(() ->
              List.copyOf(events).stream()
                  .anyMatch(event ->
                      event instanceof ArrayEvent.SyncFinished finished
                          && finished.outcome().contains("planted")));
      assertThat(state(mirror, disks.get(0))).isInstanceOf(MemberState.InSync.class);
      assertLossReportedOnce(mirror);
    }
    assertThat(superblock(reopen(disks).get(0)).isClean()).isFalse();
  }

  /** Two bitmap pages are written together and then flushed. */
  @Test
  void aFlushThatFailsAfterABitmapWriteIsReportedByTheClientsNextFlush() throws Exception {
    int chunk = 4096;
    long secondPage = (BitmapGeometry.PAGE_BYTES - BitmapGeometry.HEADER_BYTES) * 8L * chunk;
    List<SimDisk> disks = List.of(new SimDisk("disk0", 160 << 20), new SimDisk("disk1", 160 << 20));
    ArrayRig.createArray(BitmapKind.INTERNAL, chunk, true, disks, List.of());
    try (LocalMirror mirror = assemble(disks)) {
      write(mirror, 0, 1, 4096);
      disks.forEach(FailedFlushTest::failNextFlush);
      assertThatThrownBy(() -> write(mirror, secondPage - chunk, 2, 2 * chunk))
          .hasMessageContaining("planted");
      assertLossReportedOnce(mirror);
      mirror.array().clearIdleBits();
      assertThat(mirror.array().status().dirtyChunks()).isPositive();
    }
  }

  @Test
  void aFlushThatFailsWhenBitsAreClearedIsReportedByTheClientsNextFlush() throws Exception {
    List<SimDisk> disks = newDisks(2);
    try (LocalMirror mirror = assemble(disks)) {
      write(mirror, 0, 1, 4096);
      disks.forEach(FailedFlushTest::failNextFlush);
      assertThatThrownBy(() -> mirror.array().clearIdleBits()).hasMessageContaining("planted");
      assertLossReportedOnce(mirror);
      mirror.array().clearIdleBits();
      assertThat(mirror.array().status().dirtyChunks()).isEqualTo(1);
    }
  }

  @Test
  void afterADurableWriteThatNoMemberMadeDurableNoBitIsCleared() throws Exception {
    List<SimDisk> disks = newDisks(2);
    try (LocalMirror mirror = assemble(disks)) {
      write(mirror, 0, 1, 4096);
      for (SimDisk disk : disks) {
        disk.inject(SimFault.flushes(IoFailure.MEDIUM).once());
      }
      assertThatThrownBy(
              () -> mirror.device().write(0, ArrayRig.filled(2, 4096), WriteOption.ONLY_DURABLE))
          .isInstanceOf(DeviceException.class);
      awaitInSync(mirror);
      mirror.array().clearIdleBits();
      mirror.array().clearIdleBits();
      assertThat(mirror.array().status().dirtyChunks()).isEqualTo(1);
    }
    assertThat(superblock(reopen(disks).get(0)).isClean()).isFalse();
  }
}
