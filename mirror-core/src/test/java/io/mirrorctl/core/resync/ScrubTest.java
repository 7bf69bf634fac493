package io.mirrorctl.core.resync;

import static io.mirrorctl.core.array.ArrayRig.CHUNK;
import static io.mirrorctl.core.array.ArrayRig.assemble;
import static io.mirrorctl.core.array.ArrayRig.assertEqualData;
import static io.mirrorctl.core.array.ArrayRig.bytes;
import static io.mirrorctl.core.array.ArrayRig.dataStart;
import static io.mirrorctl.core.array.ArrayRig.newDisks;
import static io.mirrorctl.core.array.ArrayRig.onDisk;
import static io.mirrorctl.core.array.ArrayRig.read;
import static io.mirrorctl.core.array.ArrayRig.record;
import static io.mirrorctl.core.array.ArrayRig.write;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ArrayEvent;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.Mismatch;
import io.mirrorctl.core.array.Scrubbing.Correction;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimFault;
import io.mirrorctl.core.simulation.SimOperation;
import java.io.IOException;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.Test;

/** Tests checks and repairs. */
class ScrubTest extends SyncTestBase {
  @Test
  void aCheckListsEveryDifferingRangeWithTheMembersAndChangesNothing() throws Exception {
    List<SimDisk> disks = newDisks(3);
    try (LocalMirror mirror = assemble(disks)) {
      write(mirror, 0, 7, 6 * MIB);
      mirror.array().clearIdleBits();
      corrupt(disks.get(1), 10, 3, 1);
      corrupt(disks.get(1), 2047, 2, 2); // The range spans the boundary between two reads.
      corrupt(disks.get(0), 5000, 1, 3);
      corrupt(disks.get(1), 5000, 1, 4);
      disks.forEach(SimDisk::clearLog);
      ScrubReport report = mirror.sync().scrub(new Correction.Off()).get();
      assertThat(report.complete()).isTrue();
      assertThat(report.checkedSectors()).isEqualTo(mirror.sizeBytes() / 512);
      assertThat(report.mismatchSectors()).isEqualTo(6);
      assertThat(report.mismatches())
          .containsExactly(
              mismatch(10, 3, List.of(List.of("disk0", "disk2"), List.of("disk1"))),
              mismatch(2047, 2, List.of(List.of("disk0", "disk2"), List.of("disk1"))),
              mismatch(5000, 1, List.of(List.of("disk0"), List.of("disk1"), List.of("disk2"))));
      assertThat(disks).allMatch(disk -> disk.count(SimOperation.Kind.WRITE) == 0);
    }
  }

  private static void corrupt(SimDisk disk, long sector, int count, int fill) throws IOException {
    disk.corrupt(dataStart(disk) + sector * 512, bytes(fill, count * 512));
  }

  private static Mismatch mismatch(long first, long count, List<List<String>> groups) {
    return new Mismatch(
        SectorRange.ofLength(first, count),
        groups.stream().map(ImmutableList::copyOf).collect(ImmutableList.toImmutableList()));
  }

  @Test
  void aRepairCopiesFromTheMajorityOrFromTheSpecifiedDisk() throws Exception {
    List<SimDisk> disks = newDisks(3);
    try (LocalMirror mirror = assemble(disks)) {
      write(mirror, 0, 7, 6 * MIB);
      mirror.array().clearIdleBits();
      for (int unit = 0; unit < 6; unit++) {
        corrupt(disks.get(unit % 3), unit * 2048L + 9, 2, unit + 1);
      }
      ScrubReport repair = mirror.sync().scrub(new Correction.Repair()).get();
      assertThat(repair.mismatchSectors()).isEqualTo(12);
      assertEqualData(disks.get(0), disks.get(1), disks.get(2));
      assertThat(read(mirror, 0, 6 * MIB)).isEqualTo(bytes(7, 6 * MIB));

      corrupt(disks.get(1), 77, 1, 0x55);
      mirror.sync().scrub(new Correction.FromDisk("disk1")).get();
      assertThat(read(mirror, 77 * 512, 512)).isEqualTo(bytes(0x55, 512));
      assertEqualData(disks.get(0), disks.get(1), disks.get(2));
      assertThatThrownBy(() -> mirror.sync().scrub(new Correction.FromDisk("nobody")))
          .hasMessageContaining("not an in-sync member");
    }
  }

  @Test
  void aReadErrorDuringACheckIsRepairedAndNotReportedAsAMismatch() throws Exception {
    List<SimDisk> disks = newDisks(2);
    try (LocalMirror mirror = assemble(disks)) {
      write(mirror, 0, 7, 4 * MIB);
      for (int i = 0; i < 2; i++) {
        disks
            .get(i)
            .inject(
                SimFault.reads(onDisk(disks.get(i), (i + 1) * 65536L, 512), IoFailure.MEDIUM)
                    .healedByRewrite());
      }
      assertThat(mirror.sync().scrub(new Correction.Off()).get().mismatches()).isEmpty();
      assertThat(mirror.array().status().degraded()).isFalse();
      assertEqualData(disks.get(0), disks.get(1));
    }
  }

  @Test
  void aReadErrorDoesNotHideADifferenceBesideIt() throws Exception {
    List<SimDisk> disks = newDisks(2);
    try (LocalMirror mirror = assemble(disks)) {
      write(mirror, 0, 7, MIB);
      corrupt(disks.get(1), 300, 1, 5);
      for (SimDisk disk : disks) {
        disk.inject(SimFault.reads(onDisk(disk, 51_200, 512), IoFailure.MEDIUM).healedByRewrite());
        assertThat(mirror.sync().scrub(new Correction.Off()).get().mismatches())
            .containsExactly(mismatch(300, 1, List.of(List.of("disk0"), List.of("disk1"))));
      }
    }
  }

  @Test
  void aCheckCanBeCancelledAndCancellingWhenIdleDoesNotAffectTheNext() throws Exception {
    List<SimDisk> disks = newDisks(2);
    try (LocalMirror mirror = assemble(disks)) {
      mirror.sync().cancelScrub();
      assertThat(mirror.sync().scrub(new Correction.Off()).get().complete()).isTrue();
      mirror.sync().speed(new SyncSpeed(1000, 1000));
      CompletableFuture<ScrubReport> check = mirror.sync().scrub(new Correction.Off());
      assertThatThrownBy(() -> mirror.sync().scrub(new Correction.Off()))
          .hasMessageContaining("already in progress");
      Awaitility.await().until(() -> mirror.sync().progress().isPresent());
      mirror.sync().cancelScrub();
      assertThat(check.get().complete()).isFalse();
    }
  }

  @Test
  void aCheckYieldsToARebuildAndContinuesAfterIt() throws Exception {
    List<SimDisk> disks = newDisks(2);
    try (LocalMirror mirror = assemble(disks)) {
      List<ArrayEvent> events = record(mirror);
      write(mirror, 0, 7, 7 * MIB);
      mirror.array().members().fail("disk1");
      // At this speed, the check does not finish during the test.
      mirror.sync().speed(new SyncSpeed(1000, 1000));
      CompletableFuture<ScrubReport> check = mirror.sync().scrub(new Correction.Off());
      Awaitility.await().until(() -> mirror.sync().progress().isPresent());
      mirror.array().members().reAdd("disk1");
      mirror.sync().speed(SyncSpeed.DEFAULT);
      ScrubReport report = check.get(TestTimeout.SECONDS, TimeUnit.SECONDS);
      assertThat(report.complete()).isTrue();
      assertThat(List.copyOf(events))
          .containsSubsequence(
              new ArrayEvent.SyncStarted("check"),
              new ArrayEvent.SyncStarted("recovery"),
              new ArrayEvent.SyncStarted("check"));
    }
  }

  @Test
  void aCheckIsServedThoughSomeChunkCannotBeCopied() throws Exception {
    List<SimDisk> disks = crashWithDirtyChunks(newDisks(2), 0, (int) CHUNK);
    for (SimDisk disk : disks) {
      disk.inject(SimFault.reads(onDisk(disk, 4096, 512), IoFailure.MEDIUM).times(200));
    }
    try (LocalMirror mirror = assemble(disks)) {
      List<ArrayEvent> events = record(mirror);
      CompletableFuture<ScrubReport> check = mirror.sync().scrub(new Correction.Off());
      assertThatThrownBy(() -> check.get(TestTimeout.SECONDS, TimeUnit.SECONDS))
          .hasMessageContaining("injected");
      assertThat(countFinishedPasses(events, "failed")).isLessThan(6);
    }
  }

  @Test
  void aCheckThatNeverGetsAPermitFailsAndIsNotRetriedForever() throws Exception {
    ClusterPort standalone = ClusterPort.singleNode();
    var permitRequests = new AtomicInteger();
    ClusterPort leaving =
        portWithPermits(() -> {
          permitRequests.incrementAndGet();
          throw new IOException("the array is being stopped");
        });
    try (MirrorArray array =
            MirrorArray.assemble(
                "test", newDisks(2), ArrayOptions.DEFAULT, standalone, Env.system());
        SyncThread sync = new SyncThread(array, leaving, Env.system())) {
      sync.start();
      CompletableFuture<ScrubReport> check = sync.scrub(new Correction.Off());
      assertThat(check)
          .failsWithin(TestTimeout.AFTER)
          .withThrowableOfType(ExecutionException.class)
          .withMessageContaining("the array is being stopped");
      Awaitility.await().until(sync::isIdle);
      assertThat(permitRequests).hasValue(1);
    }
  }

  @Test
  void stoppingTheArrayLeavesACheckIncomplete() throws Exception {
    List<SimDisk> disks = newDisks(2);
    LocalMirror mirror = assemble(disks);
    mirror.sync().speed(new SyncSpeed(1000, 1000));
    CompletableFuture<ScrubReport> check = mirror.sync().scrub(new Correction.Off());
    Awaitility.await().until(() -> mirror.sync().progress().isPresent());
    mirror.close();
    assertThat(check).isDone();
    assertThat(check.handle((report, failure) -> failure == null && report.complete()).join())
        .isFalse();
  }
}
