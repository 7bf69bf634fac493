package io.mirrorctl.core.array.internal.assembly;

import static io.mirrorctl.core.array.ArrayRig.assemble;
import static io.mirrorctl.core.array.ArrayRig.awaitInSync;
import static io.mirrorctl.core.array.ArrayRig.bytes;
import static io.mirrorctl.core.array.ArrayRig.createArray;
import static io.mirrorctl.core.array.ArrayRig.disks;
import static io.mirrorctl.core.array.ArrayRig.read;
import static io.mirrorctl.core.array.ArrayRig.reopen;
import static io.mirrorctl.core.array.ArrayRig.write;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimFault;
import java.io.IOException;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/**
 * Tests arrays in which a disk is missing, is corrupt, belongs to another array, or was replaced.
 */
class AbsentMembersTest {
  private static final ArrayOptions RUN = ArrayOptions.DEFAULT.withRun(true);
  private static final ArrayOptions FORCE = ArrayOptions.DEFAULT.withForce(true);
  // The name under which the rig creates and assembles arrays.
  private static final String NAME = "test";

  /** The possible defects of a disk that can be opened. */
  enum Defect {
    WIPED("not a member of an array"),
    DAMAGED("superblock is corrupt"),
    UNREADABLE("disk1"),
    SHORT("reach past the device"),
    FOREIGN("it belongs to another array, host:other");

    private final String cause;

    Defect(String cause) {
      this.cause = cause;
    }
  }

  private static SimDisk applyDefect(SimDisk disk, Defect defect) throws IOException {
    return switch (defect) {
      case WIPED -> {
        disk.corrupt(4096, new byte[4096]);
        yield disk;
      }
      case DAMAGED -> {
        byte[] superblock = disk.peek(4096, 4096);
        superblock[100]++;
        disk.corrupt(4096, superblock);
        yield disk;
      }
      case UNREADABLE -> {
        disk.inject(SimFault.everything(IoFailure.GONE));
        yield disk;
      }
      case SHORT -> {
        SimDisk cut = new SimDisk(disk.name(), ArrayRig.DISK_BYTES / 2);
        cut.corrupt(0, disk.peek(0, 1 << 20));
        yield cut;
      }
      case FOREIGN -> {
        SimDisk other = new SimDisk(disk.name(), ArrayRig.DISK_BYTES);
        createArray(BitmapKind.INTERNAL, List.of(other));
        ArrayRig.rewrite(other, own -> own.setName("host:other"));
        yield other;
      }
    };
  }

  @ParameterizedTest
  @EnumSource
  void withRunTheArrayStartsFromItsUsableMembers(Defect defect) throws Exception {
    for (int good = 0; good < 2; good++) {
      List<SimDisk> disks = disks(2);
      createArray(BitmapKind.INTERNAL, disks);
      try (LocalMirror mirror = assemble(disks)) {
        write(mirror, 0, 7, 4096);
      }
      List<SimDisk> after = reopen(disks);
      SimDisk bad = applyDefect(after.get(1), defect);
      List<SimDisk> named = good == 0 ? List.of(after.get(0), bad) : List.of(bad, after.get(0));
      try (LocalMirror mirror = assemble(RUN, named)) {
        assertThat(read(mirror, 0, 4096)).isEqualTo(bytes(7, 4096));
        assertThat(mirror.array().status().degraded()).isTrue();
        assertThat(mirror.array().notices())
            .anyMatch(notice -> notice.contains("disk1") && notice.contains(defect.cause));
      }
    }
  }

  @Test
  void withoutAUsableDiskNothingStarts() {
    assertThatThrownBy(() -> assemble(RUN, disks(2)))
        .hasMessageContaining("disk0: not a member of an array");
  }

  /** A cluster node probes the disks in this way before it assembles them. */
  @Test
  void probingOnlyUnusableDisksReportsTheProblemOfEach() throws IOException {
    List<SimDisk> disks = disks(2);
    createArray(BitmapKind.CLUSTERED, disks);
    List<SimDisk> bad =
        List.of(applyDefect(disks.get(0), Defect.WIPED), applyDefect(disks.get(1), Defect.DAMAGED));

    assertThatThrownBy(() -> SharedArrayProperties.read(bad))
        .hasMessageContainingAll("disk0", Defect.WIPED.cause, "disk1", Defect.DAMAGED.cause);
  }

  @Test
  void neitherOfTwoArraysStartsUnlessExactlyOneMatchesTheName() throws Exception {
    for (String name : new String[] {"other", NAME}) {
      List<SimDisk> one = disks(1);
      List<SimDisk> two = List.of(new SimDisk("second", ArrayRig.DISK_BYTES));
      for (List<SimDisk> array : List.of(one, two)) {
        createArray(BitmapKind.INTERNAL, array);
        ArrayRig.rewrite(array.getFirst(), own -> own.setName(name));
      }
      assertThatThrownBy(() -> assemble(RUN, List.of(one.getFirst(), two.getFirst())))
          .hasMessageContaining("members of different arrays");
    }
  }

  /**
   * The removed disk's device number is reused by the next disk that is added, and that disk is
   * unavailable.
   */
  @ParameterizedTest
  @EnumSource(names = {"INTERNAL", "CLUSTERED"})
  void aRemovedDiskIsNotMistakenForItsSuccessor(BitmapKind bitmap) throws Exception {
    for (boolean continuedAlone : new boolean[] {true, false}) {
      List<SimDisk> disks = disks(2);
      createArray(bitmap, disks);
      SimDisk fresh = new SimDisk("fresh", ArrayRig.DISK_BYTES);
      try (LocalMirror mirror = assemble(FORCE, disks)) {
        mirror.array().members().fail("disk1");
        mirror.array().members().remove("disk1");
        mirror.array().members().add(fresh, false);
        awaitInSync(mirror);
        if (continuedAlone) {
          mirror.array().members().fail("disk0");
          write(mirror, 0, 3, 4096);
        }
      }
      List<SimDisk> left = reopen(disks);
      assertThatThrownBy(() -> assemble(FORCE, left))
          .hasMessageContaining("--run starts the array");
    }
  }

  /** Replaces disk0 with the disk "fresh", and removes disk0. */
  private static List<SimDisk> replaced(int members) throws Exception {
    List<SimDisk> disks = disks(members);
    createArray(BitmapKind.INTERNAL, disks);
    SimDisk fresh = new SimDisk("fresh", ArrayRig.DISK_BYTES);
    try (LocalMirror mirror = assemble(disks)) {
      mirror.array().members().replace("disk0", fresh, false);
      awaitInSync(mirror);
      assertThat(ArrayRig.state(mirror, fresh)).isInstanceOf(MemberState.InSync.class);
      mirror.array().members().remove("disk0");
      write(mirror, 0, 3, 4096);
    }
    return members == 1
        ? reopen(List.of(disks.get(0), fresh))
        : reopen(List.of(disks.get(0), disks.get(1), fresh));
  }

  @Test
  void reAddingAReplacedDiskIsNotSuggested() throws Exception {
    List<SimDisk> disks = replaced(2);
    assertThatThrownBy(() -> assemble(disks.subList(0, 2)))
        .hasMessageContaining(
            "disk0: it was replaced: its role 0 now belongs to the disk with number 2")
        .message()
        .doesNotContain("--run")
        .doesNotContain("re-add");
  }

  @Test
  void theReplacementIsUsedAndTheOldDiskIsReported() throws Exception {
    List<SimDisk> disks = replaced(2);
    try (LocalMirror mirror = assemble(disks)) {
      assertThat(mirror.array().status().degraded()).isFalse();
      assertThat(read(mirror, 0, 4096)).isEqualTo(bytes(3, 4096));
      assertThat(mirror.array().notices())
          .anyMatch(notice -> notice.startsWith("disk0: it was replaced"))
          .noneMatch(notice -> notice.contains("re-add"));
    }
  }

  /**
   * The disk records that it was being replaced, and no other disk is present to show the outcome.
   */
  @Test
  void aReplacedDiskDoesNotStartAloneWithRun() throws Exception {
    for (int members = 1; members <= 2; members++) {
      SimDisk old = replaced(members).getFirst();
      old.close();
      for (ArrayOptions options : List.of(ArrayOptions.DEFAULT, RUN)) {
        assertThatThrownBy(() -> assemble(options, List.of(old.reopen())))
            .isInstanceOfSatisfying(
                ArrayException.class,
                e -> assertThat(e.reason()).isEqualTo(ArrayException.Reason.PROTECTED))
            .hasMessageContaining("disk0 was being replaced by another disk");
      }
      for (ArrayOptions options : List.of(RUN.withReadOnly(true), RUN.withForce(true))) {
        try (LocalMirror mirror = assemble(options, List.of(old.reopen()))) {
          assertThat(read(mirror, 0, 4096)).isEqualTo(bytes(0, 4096));
        }
      }
    }
  }

  @Test
  void theRemainingMemberStartsWithRunIfTheNewDiskIsLost() throws Exception {
    List<SimDisk> disks = replaced(2);
    try (LocalMirror mirror = assemble(RUN, disks.subList(0, 2))) {
      assertThat(read(mirror, 0, 4096)).isEqualTo(bytes(3, 4096));
      assertThat(mirror.array().status().degraded()).isTrue();
      assertThat(mirror.array().notices())
          .anyMatch(notice -> notice.contains("started without role 0, disk number 2"));
    }
  }
}
