package io.mirrorctl.core.array.internal.integrity;

import static io.mirrorctl.core.array.ChecksumBench.DATA;
import static io.mirrorctl.core.array.ChecksumBench.assemble;
import static io.mirrorctl.core.array.ChecksumBench.computeChecksums;
import static io.mirrorctl.core.array.ChecksumBench.content;
import static io.mirrorctl.core.array.ChecksumBench.store;
import static io.mirrorctl.core.array.ChecksumBench.write;
import static io.mirrorctl.core.array.CrashBench.copyAll;
import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.ChecksumBench;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.CrashBench;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.DamageRecord;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimFault;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.SplittableRandom;

/** A running {@link ChecksumBench} array that can be corrupted, crashed and restarted. */
final class RecoveryBench {
  final List<SimDisk> disks = new ArrayList<>(ChecksumBench.covered(BitmapKind.INTERNAL));
  MirrorArray array = assemble(disks);
  private int nextDisk = disks.size();

  RecoveryBench() throws IOException {}

  static SectorRange onDisk(long block) {
    return SectorRange.coveringBytes(DATA + block * BLOCK_BYTES, BLOCK_BYTES);
  }

  byte[] stored(int disk, long block) {
    return disks.get(disk).peek(onDisk(block).startBytes(), BLOCK_BYTES);
  }

  /** Changes a block on one disk without the array's knowledge. */
  void corrupt(int disk, long block, int version) {
    disks.get(disk).corrupt(onDisk(block).startBytes(), content(version));
  }

  void addMember() throws IOException {
    disks.add(ChecksumBench.disk(nextDisk++));
    array.members().add(disks.getLast(), false);
    array.members().growMembers(disks.size());
    copyAll(array);
  }

  void replace(int disk) throws IOException {
    String old = disks.set(disk, ChecksumBench.disk(nextDisk++)).name();
    array.members().replace(old, disks.get(disk), false);
    copyAll(array);
    array.members().remove(old);
  }

  /** Fails and removes a disk, which keeps its content. */
  void unplug(int disk) throws IOException {
    array.members().fail(disks.get(disk).name());
    array.members().remove(disks.get(disk).name());
  }

  void reAdd(int disk) throws IOException {
    disks.set(disk, disks.get(disk).reopen());
    array.members().reAdd(disks.get(disk));
  }

  /** Completes all background work. */
  void finishBackgroundWork() throws IOException {
    copyAll(array);
    array.clearIdleBits();
    store(array);
    computeChecksums(array);
  }

  /** Kills the process and assembles the array again, without starting the resync. */
  void crash() throws IOException {
    List<SimDisk> members = members();
    members.forEach(disk -> disk.crashProcess(new SplittableRandom(1)));
    start(members);
  }

  void restart() throws IOException {
    List<SimDisk> members = members();
    array.close();
    start(members);
  }

  /** Crashes during a write that has reached exactly one member. */
  void crashDuringWrite(long block, int version) throws IOException {
    failWrite(block, version);
    crash();
  }

  /** Makes a write fail on all members, although the first one stores the data. */
  void failWrite(long block, int version) {
    members().forEach(disk -> disk.inject(SimFault.writes(onDisk(block), IoFailure.OTHER)));
    assertThatThrownBy(() -> write(array, block, version)).isInstanceOf(IOException.class);
    members().forEach(SimDisk::heal);
    corrupt(disks.indexOf(members().getFirst()), block, version);
  }

  private List<SimDisk> members() {
    return disks.stream()
        .filter(disk ->
            array.status().members().stream().anyMatch(member -> member.disk().equals(disk.name())))
        .toList();
  }

  private void start(List<SimDisk> members) throws IOException {
    List<SimDisk> reopened = ArrayRig.reopen(members);
    disks.replaceAll(disk -> members.contains(disk) ? reopened.get(members.indexOf(disk)) : disk);
    // A new seed gives the disks that are added later new device UUIDs.
    array =
        MirrorArray.assemble(
            "test",
            reopened,
            ArrayOptions.DEFAULT.withRun(true),
            ClusterPort.singleNode(),
            CrashBench.env(Runnable::run, nextDisk + 1));
  }

  DamageRecord findings() {
    return array.damage().findings();
  }

  void assertOnAllDisks(long block, int version) {
    for (int disk = 0; disk < disks.size(); disk++) {
      assertThat(stored(disk, block))
          .as("I15: block %d on disk %d", block, disk)
          .isEqualTo(content(version));
    }
  }
}
