package io.mirrorctl.core.array.internal.management;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.NextBitmap;
import io.mirrorctl.core.array.ReAddRig;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.readd.DiskFailureCause;
import io.mirrorctl.core.readd.DiskFailureHistory;
import io.mirrorctl.core.readd.DiskRemedy;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimFault;
import java.io.IOException;
import java.util.List;
import java.util.UUID;
import java.util.function.Predicate;
import org.junit.jupiter.api.Test;

/** Tests disks that must not become spares, because the array has changed in their absence. */
class ReturningSpareTest {
  private final ReAddRig record = new ReAddRig();

  private boolean isRecorded(UUID disk, Predicate<DiskFailureHistory> condition) {
    return record.update(stored -> stored).find(disk).filter(condition).isPresent();
  }

  private void awaitRecord(UUID disk, Predicate<DiskFailureHistory> condition) {
    await().atMost(TestTimeout.AFTER).until(() -> isRecorded(disk, condition));
  }

  @Test
  void aForcedStartKeepsAReplacedDiskThatMayHoldNewerData() throws IOException {
    List<SimDisk> disks = ArrayRig.newDisks(2);
    UUID replaced = ArrayRig.superblock(disks.get(0)).deviceUuid();
    var backup = new SimDisk("backup", ArrayRig.DISK_BYTES);
    try (LocalMirror mirror = ArrayRig.assemble(disks)) {
      record.start(mirror.array());
      backup.corrupt(0, disks.get(1).peek(0, (int) ArrayRig.DISK_BYTES));
      ArrayRig.write(mirror, 0, 1, 4096);
      disks.get(0).inject(SimFault.everything(IoFailure.GONE));
      ArrayRig.write(mirror, 4096, 2, 4096);
      awaitRecord(replaced, entry -> entry.baseline().isPresent());
      mirror.array().members().add(new SimDisk("new", ArrayRig.DISK_BYTES), false);
      awaitRecord(replaced, DiskFailureHistory::mayBecomeSpare);
    }

    var forced = ArrayOptions.DEFAULT.withRun(true).withForce(true);
    try (LocalMirror mirror = ArrayRig.assemble(forced, List.of(backup))) {
      record.start(mirror.array());
      await()
          .atMost(TestTimeout.AFTER)
          .until(() -> !mirror.array().reAdd().unusedDisks().isEmpty());
      assertThat(isRecorded(replaced, DiskFailureHistory::mayBecomeSpare)).isFalse();
      assertThat(mirror.array().reAdd().unusedDisks())
          .allMatch(disk -> disk.cause() == DiskFailureCause.EXCLUDED);
    }
  }

  @Test
  void theAdviceToRemoveADiskEndsWithItsRemoval() throws IOException {
    List<SimDisk> disks = ArrayRig.newDisks(2);
    String old = disks.getFirst().name();
    try (LocalMirror mirror = ArrayRig.assemble(disks)) {
      AutomaticReAdd reAdd = mirror.array().reAdd();
      record.start(mirror.array());
      mirror.array().members().replace(old, new SimDisk("new", ArrayRig.DISK_BYTES), false);
      await()
          .until(() ->
              reAdd.unusedDisks().stream().anyMatch(disk -> disk.remedy() == DiskRemedy.REMOVE));

      mirror.array().members().remove(old);

      assertThat(reAdd.unusedDisks()).isEmpty();
    }
  }

  @Test
  void aSpareThatMissedTheCreationOfTheBitmapDoesNotPreventTheStart() throws IOException {
    List<SimDisk> disks = ArrayRig.disks(3);
    ArrayRig.createArray(BitmapKind.NONE, disks.subList(0, 2), disks.get(2));
    try (LocalMirror mirror = ArrayRig.assemble(disks.subList(0, 2))) {
      mirror.array().changeBitmapAtStop(new NextBitmap(BitmapKind.INTERNAL, 1, "", ArrayRig.CHUNK));
    }

    List<SimDisk> all = ArrayRig.closeAndReopen(disks);
    try (LocalMirror mirror = ArrayRig.assemble(all)) {
      assertThat(mirror.array().status().degraded()).isFalse();
      assertThat(ArrayRig.state(mirror, all.get(2))).isInstanceOf(MemberState.Faulty.class);
    }
  }
}
