package io.mirrorctl.core.array.internal.assembly;

import static io.mirrorctl.core.array.ArrayRig.assemble;
import static io.mirrorctl.core.array.ArrayRig.assertArrayRefuses;
import static io.mirrorctl.core.array.ArrayRig.assertEqualData;
import static io.mirrorctl.core.array.ArrayRig.awaitInSync;
import static io.mirrorctl.core.array.ArrayRig.bytes;
import static io.mirrorctl.core.array.ArrayRig.closeAndReopen;
import static io.mirrorctl.core.array.ArrayRig.createArray;
import static io.mirrorctl.core.array.ArrayRig.dataStart;
import static io.mirrorctl.core.array.ArrayRig.disks;
import static io.mirrorctl.core.array.ArrayRig.newDisks;
import static io.mirrorctl.core.array.ArrayRig.onDisk;
import static io.mirrorctl.core.array.ArrayRig.read;
import static io.mirrorctl.core.array.ArrayRig.reopen;
import static io.mirrorctl.core.array.ArrayRig.rewrite;
import static io.mirrorctl.core.array.ArrayRig.state;
import static io.mirrorctl.core.array.ArrayRig.superblock;
import static io.mirrorctl.core.array.ArrayRig.write;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.common.util.concurrent.Uninterruptibles;
import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimFault;
import io.mirrorctl.core.simulation.SimOperation;
import java.io.IOException;
import java.util.List;
import java.util.Random;
import java.util.concurrent.CountDownLatch;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/** Tests which disks an assembly accepts as members. */
class AssembledArrayStateTest {
  private static final ArrayOptions RUN = ArrayOptions.DEFAULT.withRun(true);
  private static final ArrayOptions FORCE = RUN.withForce(true);
  private static final int MIB = 1 << 20;

  // ---- Member selection

  @Test
  void aMemberThatMissedAChangeIsExcludedAndItsDataIsNotRead() throws Exception {
    List<SimDisk> disks = newDisks(BitmapKind.INTERNAL, 3);
    try (LocalMirror mirror = assemble(disks)) {
      mirror.array().members().fail("disk1");
      write(mirror, 0, 9, 4 * MIB);
    }
    List<SimDisk> after = reopen(disks);
    try (LocalMirror mirror = assemble(after)) {
      assertThat(state(mirror, after.get(1))).isInstanceOf(MemberState.Faulty.class);
      assertThat(mirror.array().notices()).anyMatch(n -> n.contains("disk1: stale"));
      assertThat(read(mirror, 0, 4 * MIB)).isEqualTo(bytes(9, 4 * MIB));
    }
  }

  @Test
  void aMissingMemberNeedsRun() throws Exception {
    List<SimDisk> disks = newDisks(BitmapKind.INTERNAL, 2);
    assertArrayRefuses(
        ArrayException.Reason.PROTECTED, "--run", () -> assemble(List.of(disks.get(1))));
    disks.get(1).close();
    try (LocalMirror mirror = assemble(RUN, List.of(disks.get(1).reopen()))) {
      assertThat(mirror.array().status().degraded()).isTrue();
      assertThat(mirror.array().notices()).anyMatch(n -> n.contains("started without role 0"));
    }
  }

  @Test
  void withoutAnyDiskThereIsNoArray() {
    assertArrayRefuses(
        ArrayException.Reason.FAILED, "none of the array's disks", () -> assemble(List.of()));
  }

  /**
   * Another disk may have reused its device number since then, and may be the only one with newer
   * data.
   */
  @Test
  void afterACrashDuringAReAddTheArrayStartsWithRun() throws Exception {
    List<SimDisk> disks = newDisks(BitmapKind.INTERNAL, 2);
    byte[] before;
    try (LocalMirror mirror = assemble(disks)) {
      mirror.array().members().fail("disk1");
      write(mirror, 0, 9, 4096);
      mirror.sync().pause();
      before = disks.get(1).peek(4096, 4096);
      mirror.array().members().reAdd("disk1");
    }
    List<SimDisk> after = reopen(disks);
    after.get(1).corrupt(4096, before); // The other superblocks were written first.
    assertArrayRefuses(
        ArrayException.Reason.PROTECTED, "--run starts the array", () -> assemble(after));
    List<SimDisk> then = closeAndReopen(after);
    try (LocalMirror mirror = assemble(RUN, then)) {
      assertThat(state(mirror, then.get(1))).isInstanceOf(MemberState.Faulty.class);
      mirror.array().members().reAdd("disk1");
      awaitInSync(mirror);
      assertEqualData(then.get(0), then.get(1));
    }
  }

  /** A10: two members are used separately (split brain), and no check detects that they differ. */
  @Test
  void splitBrainMembersAreRefusedWhateverTheirEvents() throws Exception {
    for (boolean equalEvents : new boolean[] {true, false}) {
      List<SimDisk> disks = newDisks(BitmapKind.INTERNAL, 2);
      for (int i = 0; i < 2; i++) {
        try (LocalMirror mirror = assemble(RUN, List.of(disks.get(i)))) {
          write(mirror, 0, i + 1, 4096);
          if (!equalEvents && i == 0) {
            mirror.array().members().growMembers(3);
          }
        }
      }
      List<SimDisk> copies = closeAndReopen(disks);
      assertArrayRefuses(
          ArrayException.Reason.PROTECTED, "were used separately", () -> assemble(RUN, copies));
      List<SimDisk> reversed = closeAndReopen(List.of(copies.get(1), copies.get(0)));
      assertArrayRefuses(
          ArrayException.Reason.PROTECTED, "were used separately", () -> assemble(RUN, reversed));
    }
  }

  @Test
  void aMemberThatWasUsedSeparatelyIsNotReAdded() throws Exception {
    List<SimDisk> disks = newDisks(BitmapKind.INTERNAL, 2);
    for (int i = 0; i < 2; i++) {
      try (LocalMirror mirror = assemble(RUN, List.of(disks.get(i)))) {
        write(mirror, 0, i + 1, 4096);
      }
    }
    List<SimDisk> after = closeAndReopen(disks);
    try (LocalMirror mirror = assemble(RUN, List.of(after.get(0)))) {
      assertArrayRefuses(
          ArrayException.Reason.PROTECTED,
          "newer data",
          () -> mirror.array().members().reAdd(after.get(1)));
      assertArrayRefuses(
          ArrayException.Reason.PROTECTED,
          "newer data",
          () -> mirror.array().members().add(after.get(1), false));
    }
  }

  @Test
  void successivelyFailedMembersAreStaleRatherThanSplitBrain() throws Exception {
    List<SimDisk> disks = newDisks(BitmapKind.INTERNAL, 3);
    try (LocalMirror mirror = assemble(disks)) {
      mirror.array().members().fail("disk1");
      // disk2 continues without disk0, while disk1 is failed.
      mirror.array().members().fail("disk0");
      mirror.array().members().reAdd("disk1");
      awaitInSync(mirror);
      mirror.array().members().fail("disk2"); // disk1 is now the only member.
      write(mirror, 0, 5, 4096);
    }
    List<SimDisk> after = reopen(disks);
    try (LocalMirror mirror = assemble(after)) {
      assertThat(read(mirror, 0, 4096)).isEqualTo(bytes(5, 4096));
      mirror.array().members().reAdd("disk0");
      mirror.array().members().reAdd("disk2");
      awaitInSync(mirror);
      assertEqualData(after.get(0), after.get(1), after.get(2));
    }
  }

  @Test
  void membersOfDifferentArraysAndCopiesOfOneMemberAreRefused() throws Exception {
    List<SimDisk> one = newDisks(BitmapKind.INTERNAL, 2);
    List<SimDisk> other = newDisks(BitmapKind.INTERNAL, 2);
    assertArrayRefuses(
        ArrayException.Reason.FAILED,
        "different arrays",
        () -> assemble(RUN, List.of(one.get(0), other.get(1))));
    SimDisk copy = new SimDisk("copy", ArrayRig.DISK_BYTES);
    copy.corrupt(4096, other.get(0).peek(4096, 4096));
    assertArrayRefuses(
        ArrayException.Reason.FAILED,
        "copies of one member",
        () -> assemble(RUN, List.of(other.get(0), copy)));
  }

  @Test
  void aFailedAssemblyClosesItsDisks() throws Exception {
    List<SimDisk> disks = newDisks(BitmapKind.INTERNAL, 2);
    SimDisk empty = new SimDisk("empty", ArrayRig.DISK_BYTES);
    assertThatThrownBy(() -> assemble(List.of(disks.get(0), disks.get(1), empty)))
        .hasMessageContaining("not a member");
    for (SimDisk disk : List.of(disks.get(0), disks.get(1), empty)) {
      assertThat(disk.reopen()).isNotNull();
    }
  }

  @Test
  void aSpareWhoseSuperblockMissedItsNewRoleIsRebuilt() throws Exception {
    List<SimDisk> disks = disks(3);
    createArray(BitmapKind.INTERNAL, disks.subList(0, 2), disks.get(2));
    byte[] head = disks.get(2).peek(4096, 4096);
    try (LocalMirror mirror = assemble(disks)) {
      write(mirror, 0, 4, 4096);
      mirror.sync().pause();
      mirror.array().members().fail("disk0");
    }
    List<SimDisk> after = reopen(disks);
    after.get(2).corrupt(4096, head);
    long events = superblock(after.get(1)).events();
    // This restores the state before the last change.
    rewrite(after.get(2), own -> own.events(events - 1));
    CountDownLatch stateObserved = new CountDownLatch(1);
    long dataStart = dataStart(after.get(2));
    after
        .get(2)
        .setHook(operation -> {
          if (operation.kind() == SimOperation.Kind.WRITE && operation.offset() >= dataStart) {
            Uninterruptibles.awaitUninterruptibly(stateObserved);
          }
        });
    try (LocalMirror mirror = assemble(after.subList(1, 3))) {
      MemberState before = state(mirror, after.get(2));
      stateObserved.countDown();
      assertThat(before).isInstanceOf(MemberState.Recovering.class);
      awaitInSync(mirror);
      assertEqualData(after.get(1), after.get(2));
    }
  }

  @Test
  void aDiskThatIsTooSmallForTheGrownArrayIsExcluded() throws Exception {
    List<SimDisk> disks = disks(3);
    createArray(BitmapKind.INTERNAL, disks.subList(0, 2), disks.get(2));
    rewrite(disks.get(2), s -> s.size(4096).dataSize(4096).dataOffset(12_288));
    try (LocalMirror mirror = assemble(disks)) {
      assertThat(state(mirror, disks.get(2))).isInstanceOf(MemberState.Faulty.class);
      assertThat(mirror.array().notices()).anyMatch(n -> n.contains("no room"));
    }
  }

  // ---- Read-only arrays

  /** Corresponds to mdadm's test 00readonly. */
  @ParameterizedTest
  @EnumSource
  void aReadOnlyArrayWritesNothingWhateverHappens(BitmapKind kind) throws Exception {
    List<SimDisk> disks = newDisks(kind, 3);
    LocalMirror writer = assemble(FORCE, disks);
    write(writer, 0, 6, 4 * MIB);
    writer.flush();
    disks.forEach(disk -> disk.powerCut(new Random(1)));
    assertThatThrownBy(writer::close).isInstanceOf(IOException.class);
    List<SimDisk> after = reopen(disks);
    after.forEach(SimDisk::clearLog);
    try (LocalMirror mirror = assemble(ArrayOptions.DEFAULT.withReadOnly(true), after)) {
      SimDisk reader = ArrayRig.readerOf(mirror, after, 0);
      reader.inject(SimFault.reads(onDisk(reader, 512, 512), IoFailure.MEDIUM).healedByRewrite());
      assertThat(read(mirror, 0, 4 * MIB)).isEqualTo(bytes(6, 4 * MIB));
      reader.inject(SimFault.everything(IoFailure.GONE));
      assertThat(read(mirror, 0, 4 * MIB)).isEqualTo(bytes(6, 4 * MIB));
      assertThat(state(mirror, reader)).isInstanceOf(MemberState.Faulty.class);
      assertThatThrownBy(() -> write(mirror, 0, 1, 512))
          .isInstanceOfSatisfying(
              DeviceException.class, e -> assertThat(e.failure()).isEqualTo(IoFailure.READ_ONLY));
      assertThatThrownBy(() -> mirror.array().members().growSize(2048, true, false))
          .hasMessageContaining("read-only");
      assertThatThrownBy(
              () -> mirror.array().members().add(new SimDisk("new", ArrayRig.DISK_BYTES), false))
          .hasMessageContaining("read-only");
      mirror.flush();
    }
    for (SimDisk disk : after) {
      assertThat(disk.log())
          .allMatch(logged -> logged.operation().kind() == SimOperation.Kind.READ);
    }
  }

  // ---- Valid bits

  @Test
  void dataThatBeginsInsideASectorIsRefused() throws Exception {
    List<SimDisk> disks =
        List.of(
            new SimDisk("disk0", ArrayRig.DISK_BYTES, 4096),
            new SimDisk("disk1", ArrayRig.DISK_BYTES, 4096));
    createArray(BitmapKind.INTERNAL, disks);
    rewrite(disks.get(1), s -> s.dataOffset(s.build().dataOffset() - 3));
    assertArrayRefuses(
        ArrayException.Reason.FAILED, "not aligned to the sector size", () -> assemble(disks));
  }

  private static void beginToReplaceTheFirst(List<SimDisk> disks, boolean failTheSecond)
      throws Exception {
    try (LocalMirror mirror = ArrayRig.assemble(disks)) {
      if (failTheSecond) {
        mirror.array().members().fail("disk1");
      }
      mirror.sync().pause();
      mirror.array().members().replace("disk0", new SimDisk("fresh", ArrayRig.DISK_BYTES), false);
    }
  }

  @Test
  void aMissingReplacementDiskDoesNotDegradeTheArray() throws Exception {
    List<SimDisk> disks = ArrayRig.disks(2);
    ArrayRig.createArray(BitmapKind.INTERNAL, disks);
    beginToReplaceTheFirst(disks, false);
    try (LocalMirror mirror = ArrayRig.assemble(ArrayRig.reopen(disks))) {
      assertThat(mirror.array().status().degraded()).isFalse();
      assertThat(mirror.array().notices())
          .anyMatch(notice -> notice.contains("the replacement disk is missing"));
    }
  }

  /**
   * The disk may have replaced the member since then, and may be the only one that records this.
   */
  @Test
  void aMissingReplacementForTheOnlyMemberPreventsAssembly() throws Exception {
    List<SimDisk> disks = ArrayRig.disks(2);
    ArrayRig.createArray(BitmapKind.INTERNAL, disks);
    beginToReplaceTheFirst(disks, true);
    assertThatThrownBy(() -> ArrayRig.assemble(ArrayRig.reopen(disks)))
        .hasMessageContaining("disk0 was being replaced by another disk");
  }
}
