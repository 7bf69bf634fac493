package io.mirrorctl.core.array.internal.membership;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.common.collect.ImmutableList;
import com.google.common.primitives.ImmutableIntArray;
import io.mirrorctl.core.array.ArrayInternals;
import io.mirrorctl.core.array.ClusteredArrayRig;
import io.mirrorctl.core.array.CrashBench;
import io.mirrorctl.core.array.DiskImage;
import io.mirrorctl.core.array.InProcessTestCluster;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.TestNode;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.member.SectorSize;
import io.mirrorctl.core.array.internal.metadata.SuperblockWriter;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.DataFlags;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockCodec;
import io.mirrorctl.core.format.SuperblockReadResult;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimFault;
import io.mirrorctl.core.simulation.SimOperation;
import java.io.IOException;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

/**
 * Tests that, at whatever point a node dies during a member change, the array starts automatically
 * with every disk that has all the data. A single thread does all the work, so that the members are
 * written sequentially.
 */
class InterruptedMemberChangeTest {
  private static final SectorRange SUPERBLOCK = SectorRange.coveringBytes(4096, 4096);

  private static final SectorRange SLOT = SectorRange.coveringBytes(8192, 4096);

  private static InProcessTestCluster newCluster(List<SimDisk> disks) {
    return new InProcessTestCluster(disks, CrashBench.env(Runnable::run), (disk, _) -> disk);
  }

  private static MirrorArray start(List<SimDisk> disks) throws IOException {
    return CrashBench.assemble(disks, false, Runnable::run);
  }

  /** Returns the contents of the disks before each write that the given work performs. */
  private static List<List<DiskImage>> captureCrashImages(
      List<SimDisk> disks, ClusteredArrayRig.Work work) throws Exception {
    List<List<DiskImage>> crashImages = new ArrayList<>();
    for (SimDisk disk : disks) {
      disk.setHook(operation -> {
        if (operation.kind() == SimOperation.Kind.WRITE) {
          crashImages.add(disks.stream().map(DiskImage::of).toList());
        }
      });
    }
    work.run();
    disks.forEach(disk -> disk.setHook(_ -> {}));
    return crashImages;
  }

  /** Returns the disks whose images belong to an array. */
  private static List<SimDisk> disks(List<DiskImage> images) throws IOException {
    List<SimDisk> disks = new ArrayList<>();
    for (DiskImage image : images) {
      SimDisk disk = image.disk("disk" + disks.size(), CrashBench.DISK_BYTES);
      if (MemberMetadata.read(disk).superblock() instanceof SuperblockReadResult.Valid) {
        disks.add(disk);
      }
    }
    return disks;
  }

  private static void assertInSync(MirrorArray array, int... disks) {
    for (int disk : disks) {
      assertThat(array.status().members().get(disk).state()).isInstanceOf(MemberState.InSync.class);
    }
  }

  @Test
  void aNewDiskTakesAVacantRole() throws Exception {
    List<SimDisk> disks = CrashBench.create(BitmapKind.INTERNAL, 2);
    MirrorArray array = start(disks);
    array.members().fail("disk1");
    SimDisk added = new SimDisk("added", CrashBench.DISK_BYTES);
    List<SimDisk> all = List.of(disks.get(0), disks.get(1), added);
    for (List<DiskImage> afterCrash :
        captureCrashImages(all, () -> array.members().add(added, false))) {
      assertInSync(start(disks(afterCrash)), 0);
    }
  }

  private static void assertFailedReAddIsCrashSafe(
      List<SimDisk> disks, SectorRange unwritable, ClusteredArrayRig.Work reAdd) throws Exception {
    disks.get(2).inject(SimFault.writes(unwritable, IoFailure.OTHER));
    List<List<DiskImage>> crashImages =
        captureCrashImages(
            disks,
            () ->
                assertThatThrownBy(reAdd::run)
                    .hasMessageContaining("superblocks cannot be written"));
    for (List<DiskImage> afterCrash : crashImages) {
      assertInSync(start(disks(afterCrash)), 0, 1);
    }
  }

  @Test
  void aCrashDuringAFailedReAddLeavesTheOtherMembersInSync() throws Exception {
    List<SimDisk> disks = CrashBench.create(BitmapKind.INTERNAL, 3);
    MirrorArray array = start(disks);
    array.members().fail("disk2");
    assertFailedReAddIsCrashSafe(disks, SUPERBLOCK, () -> array.members().reAdd("disk2"));
  }

  @Test
  void aCrashDuringAFailedClusteredReAddLeavesTheOtherMembersInSync() throws Exception {
    for (SectorRange unwritable : List.of(SUPERBLOCK, SLOT)) {
      List<SimDisk> disks = CrashBench.create(BitmapKind.CLUSTERED, 3);
      TestNode node = newCluster(disks).joinIdle();
      node.fail(2);
      assertFailedReAddIsCrashSafe(disks, unwritable, () -> node.reAdd(2));
    }
  }

  /**
   * No node has continued without the member, regardless of what the disk being rebuilt records.
   */
  @Test
  void aMemberStaysInSyncIfItsFailureDuringARebuildIsInterrupted() throws Exception {
    List<SimDisk> disks = CrashBench.create(BitmapKind.CLUSTERED, 3);
    TestNode node = newCluster(disks).joinIdle();
    node.fail(2);
    node.reAdd(2);
    List<List<DiskImage>> crashImages = captureCrashImages(disks, () -> node.fail(0));
    assertThat(crashImages).hasSizeGreaterThan(2);
    for (List<DiskImage> afterCrash : crashImages) {
      assertThatThrownBy(() -> start(disks(afterCrash).subList(1, 3)))
          .hasMessageContaining("1 of 3 members are missing");
      List<SimDisk> found = disks(afterCrash);
      for (List<DiskImage> afterSecondCrash :
          captureCrashImages(found, () -> assertInSync(start(found), 0, 1))) {
        assertInSync(start(disks(afterSecondCrash)), 0, 1);
      }
    }
  }

  @Tag("slow")
  @Test
  void twoInterruptedStartsFailNoMember() throws Exception {
    for (BitmapKind kind : List.of(BitmapKind.INTERNAL, BitmapKind.CLUSTERED)) {
      List<SimDisk> disks = CrashBench.create(kind, 3);
      for (List<DiskImage> afterCrash : captureCrashImages(disks, () -> start(disks))) {
        List<SimDisk> again = disks(afterCrash);
        for (List<DiskImage> afterSecondCrash : captureCrashImages(again, () -> start(again))) {
          assertThat(start(disks(afterSecondCrash)).status().members())
              .hasSize(3)
              .noneMatch(member -> member.state() instanceof MemberState.Faulty);
        }
      }
    }
  }

  /** Until all nodes have applied the change, the array must not start without the member. */
  @Test
  void membersThatAreBehindDoNotYetMarkAnyMemberFaulty() throws Exception {
    List<SimDisk> disks = CrashBench.create(BitmapKind.CLUSTERED, 4);
    MemberSet all = ArrayInternals.of(start(disks)).members().current();
    List<MirrorLeg> legs = new ArrayList<>(all.legs());
    legs.set(0, legs.getFirst().with(new MemberState.Faulty("test")));
    // This is the event count from a node that died after updating one member.
    long events = all.events() + 1;
    var next =
        new MemberSet(
            ImmutableList.copyOf(legs), all.raidDisks(), all.sizeSectors(), events, DataFlags.NONE);
    Member updatedMember = legs.get(1).member();
    updatedMember.superblock(updatedMember.superblock().toBuilder().events(events).build());
    var superblocks =
        new SuperblockWriter(
            BitmapKind.CLUSTERED, SectorSize.of(512, 512), CrashBench.env(Runnable::run));

    List<List<DiskImage>> crashImages =
        captureCrashImages(
            disks,
            () -> assertThat(superblocks.write(next, next.withEvents(events + 1), true)).isEmpty());

    assertThat(crashImages).hasSize(5);
    for (List<DiskImage> afterCrash : crashImages) {
      for (SimDisk disk : disks(afterCrash)) {
        assertThat(superblock(disk).roleOf(0)).isZero();
      }
    }
  }

  /** The survivor drops the new disk, which the only updated superblock lists (invariant I5). */
  @Test
  void aTakeoverOfAnInterruptedReplacementReusesNoEventCountForOtherRoles() throws Exception {
    List<SimDisk> disks = CrashBench.create(BitmapKind.CLUSTERED, 3);
    InProcessTestCluster cluster = newCluster(disks);
    TestNode sender = cluster.joinIdle();
    TestNode survivor = cluster.joinIdle();
    SimDisk added = cluster.makeDiscoverable(new SimDisk("added", CrashBench.DISK_BYTES));
    var superblockWrites = new AtomicInteger();
    for (SimDisk disk : disks) {
      disk.setHook(operation -> {
        if (operation.changes(SUPERBLOCK) && superblockWrites.incrementAndGet() > 1) {
          sender.die("killed after it has updated one member");
          throw new IOException("the sender is dead");
        }
      });
    }
    assertThatThrownBy(
            () -> sender.array().members().replace("disk1", sender.openPath(added), false))
        .isInstanceOf(IOException.class);
    List<Integer> rolesOfAdded = new ArrayList<>();
    for (SimDisk disk : disks) {
      rolesOfAdded.add(superblock(disk).roleOf(3));
    }
    assertThat(rolesOfAdded)
        .containsExactlyInAnyOrder(1, Superblock.ROLE_SPARE, Superblock.ROLE_SPARE);

    assertOneSetOfRolesPerEventCount(captureCrashImages(disks, () -> cluster.recoverFrom(sender)));
    assertInSync(survivor.array(), 0, 1, 2);
  }

  /** The start drops the missing disk, which the only updated superblock lists (invariant I5). */
  @Test
  void aDegradedStartAfterAnInterruptedChangeReusesNoEventCountForOtherRoles() throws Exception {
    for (BitmapKind kind : List.of(BitmapKind.INTERNAL, BitmapKind.CLUSTERED)) {
      List<SimDisk> disks = CrashBench.create(kind, 4).subList(0, 3);
      raiseEvents(disks.getFirst());
      assertOneSetOfRolesPerEventCount(
          captureCrashImages(
              disks, () -> assertInSync(CrashBench.assemble(disks, true, Runnable::run), 0, 1, 2)));
    }
  }

  private static void assertOneSetOfRolesPerEventCount(List<List<DiskImage>> crashImages)
      throws IOException {
    Map<Long, ImmutableIntArray> roles = new HashMap<>();
    for (List<DiskImage> afterCrash : crashImages) {
      for (SimDisk disk : disks(afterCrash)) {
        Superblock own = superblock(disk).settled();
        assertThat(own.devRoles())
            .as("the roles of %s at event count %d", disk.name(), own.events())
            .isEqualTo(roles.computeIfAbsent(own.events(), _ -> own.devRoles()));
      }
    }
    assertThat(roles).as("the event counts that were seen").hasSizeGreaterThan(2);
  }

  @Test
  void allMembersStayInSyncIfTwoNodesDieInTurnWhileFailingAMember() throws Exception {
    List<SimDisk> disks = CrashBench.create(BitmapKind.CLUSTERED, 3);
    TestNode node = newCluster(disks).joinIdle();
    int unfinished = 0;
    for (List<DiskImage> afterCrash : captureCrashImages(disks, () -> node.fail(0))) {
      List<SimDisk> found = disks(afterCrash);
      if (isLeaving(0, found.get(1)) && isLeaving(0, found.get(2))) {
        unfinished++;
        raiseEvents(found.get(1)); // The second node does this when it completes the change.
        raiseEvents(found.get(2));
        assertInSync(start(found), 0, 1, 2);
      }
    }
    assertThat(unfinished).isPositive();
  }

  private static Superblock superblock(SimDisk disk) throws IOException {
    return ((SuperblockReadResult.Valid) MemberMetadata.read(disk).superblock()).superblock();
  }

  private static boolean isLeaving(int number, SimDisk disk) throws IOException {
    return superblock(disk).isLeaving(number);
  }

  private static void raiseEvents(SimDisk disk) throws IOException {
    Superblock own = superblock(disk);
    Superblock next = own.toBuilder().events(own.events() + 1).build();
    disk.write(SUPERBLOCK.startBytes(), SuperblockCodec.encode(next));
  }
}
