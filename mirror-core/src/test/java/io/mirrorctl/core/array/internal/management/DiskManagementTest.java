package io.mirrorctl.core.array.internal.management;

import static io.mirrorctl.core.array.ArrayRig.assemble;
import static io.mirrorctl.core.array.ArrayRig.assertEqualData;
import static io.mirrorctl.core.array.ArrayRig.awaitInSync;
import static io.mirrorctl.core.array.ArrayRig.bytes;
import static io.mirrorctl.core.array.ArrayRig.createArray;
import static io.mirrorctl.core.array.ArrayRig.dataStart;
import static io.mirrorctl.core.array.ArrayRig.disks;
import static io.mirrorctl.core.array.ArrayRig.newDisks;
import static io.mirrorctl.core.array.ArrayRig.record;
import static io.mirrorctl.core.array.ArrayRig.reopen;
import static io.mirrorctl.core.array.ArrayRig.rewrite;
import static io.mirrorctl.core.array.ArrayRig.smallDisks;
import static io.mirrorctl.core.array.ArrayRig.state;
import static io.mirrorctl.core.array.ArrayRig.superblock;
import static io.mirrorctl.core.array.ArrayRig.write;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.common.base.Ticker;
import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.array.ArrayEvent;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.ArrayStatus;
import io.mirrorctl.core.array.DiskImage;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.block.ForwardingDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapHeaderReadResult;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockFeature;
import io.mirrorctl.core.resync.SyncSpeed;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import java.io.IOException;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Random;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/** Tests adding, replacing and rebuilding members. */
class DiskManagementTest {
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

  @Test
  void aMemberIsNotAddedAgainUnderAnotherName() throws Exception {
    List<SimDisk> disks = newDisks(2);
    try (LocalMirror mirror = assemble(FORCE, disks)) {
      var alias =
          new ForwardingDevice(disks.get(1)) {
            @Override
            public String name() {
              return "alias";
            }
          };
      assertThatThrownBy(() -> mirror.array().members().add(alias, true))
          .isInstanceOf(ArrayException.class)
          .hasMessage("alias is in the array already, as disk1; remove that member first");
      assertThat(state(mirror, disks.get(1))).isInstanceOf(MemberState.InSync.class);
    }
  }

  /**
   * The removed disk's superblock still marks it as a spare, and a scan for the array's UUID finds
   * it with the other disks.
   */
  @Test
  void aRemovedSpareStaysRemovedUntilItIsAddedAgain() throws Exception {
    List<SimDisk> disks = newDisks(2);
    SimDisk spare = disk("spare");
    try (LocalMirror mirror = assemble(disks)) {
      mirror.array().members().add(spare, false);
      mirror.array().members().remove("spare");
    }
    List<SimDisk> all = List.of(disks.get(0).reopen(), disks.get(1).reopen(), spare.reopen());
    try (LocalMirror mirror = assemble(all)) {
      mirror.array().members().fail("disk0");
      assertThat(state(mirror, spare)).isInstanceOf(MemberState.Faulty.class);
      assertThat(mirror.array().status().degraded()).isTrue();
      mirror.array().members().remove("spare");
      mirror.array().members().add(all.get(2).reopen(), true);
      awaitInSync(mirror);
      assertThat(state(mirror, spare)).isInstanceOf(MemberState.InSync.class);
    }
  }

  /** Each case uses the disk contents that a node crash at that point would leave. */
  @Test
  void anArrayStartsAutomaticallyWhereverAReAddIsInterrupted() throws Exception {
    List<SimDisk> disks = smallDisks(2);
    createArray(BitmapKind.INTERNAL, disks);
    List<List<SimDisk>> crashImages = Collections.synchronizedList(new ArrayList<>());
    try (LocalMirror mirror = assemble(disks)) {
      mirror.array().members().fail("disk1");
      mirror.sync().pause();
      for (SimDisk disk : disks) {
        disk.setHook(operation -> {
          if (operation.kind() == SimOperation.Kind.WRITE) {
            crashImages.add(copies(disks));
          }
        });
      }
      mirror.array().members().reAdd("disk1");
      disks.forEach(disk -> disk.setHook(_ -> {}));
    }
    assertThat(crashImages).hasSizeGreaterThan(3);
    for (List<SimDisk> copies : crashImages) {
      assemble(copies).close();
    }
  }

  private static List<SimDisk> copies(List<SimDisk> disks) {
    return disks.stream()
        .map(disk -> DiskImage.of(disk).disk(disk.name(), disk.sizeBytes()))
        .toList();
  }

  // ---- rebuild

  @Tag("slow")
  @ParameterizedTest
  @EnumSource
  void aRebuildResumesAfterAStopAndAfterACrash(BitmapKind kind) throws Exception {
    for (boolean crash : new boolean[] {true, false}) {
      List<SimDisk> disks = disks(2);
      createArray(kind, disks);
      SimDisk fresh = disk("fresh");
      LocalMirror mirror = assemble(FORCE, disks);
      for (int at = 0; at < 7; at++) {
        write(mirror, (long) at * MIB, at + 1, MIB);
      }
      mirror.array().clearIdleBits();
      mirror.sync().speed(new SyncSpeed(2 * MIB, 2 * MIB));
      mirror.array().members().replace("disk1", fresh, false);
      Awaitility.await().until(() -> superblock(fresh).recoveryOffset() > 2048);
      long offset = superblock(fresh).recoveryOffset();
      assertThat(superblock(fresh).has(SuperblockFeature.REPLACEMENT)).isTrue();
      List<SimDisk> all = new ArrayList<>(disks);
      all.add(fresh);
      if (crash) {
        all.forEach(disk -> disk.powerCut(new Random(5)));
        assertThatThrownBy(mirror::close).isInstanceOf(IOException.class);
      } else {
        mirror.close();
      }
      List<SimDisk> after = reopen(all);
      assertThat(superblock(after.get(2)).recoveryOffset()).isGreaterThanOrEqualTo(offset);
      after.get(2).clearLog();
      try (LocalMirror again = assemble(FORCE, after)) {
        awaitInSync(again);
        assertThat(state(again, after.get(2))).isInstanceOf(MemberState.InSync.class);
        assertThat(state(again, after.get(1))).isInstanceOf(MemberState.Faulty.class);
        assertEqualData(after.get(0), after.get(2));
        if (kind != BitmapKind.NONE || !crash) {
          long start = dataStart(after.get(0));
          long from = start + offset * 512 / MIB * MIB;
          assertThat(after.get(2).log())
              .extracting(SimOperation.Logged::operation)
              .filteredOn(o -> o.kind() == SimOperation.Kind.WRITE)
              .filteredOn(o -> o.offset() >= start)
              .allMatch(o -> o.offset() >= from);
        }
      }
    }
  }

  /** Covers R5. */
  @Test
  void noSuperblockRecordsACompleteRebuildBeforeTheMemberIsFlushedAndInSync() throws Exception {
    List<SimDisk> disks = newDisks(2);
    SimDisk fresh = disk("fresh");
    long size = superblock(disks.get(0)).size();
    Env system = Env.system();
    AtomicLong hours = new AtomicLong(); // A checkpoint is due after every batch.
    Env env =
        new Env(
            new Ticker() {
              @Override
              public long read() {
                return TimeUnit.HOURS.toNanos(hours.incrementAndGet());
              }
            },
            system.wallClock(),
            system.random(),
            system.io(),
            system.timer());
    try (LocalMirror mirror = LocalMirror.assemble("test", disks, ArrayOptions.DEFAULT, env)) {
      for (int at = 0; at < 6; at++) {
        write(mirror, (long) at * MIB, at + 1, MIB);
      }
      mirror.sync().pause();
      mirror.array().members().replace("disk1", fresh, false);
      List<Long> offsets = Collections.synchronizedList(new ArrayList<>());
      fresh.setHook(operation -> {
        if (operation.kind() == SimOperation.Kind.FLUSH) {
          Superblock superblock = superblock(fresh);
          if (superblock.has(SuperblockFeature.RECOVERY_OFFSET)) {
            offsets.add(superblock.recoveryOffset());
          }
        }
      });
      mirror.sync().resume();
      awaitInSync(mirror);
      assertThat(state(mirror, fresh)).isInstanceOf(MemberState.InSync.class);
      assertThat(offsets).anyMatch(offset -> offset > 0).allMatch(offset -> offset < size);
    }
  }

  @Test
  void aReplacementTakesOverTheRoleOnceItIsRebuilt() throws Exception {
    List<SimDisk> disks = newDisks(2);
    SimDisk fresh = disk("fresh");
    try (LocalMirror mirror = assemble(disks)) {
      List<ArrayEvent> events = record(mirror);
      write(mirror, 3 * MIB, 5, 4096);
      mirror.array().members().replace("disk0", fresh, false);
      awaitInSync(mirror);
      assertThat(state(mirror, disks.get(0))).isEqualTo(new MemberState.Faulty("replaced"));
      assertThat(mirror.array().status().degraded()).isFalse();
      assertThat(List.copyOf(events))
          .contains(new ArrayEvent.MemberAdded("fresh"), new ArrayEvent.MemberInSync("fresh"));
      assertEqualData(disks.get(1), fresh);
      mirror.array().members().remove("disk0");
    }
    List<SimDisk> after = List.of(disks.get(1).reopen(), fresh.reopen());
    assertThat(superblock(after.get(1)).role()).isZero();
    try (LocalMirror mirror = assemble(after)) {
      assertThat(mirror.array().status().degraded()).isFalse();
    }
  }

  /** Corresponds to mdadm's test 01replace. */
  @Test
  void aReplacementContinuesWhenTheOldMemberFails() throws Exception {
    List<SimDisk> disks = newDisks(2);
    SimDisk fresh = disk("fresh");
    try (LocalMirror mirror = assemble(disks)) {
      for (int at = 0; at < 6; at++) {
        write(mirror, (long) at * MIB, at + 1, MIB);
      }
      mirror.sync().pause();
      mirror.array().members().replace("disk1", fresh, false);
      mirror.array().members().fail("disk1");
      mirror.sync().resume();
      awaitInSync(mirror);
      assertThat(state(mirror, fresh)).isInstanceOf(MemberState.InSync.class);
      assertThat(mirror.array().status().degraded()).isFalse();
      assertEqualData(disks.get(0), fresh);
    }
  }

  @Test
  void twoDisksAddedConcurrentlyGetDistinctNumbers() throws Exception {
    List<SimDisk> disks = newDisks(2);
    try (LocalMirror mirror = assemble(disks)) {
      List<Future<?>> adds = new ArrayList<>();
      for (int i = 0; i < 4; i++) {
        SimDisk added = disk("added" + i);
        adds.add(
            clients.submit(() -> {
              mirror.array().members().add(added, false);
              return null;
            }));
      }
      for (Future<?> add : adds) {
        add.get();
      }
      assertThat(mirror.array().status().members())
          .extracting(ArrayStatus.MemberStatus::devNumber)
          .doesNotHaveDuplicates()
          .hasSize(6);
    }
  }

  @Test
  void aDiskThatContainsDataIsAddedOnlyByForce() throws Exception {
    List<SimDisk> disks = newDisks(2);
    List<SimDisk> others = List.of(disk("other0"), disk("other1"));
    createArray(BitmapKind.INTERNAL, others);
    try (LocalMirror mirror = assemble(disks)) {
      assertThatThrownBy(() -> mirror.array().members().add(others.get(1), false))
          .isInstanceOfSatisfying(
              ArrayException.class,
              e -> assertThat(e.reason()).isEqualTo(ArrayException.Reason.PROTECTED));
      assertThatThrownBy(() -> mirror.array().members().add(new SimDisk("s", 2 * MIB), false))
          .hasMessageContaining("too small");
    }
  }

  @Test
  void aMemberThatIsGivenToAClusteredArrayGetsAllItsSlotsAndNoBadBlockLog() throws Exception {
    List<SimDisk> disks = disks(2);
    createArray(BitmapKind.CLUSTERED, disks);
    for (SimDisk disk : disks) { // As after mdadm --add, the bad-block log overlaps slot 1.
      rewrite(disk, s -> s.bblogSize(8).bblogOffset(16));
    }
    SimDisk fresh = disk("fresh");
    try (LocalMirror mirror = assemble(FORCE, disks)) {
      mirror.array().members().replace("disk0", fresh, false);
      awaitInSync(mirror);
    }
    MemberMetadata metadata = MemberMetadata.read(fresh.reopen());
    assertThat(metadata.bitmapHeaders())
        .hasSize(4)
        .allMatch(BitmapHeaderReadResult.Valid.class::isInstance);
    assertThat(superblock(fresh.reopen()).bblogSize()).isZero();
  }

  @Test
  void aKernelsSpareGetsItsSlotsWhenItIsRebuilt() throws Exception {
    List<SimDisk> disks = disks(3);
    createArray(BitmapKind.CLUSTERED, disks.subList(0, 2), disks.get(2));
    disks.get(2).corrupt(8192 + 2 * 4096, bytes(0xee, 8192));
    try (LocalMirror mirror = assemble(FORCE, disks)) {
      mirror.array().members().fail("disk0");
      awaitInSync(mirror);
    }
    assertThat(MemberMetadata.read(disks.get(2).reopen()).bitmapHeaders())
        .hasSize(4)
        .allMatch(BitmapHeaderReadResult.Valid.class::isInstance);
  }

  @Test
  void aDiskThatWasOfflineWhenTheBitmapWasCreatedKeepsItsSuperblock() throws Exception {
    List<SimDisk> disks = newDisks(2);
    try (LocalMirror mirror = assemble(disks)) {
      mirror.array().members().fail("disk1");
      mirror.array().members().remove("disk1");
      SimDisk returned = disks.get(1).reopen();
      rewrite(returned, s -> s.without(SuperblockFeature.BITMAP_OFFSET).bitmapOffset(0));
      mirror.array().members().reAdd(returned);
      awaitInSync(mirror);
      write(mirror, 0, 1, 4096);
      mirror.array().clearIdleBits();
      assertThat(state(mirror, returned)).isInstanceOf(MemberState.InSync.class);
    }
    SimDisk after = disks.get(1).reopen();
    assertThat(superblock(after).bitmapOffset()).isEqualTo(8);
    assertThat(MemberMetadata.read(after).bitmapHeaders().getFirst())
        .isInstanceOf(BitmapHeaderReadResult.Valid.class);
  }
}
