package io.mirrorctl.core.array;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.collect.Iterables;
import com.google.common.hash.HashCode;
import com.google.common.hash.Hashing;
import io.mirrorctl.core.array.internal.assembly.AssembledArrayState;
import io.mirrorctl.core.array.internal.assembly.AssemblyPlan;
import io.mirrorctl.core.array.internal.member.CandidateDisk;
import io.mirrorctl.core.array.internal.member.DiskWatchdog;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockReadResult;
import io.mirrorctl.core.simulation.SectorOracle;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;

/**
 * Assembles disks as a user would after a power cut, with all members and with one missing, and
 * verifies every guarantee. A combination of disks is checked only once, and each disk runs alone
 * only once.
 */
final class PowerCutRecoveryChecker {
  private final BitmapKind kind;
  private final Set<HashCode> seen = new HashSet<>();
  private final Set<HashCode> seenAlone = new HashSet<>();
  private long outcomes;

  PowerCutRecoveryChecker(BitmapKind kind) {
    this.kind = kind;
  }

  /** Returns the number of outcomes presented. */
  long outcomes() {
    return outcomes;
  }

  /** Returns the number of distinct outcomes. */
  long distinctOutcomes() {
    return seen.size();
  }

  /**
   * Checks one outcome.
   *
   * @param promised the versions that must be present
   * @param neverDegraded whether no member was ever failed
   */
  void check(List<DiskImage> images, SectorOracle oracle, int[] promised, boolean neverDegraded)
      throws IOException {
    outcomes++;
    HashCode expectation =
        Hashing.murmur3_128()
            .hashString(oracle.describeAccepted(promised) + " " + neverDegraded, UTF_8);
    List<HashCode> fingerprints = images.stream().map(DiskImage::fingerprint).toList();
    if (!seen.add(Hashing.combineOrdered(Iterables.concat(fingerprints, List.of(expectation))))) {
      return;
    }
    List<SimDisk> disks = disks(images);
    AssembledArrayState assembly =
        AssembledArrayState.read(
            "test",
            disks,
            ArrayOptions.DEFAULT.withRun(true).withForce(true),
            ClusterPort.singleNode(),
            DiskWatchdog.withoutTimeout());
    assertThat(assembly.isBitmapLost()).as("the bitmap cannot be used").isFalse();
    if (kind != BitmapKind.NONE) {
      BitmapCoverage.check(disks);
    }
    List<String> inSync =
        assembly.plan().placements().stream()
            .filter(AssemblyPlan.Placement::isInSync)
            .map(place -> place.candidate().disk())
            .toList();
    if (neverDegraded && disks.size() == 2) { // A third disk may have partially replaced a member.
      assertThat(inSync).as("members in sync").hasSize(2);
    }
    MirrorArray array = CrashBench.assemble(disks, !neverDegraded, Runnable::run);
    byte[] data = CrashBench.read(array);
    oracle.check(data, promised);
    recoverAndVerify(array, disks, data);
    for (int disk = 0; disk < disks.size(); disk++) {
      boolean isNew =
          inSync.contains(disks.get(disk).name())
              && seenAlone.add(
                  Hashing.combineOrdered(List.of(fingerprints.get(disk), expectation)));
      if (isNew) {
        checkAlone(disk, images, oracle, promised);
      }
    }
  }

  /** Returns the disks that belong to an array. */
  private static List<SimDisk> disks(List<DiskImage> images) throws IOException {
    List<SimDisk> disks = new ArrayList<>();
    for (int i = 0; i < images.size(); i++) {
      SimDisk disk = images.get(i).disk("disk" + i, CrashBench.DISK_BYTES);
      if (MemberMetadata.read(disk).superblock() instanceof SuperblockReadResult.Valid) {
        disks.add(disk);
      }
    }
    return disks;
  }

  /**
   * Recovers the array and checks that reads remain stable and that all members end up identical
   * and clean.
   */
  private void recoverAndVerify(MirrorArray array, List<SimDisk> disks, byte[] data)
      throws IOException {
    for (ArrayStatus.MemberStatus member : array.status().members()) {
      if (member.state() instanceof MemberState.Faulty) {
        reAddOrRemove(array, member.disk());
      }
    }
    assertThat(CrashBench.read(array)).as("what is read before the resync").isEqualTo(data);
    CrashBench.copyAll(array);
    assertThat(CrashBench.read(array)).as("what is read after the resync").isEqualTo(data);
    List<String> inSync =
        array.status().members().stream()
            .filter(member -> member.state() instanceof MemberState.InSync)
            .map(ArrayStatus.MemberStatus::disk)
            .toList();
    assertThat(inSync).as("members in sync after the resync").hasSizeGreaterThanOrEqualTo(2);
    boolean degraded = array.status().degraded(); // There may be more roles than disks.
    array.close();
    checkClosed(
        disks.stream().filter(disk -> inSync.contains(disk.name())).map(SimDisk::reopen).toList(),
        !degraded);
  }

  /** Re-adds a disk, or removes it if it has been replaced or never had a role. */
  private static void reAddOrRemove(MirrorArray array, String disk) throws IOException {
    boolean isBack = false;
    if (isAnyRoleVacant(array)) {
      try {
        array.members().reAdd(disk);
        isBack = true;
      } catch (ArrayException neverAMember) {
        assertThat(disk).isEqualTo(CrashWorkload.NEW_DISK);
      }
    }
    if (!isBack) {
      array.members().remove(disk);
    }
  }

  private static boolean isAnyRoleVacant(MirrorArray array) {
    long taken =
        array.status().members().stream()
            .filter(member -> member.state().receives())
            .mapToInt(ArrayStatus.MemberStatus::role)
            .distinct()
            .count();
    return taken < array.status().raidDisks();
  }

  /** An array with a vacant role is not expected to be clean. */
  private void checkClosed(List<SimDisk> members, boolean clean) throws IOException {
    ArrayRig.assertEqualData(
        members.getFirst(), members.subList(1, members.size()).toArray(SimDisk[]::new));
    long events = ArrayRig.superblock(members.getFirst()).events();
    for (SimDisk disk : members) {
      Superblock superblock = ArrayRig.superblock(disk);
      assertThat(superblock.events()).as("events of %s", disk).isEqualTo(events);
      if (!clean) {
        continue;
      }
      assertThat(superblock.isClean()).as("%s is clean", disk).isTrue();
      if (kind != BitmapKind.NONE) {
        assertThat(CandidateDisk.read(disk).metadata().readSlot(disk, 0).dirtyRanges())
            .as("bits set on %s", disk)
            .isEmpty();
      }
    }
  }

  /** Runs one member alone for a while, and then brings the other members back. */
  private void checkAlone(int disk, List<DiskImage> images, SectorOracle oracle, int[] promised)
      throws IOException {
    List<SimDisk> disks = disks(images);
    MirrorArray alone = CrashBench.assemble(List.of(disks.get(disk)), true, Runnable::run);
    oracle.check(CrashBench.read(alone), promised);
    alone.device().write(512, ArrayRig.filled(disk + 1, 512), WriteOption.NONE);
    byte[] data = CrashBench.read(alone);
    alone.close();
    disks.set(disk, disks.get(disk).reopen());
    MirrorArray array = CrashBench.assemble(disks, true, Runnable::run);
    assertThat(CrashBench.read(array)).as("what %s had alone", disks.get(disk)).isEqualTo(data);
    recoverAndVerify(array, disks, data);
  }
}
