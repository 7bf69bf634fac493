package io.mirrorctl.core.array.internal.management;

import static io.mirrorctl.core.array.ArrayRig.assemble;
import static io.mirrorctl.core.array.ArrayRig.assertEqualData;
import static io.mirrorctl.core.array.ArrayRig.awaitInSync;
import static io.mirrorctl.core.array.ArrayRig.bytes;
import static io.mirrorctl.core.array.ArrayRig.createArray;
import static io.mirrorctl.core.array.ArrayRig.dataStart;
import static io.mirrorctl.core.array.ArrayRig.disks;
import static io.mirrorctl.core.array.ArrayRig.newDisks;
import static io.mirrorctl.core.array.ArrayRig.read;
import static io.mirrorctl.core.array.ArrayRig.reopen;
import static io.mirrorctl.core.array.ArrayRig.superblock;
import static io.mirrorctl.core.array.ArrayRig.write;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.resync.SyncSpeed;
import io.mirrorctl.core.simulation.SimDisk;
import java.util.ArrayList;
import java.util.List;
import java.util.Random;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicBoolean;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/** Tests changing the number of members and the size of an array. */
class ArraySizeTest {
  private static final int MIB = 1 << 20;
  private static final ArrayOptions FORCE = ArrayOptions.DEFAULT.withForce(true).withRun(true);
  private final ExecutorService clients = Executors.newCachedThreadPool();

  @AfterEach
  void shutDownClients() {
    clients.shutdownNow();
  }

  private static SimDisk disk(String name) {
    return new SimDisk(name, ArrayRig.DISK_BYTES);
  }

  /** Corresponds to mdadm's test 02r1add. */
  @Test
  void aNewRoleIsTakenByASpareAndByTheNextDisk() throws Exception {
    List<SimDisk> disks = disks(3);
    createArray(BitmapKind.INTERNAL, disks.subList(0, 2), disks.get(2));
    SimDisk fourth = disk("fourth");
    try (LocalMirror mirror = assemble(disks)) {
      write(mirror, MIB, 3, 4096);
      mirror.array().members().growMembers(4);
      mirror.array().members().add(fourth, false);
      awaitInSync(mirror);
      assertThat(mirror.array().status().degraded()).isFalse();
      assertEqualData(disks.get(0), disks.get(1), disks.get(2), fourth);
      assertThatThrownBy(() -> mirror.array().members().growMembers(2))
          .hasMessageContaining("fail and remove 2");
      mirror.array().members().fail("disk0");
      mirror.array().members().growMembers(3);
      assertThat(mirror.array().status().degraded()).isFalse();
    }
    List<SimDisk> after = reopen(List.of(disks.get(1), disks.get(2), fourth));
    try (LocalMirror mirror = assemble(after)) {
      assertThat(mirror.array().status().raidDisks()).isEqualTo(3);
      assertThat(mirror.array().status().degraded()).isFalse();
    }
  }

  /** Corresponds to mdadm's test 02r1grow. */
  @ParameterizedTest
  @EnumSource
  void theArrayGrowsAndShrinksDuringWritesAndIsResynced(BitmapKind kind) throws Exception {
    List<SimDisk> disks = disks(2);
    createArray(kind, disks);
    long full = superblock(disks.get(0)).size();
    for (SimDisk disk : disks) { // This region has never been synchronized.
      disk.corrupt(dataStart(disk) + 5 * MIB, bytes(disk.name().hashCode(), MIB));
    }
    List<SimDisk> after = disks;
    try (LocalMirror mirror = assemble(FORCE, disks)) {
      mirror.array().members().growSize(3 * 2048, true, false);
      AtomicBoolean done = new AtomicBoolean();
      List<Future<?>> writers = new ArrayList<>();
      for (int i = 0; i < 3; i++) {
        Random random = new Random(i);
        writers.add(
            clients.submit(() -> {
              while (!done.get()) {
                try {
                  mirror
                      .device()
                      .write(random.nextInt(7 * MIB), ArrayRig.filled(7, 5000), WriteOption.NONE);
                } catch (DeviceException e) {
                  assertThat(e.failure()).isEqualTo(IoFailure.INVALID);
                }
              }
              return null;
            }));
      }
      for (int round = 0; round < 6; round++) {
        if (round % 2 == 0) {
          mirror.array().members().growWithResync(full);
        } else {
          mirror.array().members().growSize(full, false, false);
        }
        assertThat(mirror.sizeBytes()).isEqualTo(full * 512);
        mirror.array().members().growSize(2 * 2048 + round * 2, true, false);
        mirror.array().clearIdleBits();
      }
      mirror.array().members().growWithResync(full);
      done.set(true);
      for (Future<?> writer : writers) {
        writer.get();
      }
      awaitInSync(mirror);
      assertThat(mirror.array().status().degraded()).isFalse();
      assertThatThrownBy(() -> mirror.array().members().growSize(full + 8, false, false))
          .hasMessageContaining("cannot be resized to");
    }
    after = reopen(after);
    assertEqualData(after.get(0), after.get(1));
    try (LocalMirror mirror = assemble(FORCE, after)) {
      assertThat(mirror.sizeBytes()).isEqualTo(full * 512);
      assertThat(mirror.sync().isIdle()).isTrue();
    }
  }

  @Test
  void anArrayThatShrinksDuringARebuildCanBeAssembledAgain() throws Exception {
    List<SimDisk> disks = newDisks(2);
    SimDisk fresh = disk("fresh");
    List<SimDisk> all = List.of(disks.get(0), disks.get(1), fresh);
    try (LocalMirror mirror = assemble(disks)) {
      for (int at = 0; at < 6; at++) {
        write(mirror, (long) at * MIB, at + 1, MIB);
      }
      mirror.sync().speed(new SyncSpeed(2 * MIB, 2 * MIB));
      mirror.array().members().replace("disk1", fresh, false);
      Awaitility.await().until(() -> superblock(fresh).recoveryOffset() > 2048);
      mirror.sync().pause();
      mirror.array().members().growSize(2048, true, false);
    }
    List<SimDisk> after = reopen(all);
    try (LocalMirror mirror = assemble(after)) {
      awaitInSync(mirror);
      assertEqualData(after.get(0), after.get(2));
    }
  }

  @Test
  void devicesThatHaveGrownGiveTheArrayMoreRoomAlsoAfterARestart() throws Exception {
    List<SimDisk> disks = newDisks(2);
    List<GrowingDisk> growing = disks.stream().map(GrowingDisk::new).toList();
    long size;
    try (LocalMirror mirror = assemble(growing)) {
      long before = mirror.array().members().largestSize();
      growing.forEach(GrowingDisk::grow);
      size = mirror.array().members().largestSize();
      assertThat(size).isEqualTo(before + 4096);
      mirror.array().members().growSize(size, false, false);
      write(mirror, before * 512, 9, 4096);
      awaitInSync(mirror);
    }
    List<GrowingDisk> after = growing.stream().map(GrowingDisk::reopen).toList();
    try (LocalMirror mirror = assemble(after)) {
      assertThat(mirror.sizeBytes()).isEqualTo(size * 512);
      assertThat(read(mirror, (size - 4096) * 512, 4096)).isEqualTo(bytes(9, 4096));
    }
  }

  @Test
  void aMemberThatHasGrownWhileItWasFaultyCanReturn() throws Exception {
    List<GrowingDisk> growing = newDisks(2).stream().map(GrowingDisk::new).toList();
    long size;
    try (LocalMirror mirror = assemble(growing)) {
      mirror.array().members().fail("disk1");
      growing.forEach(GrowingDisk::grow);
      size = mirror.array().members().largestSize();
      mirror.array().members().growSize(size, false, false);
      write(mirror, (size - 8) * 512, 9, 4096);

      mirror.array().members().reAdd("disk1");
      awaitInSync(mirror);
      mirror.array().members().fail("disk0");
    }
    try (LocalMirror mirror = assemble(List.of(growing.getLast().reopen()))) {
      assertThat(read(mirror, (size - 8) * 512, 4096)).isEqualTo(bytes(9, 4096));
    }
  }
}
