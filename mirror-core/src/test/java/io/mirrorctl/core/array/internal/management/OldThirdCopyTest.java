package io.mirrorctl.core.array.internal.management;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatCode;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.common.primitives.ImmutableIntArray;
import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.ClusteredArrayRig;
import io.mirrorctl.core.array.Members;
import io.mirrorctl.core.array.ReAddRig;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimFault;
import java.io.IOException;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Tests the return of a disk after all members that its superblock lists have left the array. */
@Timeout(value = TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class OldThirdCopyTest {
  private static final int CHUNK = ClusteredArrayRig.CHUNK;

  private final ReAddRig record = new ReAddRig();

  private LocalMirror assemble(List<SimDisk> disks) throws IOException {
    LocalMirror mirror = ArrayRig.assemble(disks);
    record.start(mirror.array());
    return mirror;
  }

  @Test
  void aDiskThatIsMerelyOldIsReAdded() throws IOException {
    List<SimDisk> disks = ArrayRig.newDisks(3);
    try (LocalMirror mirror = assemble(disks)) {
      Members members = mirror.array().members();
      members.fail("disk0");
      members.fail("disk1");
      members.reAdd("disk0");
      ArrayRig.awaitInSync(mirror);
      members.fail("disk2");
      ArrayRig.write(mirror, 0, 4, CHUNK);
      members.remove("disk1");
      members.remove("disk2");
      SimDisk old = disks.get(1).reopen();
      assertThatCode(() -> members.reAdd(old)).as("the re-add").doesNotThrowAnyException();
      ArrayRig.awaitInSync(mirror);
      ArrayRig.assertEqualData(disks.get(0), old);
    }
  }

  @Test
  void disksThatFormedASeparateArrayAreRefused() throws IOException {
    List<SimDisk> disks = ArrayRig.newDisks(3);
    try (LocalMirror mirror = assemble(disks)) {
      long events = ArrayRig.superblock(disks.get(1)).events();
      Members members = mirror.array().members();
      List<SimDisk> others = disks.subList(1, 3);
      others.forEach(disk -> disk.inject(SimFault.everything(IoFailure.GONE)));
      ArrayRig.write(mirror, 0, 1, CHUNK);
      members.remove("disk1");
      disks.get(1).heal();
      // The first superblock of a separate start has the event count of the failure.
      SimDisk diverged = disks.get(1).reopen();
      ArrayRig.rewrite(
          diverged,
          own ->
              own.events(events + 1).devRoles(ImmutableIntArray.of(Superblock.ROLE_FAULTY, 1, 2)));
      assertThatThrownBy(() -> members.reAdd(diverged))
          .isInstanceOfSatisfying(
              ArrayException.class,
              e -> assertThat(e.reason()).isEqualTo(ArrayException.Reason.PROTECTED));
    }
  }
}
