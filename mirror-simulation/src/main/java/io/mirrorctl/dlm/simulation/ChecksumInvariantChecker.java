package io.mirrorctl.dlm.simulation;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import io.mirrorctl.core.array.ArrayEvent;
import io.mirrorctl.core.array.Checksums;
import io.mirrorctl.core.array.Mismatch;
import io.mirrorctl.core.array.Scrubbing;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Invariant;
import io.mirrorctl.core.format.ChecksumArea;
import io.mirrorctl.core.format.ChecksumCodec;
import io.mirrorctl.core.resync.ScrubReport;
import io.mirrorctl.core.simulation.ChecksumOracle;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.dlm.cluster.ClusterArray;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.SplittableRandom;
import java.util.UUID;

/**
 * A checker that verifies the checksum invariants (I13 and I14) when a simulation runs an array with checksums.
 * Each time a write takes effect, every valid checksum must match its data. The checker tests this
 * condition for the in-sync members as a group, and again for each member individually. No node may
 * report correct data as corrupt.
 *
 * <p>The checker injects corruption only into blocks that have valid checksums. Corrupting any
 * other block would test nothing, because the array is allowed to return or copy data that it
 * cannot verify. During the run, the checker corrupts only blocks that no client writes. It injects further corruption when the run {@linkplain #end ends}.
 */
final class ChecksumInvariantChecker {
  static final ChecksumArea AREA =
      new ChecksumArea(SimulatedCluster.ARRAY_SECTORS * 512L, SimulatedCluster.SLOTS, 12);

  /** The space after the array's data, for the checksums and for {@link #grow}. */
  static final long ROOM = 4 * (AREA.end() - AREA.arrayBytes());

  /**
   * The number of blocks at the start of the array that clients never write. Client writes do not
   * touch the checksum pages of these blocks either. The number is correct only if the clients
   * write to a single region.
   */
  private static final int UNWRITTEN_BLOCKS = 228;

  private final SimulatedCluster world;
  private final SplittableRandom random;
  private final ChecksumOracle oracle = new ChecksumOracle();

  /** The name of the disk with corrupt data, or an empty string if no disk has been corrupted. */
  private String corruptDisk = "";

  /** The content of a member shortly before the clients stopped. */
  private byte[] older = new byte[0];

  private int checks;

  ChecksumInvariantChecker(SimulatedCluster world) {
    this.world = world;
    this.random = world.simulation().random().split();
  }

  /** Reduces the checksum page size of a new array, so that the array has several pages. */
  static void prepare(SimDisk member, UUID array) {
    ByteBuffer label = ByteBuffer.allocate(BLOCK_BYTES);
    ChecksumCodec.encodeLabel(label, array, new ChecksumCodec.Label(AREA, false));
    member.corrupt(SimulatedCluster.DATA + AREA.arrayBytes(), label.array());
  }

  private List<SimulatedSharedDisk> inSync() {
    return world.bitmaps().inSync();
  }

  private List<SimDisk> members() {
    return inSync().stream().map(SimulatedSharedDisk::storage).toList();
  }

  /** Checks the invariants after the given sectors of a disk may have changed. */
  void changed(SimulatedSharedDisk disk, SectorRange range) {
    oracle.changed(disk.storage(), range);
    oracle.check(members(), this::isLogged);
    if (inSync().contains(disk) && !disk.hasFailed()) {
      oracle.check(List.of(disk.storage()), this::isLogged);
    }
  }

  private boolean isLogged(SimDisk storage, int block) {
    SimulatedSharedDisk disk = inSync().get(members().indexOf(storage));
    SectorRange all = SectorRange.ofLength(8L * block, 8);
    return !world.bitmaps().held(disk, (int) all.start(), (int) all.end()).equals(List.of(all));
  }

  /** Checks the invariants after a power cut, which may have changed any sector. */
  void lostPower() {
    for (SimulatedSharedDisk disk : world.disks()) {
      oracle.changed(disk.storage(), SectorRange.coveringBytes(0, disk.storage().sizeBytes()));
    }
    inSync().forEach(disk -> changed(disk, new SectorRange(0, 0)));
  }

  /** Starts to monitor an array that a node has just assembled. */
  void watch(SimulatedHost host, ClusterArray array) {
    if (array.array().checksums().status().isEmpty() && !isSwitched()) {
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
      case ArrayEvent.WrongData _, ArrayEvent.ChecksumMismatch _ -> true;
      default -> false;
    };
  }

  private void fail(String what) {
    world.simulation().fail(new AssertionError(what));
  }

  /** Starts a check that repairs corrupt copies. Runs on a thread of the node. */
  void startRepairingCheck(ClusterArray array) throws IOException {
    BackgroundTasks.onSuccess(array.sync().scrub(new Scrubbing.Correction.Mend()), this::reported);
  }

  private void reported(ScrubReport report) {
    checks += report.complete() ? 1 : 0;
    for (Mismatch mismatch : report.mismatches()) {
      if (!mismatch.wrong().stream().allMatch(corruptDisk::equals)) {
        fail("I14: a check reports correct data as corrupt: " + mismatch);
      }
    }
  }

  private boolean isSwitched() {
    return world.profile().faults().contains(SimulatedFaultType.SWITCH_CHECKSUMS);
  }

  /**
   * Grows the array by a random amount, which may be less or more than the size of the checksum
   * area. Clients do not use the new blocks.
   */
  void grow(ClusterArray array) throws IOException {
    long sectors = array.array().status().sizeSectors() + 8L * (random.nextBoolean() ? 3 : 35);
    array.array().members().growSize(sectors, false, false);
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
        world
            .simulation()
            .runUntil(() -> oracle.isCovered(members(), UNWRITTEN_BLOCKS), Duration.ofSeconds(2));
    if (members().size() < 2 || !oracle.isCovered(members(), UNWRITTEN_BLOCKS)) {
      return false;
    }
    if (corruptDisk.isEmpty()) {
      corruptDisk = members().get(random.nextInt(members().size())).name();
    }
    world.trace().log("FAULT: %s has corrupt blocks", corruptDisk);
    byte[] garbage = new byte[512];
    random.nextBytes(garbage);
    members().stream()
        .filter(disk -> disk.name().equals(corruptDisk))
        .forEach(disk ->
            random
                .longs(3, 0, 8 * UNWRITTEN_BLOCKS)
                .forEach(sector -> disk.misread(SimulatedCluster.DATA + 512 * sector, garbage)));
    return true;
  }

  /** Checks that the unwritten blocks read as zeroes. Runs on a thread of the node. */
  void readUnwritten(ClusterArray array) throws IOException {
    ByteBuffer data = ByteBuffer.allocate(UNWRITTEN_BLOCKS * BLOCK_BYTES);
    array.device().read(0, data.duplicate());
    int wrong = data.mismatch(ByteBuffer.allocate(data.capacity()));
    if (wrong >= 0) {
      fail("I14: a read returns corrupt data in block " + wrong / BLOCK_BYTES);
    }
  }

  /** Corrupts a checksum page on this disk, simulating bit rot or a misdirected write. */
  void corruptPage(SimulatedSharedDisk disk) {
    long at = SimulatedCluster.DATA + AREA.pageAt(random.nextInt(AREA.pages()));
    long from = SimulatedCluster.DATA + AREA.pageAt(random.nextInt(AREA.pages()));
    world.trace().log("FAULT: %s has a wrong page of checksums at %d", disk.name(), at);
    byte[] wrong = disk.storage().peek(from, BLOCK_BYTES);
    wrong[100] ^= (byte) random.nextInt(2);
    disk.storage().corrupt(at, wrong);
    changed(disk, SectorRange.coveringBytes(at, BLOCK_BYTES));
  }

  /**
   * Saves a member's content while all members are in sync, and then lets the clients run briefly.
   * The saved content is later used to simulate lost writes.
   */
  void beforeClientsEnd() {
    older = members().getFirst().peek(SimulatedCluster.DATA, (int) AREA.end());
    world.simulation().run(Duration.ofMillis(300));
  }

  /**
   * Runs the final phase, after the clients have stopped and all bitmap bits are clear. This method
   * waits until all blocks have checksums, corrupts one disk, and verifies that the disk is
   * repaired.
   */
  void end(SimulationFaultInjector faults) {
    if (isSwitched() || !corruptDisk.isEmpty()) {
      endWithoutNewCorruption(faults);
      return;
    }
    SimulatedHost leaver = world.hosts().get(random.nextInt(world.hosts().size()));
    // If the node stops, it leaves checksum pages marked as outdated, but no bitmap bits set.
    leaver.want(random.nextBoolean());
    world.await("no page of checksums is marked", () -> oracle.isUnmarked(members()));
    leaver.want(true);
    // Checksums are missing if a checksum page was corrupted, or if the members differed when the
    // page was computed.
    if (!oracle.isCovered(members())) {
      awaitCheck(faults);
      Invariant.check(oracle.isCovered(members()), "I13: a check leaves blocks without checksums");
    }
    SimDisk disk = members().get(random.nextInt(members().size()));
    corruptDisk = disk.name();
    world.trace().log("FAULT: %s has lost writes, misdirected writes and bit rot", corruptDisk);
    loseWrites(disk);
    disk.misread(anyBlock(), disk.peek(anyBlock(), BLOCK_BYTES));
    byte[] rot = new byte[512];
    random.nextBytes(rot);
    disk.misread(anyBlock() + 512L * random.nextInt(8), rot);
    faults.disturbWhileDataIsWrong();
    awaitCheck(faults);
    checkRepaired();
  }

  private void endWithoutNewCorruption(SimulationFaultInjector faults) {
    List<Boolean> enabled =
        world.hosts().stream()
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
      Invariant.check(!member.misreads(), "I14: %s still has wrong data after a check", member);
    }
  }

  private long anyBlock() {
    return SimulatedCluster.DATA + random.nextLong(AREA.blocks()) * BLOCK_BYTES;
  }

  /**
   * Simulates lost writes by restoring older contents of the disk's data and checksum pages.
   * Because both are restored together, the disk's checksums still match its outdated data.
   */
  private void loseWrites(SimDisk disk) {
    for (int at = 0; at < older.length; at += BLOCK_BYTES) {
      if (at < AREA.arrayBytes() || at >= AREA.pageAt(0)) {
        disk.misread(SimulatedCluster.DATA + at, Arrays.copyOfRange(older, at, at + BLOCK_BYTES));
      }
    }
  }

  /** Waits until a node has checked the whole array and stored its checksum pages. */
  private void awaitCheck(SimulationFaultInjector faults) {
    world.await("all members are in sync again", world::isInSyncOnAllNodes);
    int before = checks;
    world.await(
        "a check has ended",
        () -> {
          if (checks == before && world.isInSyncOnAllNodes()) {
            faults.startRepairingCheck();
          }
          return checks > before;
        });
    world.await(
        "the check's pages are stored",
        () -> world.isInSyncOnAllNodes() && oracle.isUnmarked(members()));
  }
}
