package io.mirrorctl.core.array.internal.metadata;

import static io.mirrorctl.core.array.ArrayRig.assemble;
import static io.mirrorctl.core.array.ArrayRig.assertEqualData;
import static io.mirrorctl.core.array.ArrayRig.awaitInSync;
import static io.mirrorctl.core.array.ArrayRig.newDisks;
import static io.mirrorctl.core.array.ArrayRig.write;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ArrayEvent;
import io.mirrorctl.core.array.ArrayInternals;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.ArrayWait;
import io.mirrorctl.core.array.DiskImage;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.RestartingDisk;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimFault;
import io.mirrorctl.core.simulation.SimOperation;
import java.io.IOException;
import java.util.List;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Tests an array whose second disk server exports a different disk after a restart. */
@Timeout(value = TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class DiskIdentityMonitorTest {
  private SimDisk local;
  private SimDisk remote;
  private SimDisk initialSnapshot;
  private RestartingDisk server;
  private LocalMirror mirror;
  private List<ArrayEvent> events;

  @BeforeEach
  void start() throws IOException {
    List<SimDisk> disks = newDisks(2);
    local = disks.get(0);
    remote = disks.get(1);
    initialSnapshot = copy(remote);
    server = new RestartingDisk(remote);
    mirror = assemble(List.of(local, server));
    events = ArrayRig.record(mirror);
    write(mirror, 0, 1, 4096);
  }

  @AfterEach
  void stop() throws IOException {
    mirror.close();
  }

  private static SimDisk copy(SimDisk disk) {
    return DiskImage.of(disk).disk("copy", disk.sizeBytes());
  }

  private MemberState state() {
    return ArrayRig.state(mirror, remote);
  }

  private void assertOriginalCanBeReAdded() throws Exception {
    server.restartWith(remote);
    assertThat(mirror.array().waits()).noneMatch(ArrayWait.OtherDisk.class::isInstance);
    mirror.array().members().reAdd("disk1");
    awaitInSync(mirror);
    assertThat(state()).isEqualTo(new MemberState.InSync());
    mirror.flush();
    assertEqualData(local, remote);
  }

  private void assertNotUsed(SimDisk other, String found) throws Exception {
    server.restartWith(other);
    assertThat(mirror.array().waits())
        .anyMatch(wait ->
            wait instanceof ArrayWait.OtherDisk(String disk, String what, long _)
                && disk.equals("disk1")
                && what.contains(found));
    write(mirror, 1 << 20, 2, 4096);

    assertThat(state()).isInstanceOf(MemberState.Faulty.class);
    assertThat(other.log()).allMatch(logged -> logged.operation().kind() == SimOperation.Kind.READ);
    assertThat(List.copyOf(events))
        .filteredOn(ArrayEvent.OtherDisk.class::isInstance)
        .singleElement()
        .matches(event -> ((ArrayEvent.OtherDisk) event).found().contains(found));
    assertOriginalCanBeReAdded();
  }

  @Test
  void anotherArraysDiskIsNotWritten() throws Exception {
    assertNotUsed(copy(newDisks(2).get(1)), "a member of md array");
  }

  @Test
  void anEmptyDiskIsNotWritten() throws Exception {
    assertNotUsed(new SimDisk("empty", ArrayRig.DISK_BYTES), "no md superblock");
  }

  @Test
  void theOtherMemberIsNotUsedTwice() throws Exception {
    assertNotUsed(copy(local), "the disk that the array also uses as disk0");
  }

  @Test
  void anOlderStateOfTheDiskIsNotWritten() throws Exception {
    assertNotUsed(initialSnapshot, "an older state of itself");
  }

  @Test
  void aSnapshotOfThisRunIsNotWritten() throws Exception {
    SimDisk snapshot = copy(remote);
    write(mirror, 0, 3, 4096);
    ArrayInternals.of(mirror.array()).bitmap().sweep();
    assertNotUsed(snapshot, "an older state of itself");
  }

  @Test
  void aDiskThatWasModifiedExternallyIsNotWritten() throws Exception {
    SimDisk changed = copy(remote);
    ArrayRig.rewrite(
        changed, superblock -> superblock.events(mirror.array().status().events() + 2));
    assertNotUsed(changed, "changes by another node or program");
  }

  @Test
  void aDiskThatWasMovedToAnotherServerStaysInUse() throws Exception {
    mirror.flush();
    SimDisk moved = copy(remote);
    server.restartWith(moved);
    write(mirror, 1 << 20, 2, 4096);
    assertThat(state()).isEqualTo(new MemberState.InSync());
    mirror.flush();
    assertEqualData(local, moved);
  }

  @Test
  void aBadSectorDoesNotMakeADiskForeign() throws Exception {
    long sector = Superblock.SUPER_OFFSET;
    remote.inject(SimFault.reads(SectorRange.ofLength(sector, 8), IoFailure.MEDIUM));
    server.restartWith(remote);
    write(mirror, 1 << 20, 2, 4096);
    assertThat(state()).isEqualTo(new MemberState.InSync());
  }

  @Test
  void aFailedDiskMayComeBackInAnOlderState() throws Exception {
    mirror.array().members().fail("disk1");
    server.restartWith(initialSnapshot);
    mirror.array().members().reAdd("disk1");
    awaitInSync(mirror);
    mirror.flush();
    assertEqualData(local, initialSnapshot);
  }

  @Test
  void aNewDiskIsAlsoVerified() throws Exception {
    SimDisk third = new SimDisk("disk2", ArrayRig.DISK_BYTES);
    var thirdServer = new RestartingDisk(third);
    mirror.array().members().growMembers(3);
    mirror.array().members().add(thirdServer, false);
    awaitInSync(mirror);
    SimDisk other = copy(newDisks(2).get(1));
    thirdServer.restartWith(other);
    write(mirror, 1 << 20, 2, 4096);
    assertThat(ArrayRig.state(mirror, third)).isInstanceOf(MemberState.Faulty.class);
    assertThat(other.log()).allMatch(logged -> logged.operation().kind() == SimOperation.Kind.READ);
  }
}
