package io.mirrorctl.core.array.internal.integrity;

import static io.mirrorctl.core.array.ChecksumBench.BLOCKS;
import static io.mirrorctl.core.array.ChecksumBench.DISK_BYTES;
import static io.mirrorctl.core.array.ChecksumBench.VALUES_PER_PAGE;
import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.hash.HashCode;
import com.google.common.hash.Hashing;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.BitmapCoverage;
import io.mirrorctl.core.array.ChecksumBench;
import io.mirrorctl.core.array.Checksums;
import io.mirrorctl.core.array.CrashBench;
import io.mirrorctl.core.array.CrashPoints;
import io.mirrorctl.core.array.DiskImage;
import io.mirrorctl.core.array.DiskLog;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.internal.assembly.AssemblyPlan;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.SuperblockReadResult;
import io.mirrorctl.core.simulation.ChecksumOracle;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;

/**
 * Runs workloads on an array in a {@link ChecksumBench}, and verifies every outcome of every power
 * cut. It checks the bytes on the disks (I13) and the reports of an array assembled from them
 * (I14), both with all members and with each member alone.
 */
final class ChecksumCrashSearch {
  /** One action of a client, an operator or the array's background threads. */
  enum Step {
    /** Writes to the first chunk and the first page. */
    WRITE_0,
    /** Writes to the second chunk, in the page that spans both chunks. */
    WRITE_4,
    /** Writes one sector of the first block. */
    PART,
    /** Trims the first block and one sector of the next. */
    TRIM,
    /** Idle bits are cleared. */
    SWEEP,
    /** Pending checksums are stored in their pages. */
    STORE,
    /** Unknown pages are computed from the data. */
    FILL,
    /** Chunks that need a resync are copied, and members are rebuilt. */
    COPY,
    CHECK,
    /** The array is stopped and assembled again. */
    STOP,
    /** The program dies and starts again; the disks keep their caches. */
    DIE,
    FAIL,
    READD,
    REPLACE,
    OFF,
    ON,
    GROW,
    SHRINK
  }

  private final List<DiskImage> created = new ArrayList<>();
  private final Set<HashCode> seen = new HashSet<>();
  private final Set<HashCode> seenAlone = new HashSet<>();
  private long workloads;
  private long cuts;
  private long outcomes;

  ChecksumCrashSearch(BitmapKind kind) throws IOException {
    ChecksumBench.covered(kind).forEach(disk -> created.add(DiskImage.of(disk)));
    created.add(DiskImage.of(ChecksumBench.disk(2)));
  }

  /**
   * Runs a workload, and throws an error that names it if an invariant is violated.
   *
   * @return false if the array rejected a step; the preceding steps are still verified
   */
  boolean verify(List<Step> steps) {
    try {
      var workload = new Workload();
      boolean ranAllSteps = workload.run(steps);
      var points = new CrashPoints(created, (left, _) -> verifyOutcome(left));
      points.check(workload.log.entries(), 0, new int[0]);
      workloads++;
      cuts += points.cuts();
      return ranAllSteps;
    } catch (AssertionError | Exception e) {
      throw new AssertionError("after %s: %s".formatted(steps, e.getMessage()), e);
    }
  }

  String statistics() {
    return "%d workloads, %d crash points, %d outcomes, %d of them different"
        .formatted(workloads, cuts, outcomes, seen.size());
  }

  private static List<SimDisk> disks(List<DiskImage> images) {
    List<SimDisk> disks = new ArrayList<>();
    images.forEach(image -> disks.add(image.disk("disk" + disks.size(), DISK_BYTES)));
    return disks;
  }

  private static List<SimDisk> members(List<SimDisk> disks) throws IOException {
    List<SimDisk> members = new ArrayList<>();
    for (SimDisk disk : disks) {
      if (MemberMetadata.read(disk).superblock() instanceof SuperblockReadResult.Valid) {
        members.add(disk);
      }
    }
    return members;
  }

  private static List<SimDisk> inSync(List<SimDisk> members) throws IOException {
    return BitmapCoverage.plan(members).placements().stream()
        .filter(AssemblyPlan.Placement::isInSync)
        .map(place -> (SimDisk) place.candidate().device())
        .toList();
  }

  private void verifyOutcome(List<DiskImage> left) throws IOException {
    outcomes++;
    List<HashCode> fingerprints = left.stream().map(DiskImage::fingerprint).toList();
    if (!seen.add(Hashing.combineOrdered(fingerprints))) {
      return;
    }
    List<SimDisk> disks = disks(left);
    List<SimDisk> inSync = inSync(members(disks));
    ChecksumBench.assertStoredChecksumsValid(inSync);
    checkAfterRestart(members(disks));
    for (int i = 0; i < disks.size(); i++) {
      if (inSync.contains(disks.get(i)) && seenAlone.add(fingerprints.get(i))) {
        checkAfterRestart(List.of(left.get(i).disk("disk" + i, DISK_BYTES)));
      }
    }
  }

  /**
   * Checks that no data is reported as corrupt, and that a complete array with checksums computes
   * them for all blocks.
   */
  private static void checkAfterRestart(List<SimDisk> members) throws IOException {
    boolean expectsCoverage;
    try (MirrorArray array = ChecksumBench.assemble(members)) {
      ChecksumBench.assertNoChecksumErrors(array);
      CrashBench.copyAll(array);
      ChecksumBench.computeChecksums(array);
      ChecksumBench.assertNoChecksumErrors(array);
      expectsCoverage = array.checksums().status().isPresent() && !array.status().degraded();
    }
    List<SimDisk> inSync = inSync(ArrayRig.closeAndReopen(members));
    ChecksumBench.assertStoredChecksumsValid(inSync);
    for (SimDisk disk : expectsCoverage ? inSync : List.<SimDisk>of()) {
      assertThat(new ChecksumOracle().isCovered(List.of(disk))).as("%s is covered", disk).isTrue();
    }
  }

  private final class Workload {
    private final DiskLog log = new DiskLog(() -> new int[0]);
    private List<SimDisk> disks = disks(created);
    private MirrorArray array = start();
    private int version;

    private Workload() throws IOException {}

    private MirrorArray start() throws IOException {
      return CrashBench.assemble(members(disks).stream().map(this::logged).toList(), true, log);
    }

    private BlockDevice logged(SimDisk disk) {
      return log.logged(0, disks.indexOf(disk), disk);
    }

    private boolean run(List<Step> steps) throws IOException {
      for (Step step : steps) {
        try {
          perform(step);
        } catch (ArrayException refused) {
          return false;
        }
        ChecksumBench.assertNoErrorsCounted(array);
      }
      return true;
    }

    private void perform(Step step) throws IOException {
      switch (step) {
        case WRITE_0 -> ChecksumBench.write(array, 0, ++version);
        case WRITE_4 -> ChecksumBench.write(array, 4, ++version);
        case PART -> array.device().write(0, ArrayRig.filled(++version, 512), WriteOption.NONE);
        case TRIM -> array.device().discard(0, BLOCK_BYTES + 512, WriteOption.NONE);
        case SWEEP -> array.clearIdleBits();
        case STORE -> ChecksumBench.store(array);
        case FILL -> ChecksumBench.computeChecksums(array);
        case COPY -> CrashBench.copyAll(array);
        case CHECK -> ChecksumBench.assertNoChecksumErrors(array);
        case STOP, DIE -> {
          if (step == Step.STOP) {
            array.close();
          }
          disks = ArrayRig.closeAndReopen(disks);
          array = start();
        }
        case FAIL -> array.members().fail("disk1");
        case READD -> array.members().reAdd("disk1");
        case REPLACE -> array.members().replace("disk0", logged(disks.get(2)), false);
        case OFF -> array.checksums().turnOff();
        case ON -> array.checksums().turnOn(Checksums.Verify.CACHED, VALUES_PER_PAGE);
        case GROW -> array.members().growSize(8L * (BLOCKS + 1), false, true);
        case SHRINK -> array.members().growSize(8L * (BLOCKS - 1), true, false);
      }
    }
  }
}
