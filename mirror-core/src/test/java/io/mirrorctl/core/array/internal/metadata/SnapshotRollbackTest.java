package io.mirrorctl.core.array.internal.metadata;

import static io.mirrorctl.core.array.ArrayRig.assertEqualData;
import static io.mirrorctl.core.array.ArrayRig.awaitInSync;
import static io.mirrorctl.core.array.ArrayRig.bytes;
import static io.mirrorctl.core.array.ArrayRig.disks;
import static io.mirrorctl.core.array.ArrayRig.read;
import static io.mirrorctl.core.array.ArrayRig.reopen;
import static io.mirrorctl.core.array.ArrayRig.state;
import static io.mirrorctl.core.array.ArrayRig.write;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.array.ArrayInternals;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Random;
import java.util.concurrent.atomic.AtomicBoolean;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/**
 * Tests a disk that is restored from a snapshot while the other disks remain as the array left
 * them.
 */
class SnapshotRollbackTest {
  private static final ArrayOptions FORCE = ArrayOptions.DEFAULT.withForce(true);

  private static LocalMirror assemble(List<SimDisk> disks) throws IOException {
    return ArrayRig.assemble(FORCE, disks);
  }

  private static List<SimDisk> array(BitmapKind kind) throws IOException {
    List<SimDisk> disks = disks(2);
    ArrayRig.createArray(kind, disks);
    return disks;
  }

  private static List<SimDisk> crash(LocalMirror mirror, List<SimDisk> disks) {
    disks.forEach(disk -> disk.powerCut(new Random(1)));
    assertThatThrownBy(mirror::close).isInstanceOf(IOException.class);
    return reopen(disks);
  }

  /**
   * Returns the disks with the first one restored from the snapshot. The first disk serves reads
   * wherever the members may differ.
   */
  private static List<SimDisk> restoreFirstDisk(List<SimDisk> disks, SimDisk.Snapshot snapshot)
      throws IOException {
    disks.getFirst().close();
    disks.getFirst().restore(snapshot);
    List<SimDisk> next = new ArrayList<>(disks);
    next.set(0, disks.getFirst().reopen());
    return next;
  }

  private static void assertFirstDiskRebuilt(List<SimDisk> disks) throws IOException {
    try (LocalMirror mirror = assemble(disks)) {
      assertThat(mirror.array().notices()).anyMatch(note -> note.contains("an older state"));
      assertThat(read(mirror, 0, 512)).isEqualTo(bytes(2, 512));
      awaitInSync(mirror);
      assertThat(read(mirror, 0, 512)).isEqualTo(bytes(2, 512));
      assertThat(state(mirror, disks.getFirst())).isEqualTo(new MemberState.InSync());
      assertEqualData(disks.getFirst(), disks.getLast());
    }
  }

  @ParameterizedTest
  @EnumSource(names = {"INTERNAL", "CLUSTERED"})
  void dataFlushedAfterTheSnapshotIsKeptAlthoughItsBitWasSetEarlier(BitmapKind kind)
      throws Exception {
    List<SimDisk> disks = array(kind);
    LocalMirror mirror = assemble(disks);
    write(mirror, 0, 1, 512);
    ArrayInternals.of(mirror.array()).bitmap().sweep();
    SimDisk.Snapshot snapshot = disks.getFirst().snapshot();
    write(mirror, 0, 2, 512);
    mirror.flush();
    ArrayInternals.of(mirror.array()).bitmap().sweep();
    assertFirstDiskRebuilt(restoreFirstDisk(crash(mirror, disks), snapshot));
  }

  @ParameterizedTest
  @EnumSource(names = {"INTERNAL", "CLUSTERED"})
  void theFirstWriteAfterAnIdlePeriodIsKept(BitmapKind kind) throws Exception {
    List<SimDisk> disks = array(kind);
    LocalMirror mirror = assemble(disks);
    write(mirror, 0, 1, 512);
    mirror.array().clearIdleBits();
    ArrayInternals.of(mirror.array()).bitmap().sweep();
    SimDisk.Snapshot snapshot = disks.getFirst().snapshot();
    write(mirror, 0, 2, 512);
    assertFirstDiskRebuilt(restoreFirstDisk(crash(mirror, disks), snapshot));
  }

  @ParameterizedTest
  @EnumSource(names = {"INTERNAL", "CLUSTERED"})
  void chunksClearedAfterTheSnapshotAreAlsoCopied(BitmapKind kind) throws Exception {
    List<SimDisk> disks = array(kind);
    LocalMirror mirror = assemble(disks);
    SimDisk.Snapshot snapshot = disks.getFirst().snapshot();
    write(mirror, 0, 2, 512);
    mirror.array().clearIdleBits();
    assertThat(mirror.array().status().dirtyChunks()).isZero();
    assertFirstDiskRebuilt(restoreFirstDisk(crash(mirror, disks), snapshot));
  }

  @ParameterizedTest
  @EnumSource(names = {"INTERNAL", "CLUSTERED"})
  void aSnapshotOfTheRunIsDetectedAfterACleanStop(BitmapKind kind) throws Exception {
    List<SimDisk> disks = array(kind);
    SimDisk.Snapshot snapshot;
    try (LocalMirror mirror = assemble(disks)) {
      snapshot = disks.getFirst().snapshot();
      write(mirror, 0, 2, 512);
    }
    assertFirstDiskRebuilt(restoreFirstDisk(reopen(disks), snapshot));
  }

  @ParameterizedTest
  @EnumSource(names = {"INTERNAL", "CLUSTERED"})
  void aSnapshotFromBeforeTheFirstStartIsDetected(BitmapKind kind) throws Exception {
    List<SimDisk> disks = array(kind);
    SimDisk.Snapshot snapshot = disks.getFirst().snapshot();
    LocalMirror mirror = assemble(disks);
    write(mirror, 0, 2, 512);
    assertFirstDiskRebuilt(restoreFirstDisk(crash(mirror, disks), snapshot));
  }

  @ParameterizedTest
  @EnumSource(names = {"INTERNAL", "CLUSTERED"})
  void anOlderStateOfAFailedDiskIsFullyRebuilt(BitmapKind kind) throws Exception {
    List<SimDisk> disks = array(kind);
    try (LocalMirror mirror = assemble(disks)) {
      SimDisk.Snapshot snapshot = disks.getFirst().snapshot();
      write(mirror, 0, 2, 512);
      mirror.array().clearIdleBits();
      mirror.array().members().fail("disk0");
      mirror.array().members().remove("disk0");
      disks.getFirst().close();
      disks.getFirst().restore(snapshot);
      SimDisk restored = disks.getFirst().reopen();
      mirror.array().members().reAdd(restored);
      awaitInSync(mirror);
      assertEqualData(restored, disks.getLast());
    }
  }

  @ParameterizedTest
  @EnumSource(names = {"INTERNAL", "CLUSTERED"})
  void anOlderStateIsFullyRebuiltEvenAfterAnIncompleteReAdd(BitmapKind kind) throws Exception {
    List<SimDisk> disks = array(kind);
    try (LocalMirror mirror = assemble(disks)) {
      SimDisk.Snapshot snapshot = disks.getFirst().snapshot();
      write(mirror, 0, 2, 512);
      mirror.array().clearIdleBits();
      mirror.array().members().fail("disk0");
      mirror.array().members().remove("disk0");
      disks.getFirst().close();
      disks.getFirst().restore(snapshot);
      SimDisk restored = disks.getFirst().reopen();
      failSuperblockAfterBitmap(restored);
      assertThatThrownBy(() -> mirror.array().members().reAdd(restored))
          .hasMessageContaining("cable");
      restored.setHook(_ -> {});
      mirror.array().members().reAdd(restored);
      awaitInSync(mirror);
      assertEqualData(restored, disks.getLast());
    }
  }

  /**
   * Injects a fault so that the disk's bitmap can be written, but the subsequent superblock write
   * fails.
   */
  private static void failSuperblockAfterBitmap(SimDisk disk) {
    var bitmapWritten = new AtomicBoolean();
    disk.setHook(operation -> {
      boolean isWrite = operation.kind() == SimOperation.Kind.WRITE;
      if (isWrite && operation.touches(new SectorRange(16, 17))) {
        bitmapWritten.set(true);
      } else if (isWrite && bitmapWritten.get() && operation.touches(new SectorRange(8, 9))) {
        throw new DeviceException(IoFailure.OTHER, "the cable was pulled");
      }
    });
  }

  @ParameterizedTest
  @EnumSource(names = {"INTERNAL", "CLUSTERED"})
  void nothingIsWrittenWhileNoClientWrites(BitmapKind kind) throws Exception {
    List<SimDisk> disks = array(kind);
    try (LocalMirror mirror = assemble(disks)) {
      write(mirror, 0, 2, 512);
      for (int pass = 0; pass < 4; pass++) {
        ArrayInternals.of(mirror.array()).bitmap().sweep();
      }
      disks.forEach(SimDisk::clearLog);
      for (int pass = 0; pass < 4; pass++) {
        ArrayInternals.of(mirror.array()).bitmap().sweep();
      }
      assertThat(disks.getFirst().count(SimOperation.Kind.WRITE)).isZero();
      assertThat(disks.getFirst().count(SimOperation.Kind.FLUSH)).isZero();
    }
  }
}
