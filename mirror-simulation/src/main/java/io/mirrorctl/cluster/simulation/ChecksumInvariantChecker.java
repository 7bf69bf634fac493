package io.mirrorctl.cluster.simulation;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import io.mirrorctl.cluster.ClusterArray;
import io.mirrorctl.core.array.ArrayEvent;
import io.mirrorctl.core.array.Checksums;
import io.mirrorctl.core.array.Mismatch;
import io.mirrorctl.core.array.Scrubbing;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Invariant;
import io.mirrorctl.core.format.ChecksumArea;
import io.mirrorctl.core.format.ChecksumCodec;
import io.mirrorctl.core.format.ChecksumKind;
import io.mirrorctl.core.resync.ScrubReport;
import io.mirrorctl.core.simulation.ChecksumOracle;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.SplittableRandom;
import java.util.UUID;

/**
 * A checker that verifies the checksum invariants (I13 and I14) when a simulation runs an array
 * with checksums. Each time a write takes effect, every valid checksum must match its data. The
 * checker tests this condition for the in-sync members as a group, and again for each member
 * individually. A node must never report correct data as corrupt.
 *
 * <p>The checker injects corruption only into blocks that have valid checksums. Corrupting any
 * other block would test nothing, because the array is allowed to return or copy data that it
 * cannot verify. During the run, the checker corrupts only blocks that no client writes. It injects
 * further corruption when the run {@linkplain #runFinalPhase ends}.
 */
final class ChecksumInvariantChecker {
  static final ChecksumArea AREA =
      new ChecksumArea(SimulatedCluster.ARRAY_SECTORS * 512L, SimulatedCluster.SLOTS, 12);

  /**
   * The number of bytes reserved after the array's data, for the checksums and for {@link #grow}.
   */
  static final long RESERVED_BYTES = 4 * (AREA.end() - AREA.arrayBytes());

  /**
   * The number of blocks at the start of the array that clients never write. Client writes do not
   * touch the checksum pages of these blocks either. This constant is valid only in profiles whose
   * clients all write to a single region.
   */
  private static final int UNWRITTEN_BLOCKS = 228;

  /** The time after which every node has the current checksums. */
  private static final Duration HINT_LIFETIME = Duration.ofSeconds(61);

  private final SimulatedCluster cluster;
  private final SplittableRandom random;
  private final ChecksumOracle oracle = new ChecksumOracle();

  /** The name of the disk with corrupt data, or an empty string if no disk has been corrupted. */
  private String corruptDisk = "";

  /** A copy of one member's content, taken shortly before the clients stopped. */
  private byte[] savedContent = new byte[0];

  private int completedChecks;

  /** Whether a block has been corrupted on all members. */
  private boolean hasDamage;

  ChecksumInvariantChecker(SimulatedCluster cluster) {
    this.cluster = cluster;
    this.random = cluster.simulation().random().split();
  }

  /** Reduces the checksum page size of a new array, so that the array has several pages. */
  static void prepare(SimDisk member, UUID array, SimulationProfile profile) {
    ChecksumKind kind =
        profile.faults().contains(SimulatedFaultType.CONVERT_CHECKSUMS)
            ? ChecksumKind.CRC32C
            : ChecksumKind.UNDECIDED;
    ByteBuffer label = ByteBuffer.allocate(BLOCK_BYTES);
    ChecksumCodec.encodeLabel(label, array, new ChecksumCodec.Label(AREA, false, kind));
    member.corrupt(SimulatedCluster.DATA_OFFSET + AREA.arrayBytes(), label.array());
  }

  private List<SimulatedSharedDisk> inSync() {
    return cluster.bitmapChecker().inSync();
  }

  private List<SimDisk> members() {
    return inSync().stream().map(SimulatedSharedDisk::storage).toList();
  }

  /** Checks the invariants after an operation that may have changed the given sectors of a disk. */
  void onSectorsChanged(SimulatedSharedDisk disk, SectorRange range) {
    oracle.invalidate(disk.storage(), range);
    oracle.check(members(), this::isBadBlock);
    if (inSync().contains(disk) && !disk.hasFailed()) {
      oracle.check(List.of(disk.storage()), this::isBadBlock);
    }
  }

  private boolean isBadBlock(SimDisk storage, int block) {
    SimulatedSharedDisk disk = inSync().get(members().indexOf(storage));
    SectorRange all = SectorRange.ofLength(8L * block, 8);
    return !cluster
        .bitmapChecker()
        .validRanges(disk, (int) all.start(), (int) all.end())
        .equals(List.of(all));
  }

  /** Checks the invariants after a power cut, which may have changed any sector. */
  void onPowerCut() {
    for (SimulatedSharedDisk disk : cluster.disks()) {
      oracle.invalidate(disk.storage(), SectorRange.coveringBytes(0, disk.storage().sizeBytes()));
    }
    inSync().forEach(disk -> onSectorsChanged(disk, new SectorRange(0, 0)));
  }

  /** Starts to monitor an array that a node has just assembled. */
  void watch(SimulatedHost host, ClusterArray array) {
    if (array.array().checksums().status().isEmpty() && !isToggleFaultEnabled()) {
      fail("I13: %s does not maintain checksums".formatted(host));
    }
    array
        .array()
        .listen(event -> {
          if (isFalseAlarm(event)) {
            fail("I14: %s reports correct data as corrupt: %s".formatted(host, event));
          }
        });
  }

  private boolean isFalseAlarm(ArrayEvent event) {
    return switch (event) {
      case ArrayEvent.WrongDataCorrected corrected -> !corrected.disk().equals(corruptDisk);
      case ArrayEvent.WrongData _, ArrayEvent.ChecksumMismatch _ -> !hasDamage;
      default -> false;
    };
  }

  private void fail(String what) {
    cluster.simulation().fail(new AssertionError(what));
  }

  /** Starts a check that repairs corrupt copies. Runs on a thread of the node. */
  void startRepairingCheck(ClusterArray array) throws IOException {
    BackgroundTasks.onSuccess(
        array.sync().scrub(new Scrubbing.Correction.Mend()), this::onScrubReport);
  }

  /**
   * Converts the checksums to the combined kind, or leaves that to the background. Runs on a thread
   * of the node.
   */
  void convert(ClusterArray array) throws IOException {
    if (random.nextInt(3) == 0) {
      return;
    }
    var conversion = array.array().checksums().beginConversion();
    ScrubReport report = Await.join(array.sync().scrub(new Scrubbing.Correction.Mend()));
    onScrubReport(report);
    if (report.complete()) {
      conversion.finish();
    }
  }

  private void onScrubReport(ScrubReport report) {
    completedChecks += report.complete() ? 1 : 0;
    for (Mismatch mismatch : report.mismatches()) {
      if (!mismatch.wrong().stream().allMatch(corruptDisk::equals)) {
        fail("I14: a check reports correct data as corrupt: " + mismatch);
      }
    }
  }

  private boolean isToggleFaultEnabled() {
    return cluster.profile().faults().contains(SimulatedFaultType.TOGGLE_CHECKSUMS);
  }

  /**
   * Grows the array by a random amount, which can be smaller or larger than the size of the
   * checksum area. Clients do not use the new blocks.
   */
  void grow(ClusterArray array) throws IOException {
    long sectors = array.array().status().sizeSectors() + 8L * (random.nextBoolean() ? 3 : 35);
    array.array().members().growWithResync(sectors);
  }

  /** Toggles the array's checksums between on and off. Runs on a thread of the node. */
  static void toggle(ClusterArray array) throws IOException {
    Checksums checksums = array.array().checksums();
    if (checksums.isEnabled()) {
      checksums.turnOff();
    } else {
      checksums.turnOn(Checksums.Verify.CACHED, AREA.valuesPerPage());
    }
  }

  /**
   * Corrupts blocks that no client writes, always on the same disk. Does nothing and returns false
   * if the array would be unable to repair the blocks.
   */
  boolean corrupt() {
    var _ =
        cluster
            .simulation()
            .runUntil(() -> oracle.isCovered(members(), UNWRITTEN_BLOCKS), Duration.ofSeconds(2));
    if (members().size() < 2 || !oracle.isCovered(members(), UNWRITTEN_BLOCKS)) {
      return false;
    }
    if (corruptDisk.isEmpty()) {
      corruptDisk = members().get(random.nextInt(members().size())).name();
    }
    cluster.trace().log("FAULT: %s has corrupt blocks", corruptDisk);
    byte[] garbage = new byte[512];
    random.nextBytes(garbage);
    members().stream()
        .filter(disk -> disk.name().equals(corruptDisk))
        .forEach(disk ->
            random
                .longs(3, 0, 8 * UNWRITTEN_BLOCKS)
                .forEach(sector ->
                    disk.injectMisread(SimulatedCluster.DATA_OFFSET + 512 * sector, garbage)));
    return true;
  }

  /** Checks that the unwritten blocks read as zeroes. Runs on a thread of the node. */
  void readUnwritten(ClusterArray array) throws IOException {
    ByteBuffer data = ByteBuffer.allocate(UNWRITTEN_BLOCKS * BLOCK_BYTES);
    try {
      array.device().read(0, data.duplicate());
    } catch (IOException e) {
      cluster.requestErrors().check(e);
      throw e;
    }
    int wrong = data.mismatch(ByteBuffer.allocate(data.capacity()));
    if (wrong >= 0) {
      fail("I14: a read returns corrupt data in block " + wrong / BLOCK_BYTES);
    }
  }

  /** Corrupts a checksum page on this disk, simulating bit rot or a misdirected write. */
  void corruptPage(SimulatedSharedDisk disk) {
    long at = SimulatedCluster.DATA_OFFSET + AREA.pageOffset(random.nextInt(AREA.pages()));
    long from = SimulatedCluster.DATA_OFFSET + AREA.pageOffset(random.nextInt(AREA.pages()));
    cluster.trace().log("FAULT: %s has a wrong page of checksums at %d", disk.name(), at);
    byte[] wrong = disk.storage().peek(from, BLOCK_BYTES);
    wrong[100] ^= (byte) random.nextInt(2);
    disk.storage().corrupt(at, wrong);
    onSectorsChanged(disk, SectorRange.coveringBytes(at, BLOCK_BYTES));
  }

  /**
   * Saves a member's content while all members are in sync, and then lets the clients run briefly.
   * The saved content is later used to simulate lost writes.
   */
  void saveContent() {
    savedContent = members().getFirst().peek(SimulatedCluster.DATA_OFFSET, (int) AREA.end());
    cluster.simulation().run(Duration.ofMillis(300));
  }

  /**
   * Runs the final phase, after the clients have stopped and all bitmap bits are clear. This method
   * waits until all blocks have checksums, corrupts one disk, and verifies that the disk is
   * repaired.
   */
  void runFinalPhase(SimulationFaultInjector faults) {
    if (isToggleFaultEnabled() || !corruptDisk.isEmpty()) {
      endWithoutNewCorruption(faults);
      return;
    }
    SimulatedHost stoppingHost = cluster.hosts().get(random.nextInt(cluster.hosts().size()));
    // If the node stops, it leaves checksum pages marked as outdated, but no bitmap bits set.
    stoppingHost.setArrayWanted(random.nextBoolean());
    cluster.await("no page of checksums is marked", () -> oracle.isUnmarked(members()));
    stoppingHost.setArrayWanted(true);
    // Checksums are missing if a checksum page was corrupted, or if the members differed when the
    // page was computed.
    if (!oracle.isCovered(members())) {
      awaitCheck(faults);
      Invariant.check(oracle.isCovered(members()), "I13: a check leaves blocks without checksums");
    }
    SimDisk disk = members().get(random.nextInt(members().size()));
    corruptDisk = disk.name();
    cluster.trace().log("FAULT: %s has lost writes, misdirected writes and bit rot", corruptDisk);
    loseWrites(disk);
    disk.injectMisread(randomBlockOffset(), disk.peek(randomBlockOffset(), BLOCK_BYTES));
    byte[] rot = new byte[512];
    random.nextBytes(rot);
    disk.injectMisread(randomBlockOffset() + 512L * random.nextInt(8), rot);
    faults.injectFaultDuringCorruption();
    awaitCheck(faults);
    checkRepaired();
    if (random.nextInt(3) == 0) {
      damageABlock();
    }
  }

  private void damageABlock() {
    cluster.simulation().run(HINT_LIFETIME);
    if (cluster.isInSyncOnAllNodes() && oracle.isCovered(members())) {
      hasDamage = true;
      new DamageScenario(cluster, members(), random).run();
    }
  }

  private void endWithoutNewCorruption(SimulationFaultInjector faults) {
    List<Boolean> enabled =
        cluster.hosts().stream()
            .flatMap(host -> host.array().stream())
            .map(array -> array.array().checksums().isEnabled())
            .distinct()
            .toList();
    Invariant.check(enabled.size() <= 1, "I13: only some nodes maintain checksums");
    if (enabled.contains(true)) {
      awaitCheck(faults);
      checkRepaired();
    }
  }

  private void checkRepaired() {
    for (SimDisk member : members()) {
      Invariant.check(!member.hasMisreads(), "I14: %s still has wrong data after a check", member);
    }
  }

  private long randomBlockOffset() {
    return SimulatedCluster.DATA_OFFSET + random.nextLong(AREA.blocks()) * BLOCK_BYTES;
  }

  /**
   * Simulates lost writes by restoring older contents of the disk's data and checksum pages.
   * Because the data and the checksum pages are restored together, the disk's checksums still match
   * its outdated data.
   */
  private void loseWrites(SimDisk disk) {
    for (int at = 0; at < savedContent.length; at += BLOCK_BYTES) {
      if (at < AREA.arrayBytes() || at >= AREA.pageOffset(0)) {
        disk.injectMisread(
            SimulatedCluster.DATA_OFFSET + at,
            Arrays.copyOfRange(savedContent, at, at + BLOCK_BYTES));
      }
    }
  }

  /** Waits until a node has checked the whole array and stored its checksum pages. */
  private void awaitCheck(SimulationFaultInjector faults) {
    cluster.await("all members are in sync again", cluster::isInSyncOnAllNodes);
    int before = completedChecks;
    cluster.await(
        "a check has ended",
        () -> {
          if (completedChecks == before && cluster.isInSyncOnAllNodes()) {
            faults.startRepairingCheck();
          }
          return completedChecks > before;
        });
    cluster.await(
        "the check's pages are stored",
        () -> cluster.isInSyncOnAllNodes() && oracle.isUnmarked(members()));
  }
}
