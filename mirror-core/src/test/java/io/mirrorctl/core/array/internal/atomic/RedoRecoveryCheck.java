package io.mirrorctl.core.array.internal.atomic;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.hash.HashCode;
import com.google.common.hash.Hashing;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.ArrayStatus;
import io.mirrorctl.core.array.CrashPoints;
import io.mirrorctl.core.array.DiskImage;
import io.mirrorctl.core.array.DiskLog;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.simulation.SectorOracle;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;

/**
 * Assembles disks with a redo area after a power cut, and checks that each atomic write is applied
 * entirely or not at all. It checks with both members, with each member alone, after a second power
 * cut during recovery, and after use by a program that is unaware of the redo area. Data written
 * afterwards must never be undone.
 */
final class RedoRecoveryCheck {
  /**
   * The other program, if any, that uses the disks between the power cut and this program's
   * restart.
   */
  enum ForeignProgram {
    /** A program that is unaware of the redo area, and whose superblocks show that. */
    STRANGER,
    /**
     * A planted bug: a program that is unaware of the redo area, but whose superblocks do not show
     * that.
     */
    SILENT_STRANGER
  }

  /** The first sector of the data on each disk. */
  static final long DATA_START = 2048;

  private final int first;
  private final int count;
  private final Set<Integer> plain;
  private final ForeignProgram guest;
  private final Set<HashCode> seen = new HashSet<>();
  private final Set<HashCode> seenData = new HashSet<>();
  private long outcomes;

  /**
   * Creates a check for one group of sectors.
   *
   * @param first the first of the sectors that are written together
   * @param plain the versions of those sectors that need not be atomic
   */
  RedoRecoveryCheck(int first, int count, Set<Integer> plain, ForeignProgram guest) {
    this.first = first;
    this.count = count;
    this.plain = plain;
    this.guest = guest;
  }

  String statistics() {
    return "%d outcomes, %d of them different, %d with other data"
        .formatted(outcomes, seen.size(), seenData.size());
  }

  void check(List<DiskImage> images, SectorOracle oracle, int[] promised) throws IOException {
    outcomes++;
    if (!seen.add(fingerprint(images, promised, 0))) {
      return;
    }
    if (seenData.add(fingerprint(images, promised, DATA_START))) {
      checkInterrupted(images, oracle, promised);
    }
    List<Integer> inSync = checkNewWrites(RedoBench.disks(images), oracle, promised);
    for (int disk : inSync) {
      var _ = checkNewWrites(List.of(RedoBench.disks(images).get(disk)), oracle, promised);
    }
    List<SimDisk> inSyncDisks = inSync.stream().map(RedoBench.disks(images)::get).toList();
    byte[] foreignData = ArrayRig.bytes(0x5a, 512);
    RedoBench.simulateForeignUse(
        inSyncDisks, first, foreignData, guest == ForeignProgram.SILENT_STRANGER);
    assertHolds("what another program has written", inSyncDisks, foreignData);
  }

  private void assertHolds(String what, List<SimDisk> disks, byte[] data) throws IOException {
    byte[] all = RedoBench.read(RedoBench.assemble(disks, Runnable::run));
    assertThat(Arrays.mismatch(Arrays.copyOfRange(all, first * 512, (first + 1) * 512), data))
        .as("first byte that is not %s", what)
        .isEqualTo(-1);
  }

  /**
   * Returns a hash of the images and the promised versions.
   *
   * @param from the first relevant sector
   */
  private static HashCode fingerprint(List<DiskImage> images, int[] promised, long from) {
    List<HashCode> all = new ArrayList<>();
    for (DiskImage image : images) {
      Map<Long, DiskImage.Content> sectors = new HashMap<>(image.sectors());
      sectors.keySet().removeIf(sector -> sector < from);
      all.add(new DiskImage(sectors).fingerprint());
    }
    all.add(Hashing.murmur3_128().hashInt(Arrays.hashCode(promised)));
    return Hashing.combineOrdered(all);
  }

  /**
   * Checks that new writes persist, regardless of what remained of an atomic write.
   *
   * @return the indexes of the in-sync disks
   */
  private List<Integer> checkNewWrites(List<SimDisk> disks, SectorOracle oracle, int[] promised)
      throws IOException {
    MirrorArray array = RedoBench.assemble(disks, Runnable::run);
    checkAtomicity(array, oracle, promised);
    List<Integer> inSync = inSync(array, disks);
    array.device().write(first * 512L, ArrayRig.filled(0xa5, 512), WriteOption.ONLY_DURABLE);
    for (int disk : inSync) {
      SimDisk alone = DiskImage.of(disks.get(disk)).disk("disk", RedoBench.DISK_BYTES);
      assertHolds("what was written since", List.of(alone), ArrayRig.bytes(0xa5, 512));
    }
    return inSync;
  }

  private static List<Integer> inSync(MirrorArray array, List<SimDisk> disks) {
    List<Integer> inSync = new ArrayList<>();
    for (ArrayStatus.MemberStatus member : array.status().members()) {
      if (member.state() instanceof MemberState.InSync) {
        inSync.add(disks.stream().map(SimDisk::name).toList().indexOf(member.disk()));
      }
    }
    return inSync;
  }

  private void checkAtomicity(MirrorArray array, SectorOracle oracle, int[] promised)
      throws IOException {
    byte[] data = RedoBench.read(array);
    oracle.check(data, promised);
    int one = oracle.version(first, data, first * 512);
    for (int sector = first + 1; sector < first + count; sector++) {
      int other = oracle.version(sector, data, sector * 512);
      if (!plain.contains(Math.max(one, other))) {
        assertThat(other)
            .as("version of sector %d, beside that of the first", sector)
            .isEqualTo(one);
      }
    }
  }

  /** Cuts the power again at every point of the startup. */
  private void checkInterrupted(List<DiskImage> images, SectorOracle oracle, int[] promised)
      throws IOException {
    DiskLog log = new DiskLog(() -> promised);
    List<SimDisk> disks = RedoBench.disks(images);
    List<BlockDevice> logged = new ArrayList<>();
    for (int i = 0; i < disks.size(); i++) {
      logged.add(log.logged(0, i, disks.get(i)));
    }
    var _ = RedoBench.assemble(logged, log);
    CrashPoints points =
        new CrashPoints(
            images,
            (left, owed) -> {
              if (seenData.add(fingerprint(left, owed, DATA_START))) {
                List<SimDisk> both = RedoBench.disks(left);
                MirrorArray array = RedoBench.assemble(both, Runnable::run);
                checkAtomicity(array, oracle, owed);
                for (int disk : inSync(array, both)) { // The other disk is lost as well.
                  List<DiskImage> alone = List.of(left.get(disk));
                  if (seenData.add(fingerprint(alone, owed, DATA_START))) {
                    checkAtomicity(
                        RedoBench.assemble(RedoBench.disks(alone), Runnable::run), oracle, owed);
                  }
                }
              }
            });
    points.check(log.entries(), 0, promised);
  }
}
