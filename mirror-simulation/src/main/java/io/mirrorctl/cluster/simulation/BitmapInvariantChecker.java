package io.mirrorctl.cluster.simulation;

import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Invariant;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.format.BadBlockLogReadResult;
import io.mirrorctl.core.format.BitmapArea;
import io.mirrorctl.core.format.BitmapGeometry;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockCodec;
import io.mirrorctl.core.format.SuperblockFeature;
import io.mirrorctl.core.format.SuperblockReadResult;
import io.mirrorctl.core.simulation.SectorOracle;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.BitSet;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.function.Predicate;
import java.util.stream.IntStream;
import java.util.stream.Stream;

/**
 * A checker that verifies the data and bitmap invariants (I1 and I2) against the disk contents each
 * time a write takes effect. Each in-sync member must hold all acknowledged writes. If in-sync
 * members differ in a chunk, the chunk's bit must be set in at least one bitmap slot on each
 * in-sync member. The bit is allowed to be clear on a member that has had a failure since it was
 * last brought into sync. The checker assumes that a member has no data for the sectors in its
 * bad-block log.
 */
final class BitmapInvariantChecker {
  private static final SectorRange SUPERBLOCK = new SectorRange(8, 16);

  /** A listener for changes to the set of members. */
  interface MembershipListener {
    /**
     * Reports a change to the set of members, and throws if such a change is not allowed at this
     * time.
     */
    void onMembersChanged(String what, Predicate<SimulatedSharedDisk> isExcluded);
  }

  private final List<SimulatedSharedDisk> disks;
  private final long chunkBytes;
  private final int slots;
  private final SectorOracle oracle;
  private final MembershipListener onChange;
  private final Map<SimulatedSharedDisk, Optional<Superblock>> superblocks = new HashMap<>();

  /** The event count at which each member last became in sync. */
  private final Map<SimulatedSharedDisk, Long> inSyncSinceEvents = new HashMap<>();

  /**
   * The disks that have been removed, according to a newer superblock on another member. A removed
   * disk keeps its last superblock, and another disk may have reused its device number.
   */
  private final Set<SimulatedSharedDisk> removed = new HashSet<>();

  /** The sectors in which in-sync members currently differ. */
  private final BitSet differing = new BitSet();

  /**
   * The superblocks that record the start of an unfinished member removal, keyed by event count.
   */
  private final Map<Long, Superblock> startedRemovals = new HashMap<>();

  private long newestEvents = -1;

  /** The members that were in sync before the event count reached {@link #newestEvents}. */
  private List<SimulatedSharedDisk> previouslyInSync = List.of();

  /**
   * The sectors that were identical on all members when a power cut followed the end of the latest
   * rebuild. A later difference in such a sector is not a fault of that rebuild.
   */
  private final BitSet equalBeforePowerCut = new BitSet();

  /**
   * Creates a checker for the given disks.
   *
   * @param onChange called when a superblock records a different set of members
   */
  BitmapInvariantChecker(
      List<SimulatedSharedDisk> disks,
      long chunkBytes,
      int slots,
      SectorOracle oracle,
      MembershipListener onChange) {
    this.disks = disks;
    this.chunkBytes = chunkBytes;
    this.slots = slots;
    this.oracle = oracle;
    this.onChange = onChange;
  }

  /** Checks the invariants after an operation that may have changed the given sectors of a disk. */
  void onSectorsChanged(SimulatedSharedDisk disk, SectorRange range) {
    if (range.overlaps(SUPERBLOCK)) {
      Optional<Superblock> before = superblock(disk);
      superblocks.remove(disk);
      storedSuperblock(disk).ifPresent(this::trackRemoval);
      checkRoles();
      compare(inSync(), 0, SimulatedCluster.ARRAY_SECTORS);
      superblock(disk).ifPresent(after -> onSuperblockChanged(disk, before, after));
    }
    Optional<Superblock> own = superblock(disk);
    if (own.isEmpty()) {
      return;
    }
    List<SimulatedSharedDisk> inSync = inSync();
    if (inSync.contains(disk)) {
      long data = own.get().dataOffset();
      if (range.end() <= data) {
        checkDifferencesMarked(inSync);
      } else if (range.start() < data + SimulatedCluster.ARRAY_SECTORS) {
        int start = (int) Math.max(0, range.start() - data);
        int end = (int) Math.min(SimulatedCluster.ARRAY_SECTORS, range.end() - data);
        compare(inSync, start, end);
      }
    }
  }

  /**
   * Records which sectors are identical before the disks lose their unflushed writes. A rebuilt
   * member is compared with each other member only once both have the same event count. If a power
   * cut interrupts the superblock writes, that comparison takes place after the restart.
   */
  void beforePowerCut() {
    if (!inSyncSinceEvents.containsValue(newestEvents)) {
      return;
    }
    List<SimulatedSharedDisk> members =
        Stream.concat(previouslyInSync.stream(), inSync().stream()).distinct().toList();
    for (int sector = 0; sector < SimulatedCluster.ARRAY_SECTORS; sector++) {
      if (copies(members, sector).stream().map(RebuiltMemberChecker.Copy::data).distinct().count()
          <= 1) {
        equalBeforePowerCut.set(sector);
      }
    }
  }

  /**
   * Returns whether a superblock write merely updates the metadata of a returning disk. This is the
   * case if the new superblock does not mark the disk as in sync, and has the same event count and
   * roles as the superblock of an in-sync member.
   */
  private boolean isCatchingUp(SimulatedSharedDisk disk, Superblock after) {
    return !isInSync(after)
        && disks.stream()
            .filter(other -> other != disk)
            .flatMap(other -> superblock(other).stream())
            .anyMatch(own ->
                isInSync(own)
                    && own.events() == after.events()
                    && own.settled().devRoles().equals(after.devRoles()));
  }

  private void onSuperblockChanged(
      SimulatedSharedDisk disk, Optional<Superblock> before, Superblock after) {
    if (after.events() > newestEvents) {
      newestEvents = after.events();
      previouslyInSync =
          disks.stream()
              .filter(one -> !removed.contains(one))
              .filter(one ->
                  (one == disk ? before : superblock(one))
                      .filter(BitmapInvariantChecker::isInSync)
                      .isPresent())
              .toList();
    }
    removed.remove(disk);
    for (SimulatedSharedDisk other : disks) {
      superblock(other)
          .ifPresent(own -> {
            if (isRemoved(own, after)) {
              removed.add(other);
            } else if (isRemoved(after, own)) {
              removed.add(disk);
            }
          });
    }
    if (isInSync(after) && before.filter(BitmapInvariantChecker::isInSync).isEmpty()) {
      disk.onRecovered();
      inSyncSinceEvents.put(disk, after.events());
      equalBeforePowerCut.clear();
    }
    if (before.filter(own -> isAnyMemberRemoved(own, after)).isPresent()) {
      oracle.onMemberLost();
    }
    boolean isAnnounced = after.devRoles().isEmpty(); // The disk is marked as about to be added.
    // Requests sent to the disk earlier may arrive at any time.
    boolean wasRemoved = removed.contains(disk);
    if (!isAnnounced
        && !wasRemoved
        && !isCatchingUp(disk, after)
        && before.filter(own -> own.devRoles().equals(after.devRoles())).isEmpty()) {
      onChange.onMembersChanged(
          "a different set of members is written to %s".formatted(disk.name()), excludedBy(after));
    }
    // A returning disk receives the current event count long after a rebuild ended at that count.
    if (isInSync(after) && before.filter(own -> own.events() == after.events()).isEmpty()) {
      checkRebuiltMembers(after);
    }
  }

  /** Checks the data of the members that became in sync at the event count of this superblock. */
  private void checkRebuiltMembers(Superblock written) {
    List<SimulatedSharedDisk> rebuilt =
        inSync().stream()
            .filter(one -> written.events() == inSyncSinceEvents.getOrDefault(one, -1L))
            .toList();
    var unequal = (BitSet) differing.clone();
    unequal.andNot(equalBeforePowerCut);
    if (rebuilt.isEmpty() || unequal.isEmpty()) {
      return;
    }
    // Without checksums, a rebuild also resyncs the dirty chunks of all nodes.
    Invariant.check(
        written.keepsChecksums(),
        "I11: a member becomes in sync while it differs in sectors %s, or while its"
            + " I/O is not held",
        unequal);
    onChange.onMembersChanged("a member becomes in sync", excludedBy(written));
    unequal.stream()
        .forEach(sector ->
            RebuiltMemberChecker.check(
                sector, copies(previouslyInSync, sector), copies(rebuilt, sector)));
  }

  private List<RebuiltMemberChecker.Copy> copies(List<SimulatedSharedDisk> members, int sector) {
    return members.stream()
        .filter(disk ->
            superblock(disk).isPresent() && !validRanges(disk, sector, sector + 1).isEmpty())
        .map(disk -> {
          Superblock own = superblock(disk).orElseThrow();
          return new RebuiltMemberChecker.Copy(
              own.deviceUuid(),
              own.isWriteMostly(),
              ByteBuffer.wrap(data(disk, sector, sector + 1)));
        })
        .toList();
  }

  /**
   * Returns a predicate that tests whether this superblock excludes a disk from the array. Earlier
   * requests to an excluded disk may still be in flight.
   */
  private Predicate<SimulatedSharedDisk> excludedBy(Superblock written) {
    return disk ->
        superblock(disk)
            .map(Superblock::devNumber)
            .filter(number ->
                written.roleOf(number) >= written.raidDisks() || written.isLeaving(number))
            .isPresent();
  }

  private static boolean isAnyMemberRemoved(Superblock before, Superblock after) {
    return IntStream.range(0, before.devRoles().length())
        .anyMatch(number ->
            before.roleOf(number) < before.raidDisks()
                && after.roleOf(number) >= after.raidDisks());
  }

  private static boolean isInSync(Superblock superblock) {
    return superblock.isActive() && !superblock.has(SuperblockFeature.RECOVERY_OFFSET);
  }

  /**
   * Checks that members with the same event count record the same roles (I5). After an interrupted
   * removal, a superblock might mark a disk as leaving although the disk is still in the array. The
   * check tolerates such a superblock.
   */
  private void checkRoles() {
    Map<Long, SimulatedSharedDisk> byEvents = new HashMap<>();
    for (SimulatedSharedDisk disk : disks) {
      superblock(disk)
          .ifPresent(own -> {
            SimulatedSharedDisk other = byEvents.putIfAbsent(own.events(), disk);
            Invariant.check(
                other == null
                    || superblock(other).orElseThrow().devRoles().equals(own.devRoles())
                    || isRemovalCancelled(superblock(other).orElseThrow(), own)
                    || storedSuperblock(other)
                        .orElseThrow()
                        .devRoles()
                        .equals(storedSuperblock(disk).orElseThrow().devRoles()),
                "I5: %s and %s both have %d events but record different roles",
                other == null ? "" : other.name(),
                disk.name(),
                own.events());
          });
    }
  }

  /**
   * Returns whether two superblocks of the same event count differ only by a removal that was
   * interrupted and then cancelled. A member that is being rebuilt cannot mark another member as
   * leaving. The superblock of the rebuilding member therefore contains either the roles from
   * before the removal or the roles that the removal would produce.
   */
  private boolean isRemovalCancelled(Superblock one, Superblock other) {
    Superblock removal = startedRemovals.get(one.events());
    return removal != null
        && !isInSync(one)
        && !isInSync(other)
        && List.of(removal.devRoles(), removal.settled().devRoles())
            .containsAll(List.of(one.devRoles(), other.devRoles()));
  }

  private void trackRemoval(Superblock stored) {
    if (!stored.isSettled()) {
      startedRemovals.put(stored.events(), stored);
    } else if (isInSync(stored)) {
      startedRemovals.remove(stored.events());
    }
  }

  /** Compares the given sectors across the in-sync members, and records which sectors differ. */
  private void compare(List<SimulatedSharedDisk> inSync, int start, int end) {
    differing.clear(start, end);
    // For each sector, the data of the first member that holds it.
    byte[][] holder = new byte[end - start][];
    for (SimulatedSharedDisk disk : inSync) {
      byte[] data = data(disk, start, end);
      for (SectorRange part : validRanges(disk, start, end)) {
        int known = Math.clamp(oracle.sectors(), (int) part.start(), (int) part.end());
        // The redo area follows the sectors that the oracle knows.
        int at = 512 * (int) (part.start() - start);
        checkHasAcknowledgedWrites(
            disk, (int) part.start(), Arrays.copyOfRange(data, at, 512 * (known - start)));
        for (int i = (int) part.start() - start; i < part.end() - start; i++) {
          holder[i] = holder[i] == null ? data : holder[i];
          if (!Arrays.equals(holder[i], 512 * i, 512 * i + 512, data, 512 * i, 512 * i + 512)) {
            differing.set(start + i);
          }
        }
      }
    }
    checkDifferencesMarked(inSync);
  }

  /**
   * Returns the array sectors from {@code start} to {@code end}, excluding the sectors in the
   * disk's bad-block log.
   */
  List<SectorRange> validRanges(SimulatedSharedDisk disk, int start, int end) {
    Superblock own = superblock(disk).orElseThrow();
    BadBlockLog all = BadBlockLog.of(new SectorRange(start, end));
    if (!own.has(SuperblockFeature.BAD_BLOCKS)) {
      return all.ranges();
    }
    long logOffset = (own.superOffset() + own.bblogOffset()) * 512;
    ByteBuffer bytes = ByteBuffer.wrap(disk.storage().peek(logOffset, own.bblogSize() * 512));
    BadBlockLogReadResult read =
        BadBlockLog.decode(bytes, own.bblogShift(), disk.storage().sizeBytes() / 512);
    if (read instanceof BadBlockLogReadResult.Valid(BadBlockLog log)) {
      return all.without(log.shifted(-own.dataOffset())).ranges();
    }
    throw new AssertionError("%s has no valid bad-block log: %s".formatted(disk.name(), read));
  }

  boolean isInSync(SimulatedSharedDisk disk) {
    return inSync().contains(disk);
  }

  /**
   * Returns whether the disk is in sync or being rebuilt according to its own superblock. Returns
   * false if a newer superblock contradicts the disk's superblock.
   */
  boolean isInUse(SimulatedSharedDisk disk) {
    return superblock(disk).filter(Superblock::isActive).isPresent() && !removed.contains(disk);
  }

  private static boolean isRemoved(Superblock own, Superblock newer) {
    return newer.events() > own.events()
        && !newer.devRoles().isEmpty()
        && (newer.devNumber() == own.devNumber()
            || newer.roleOf(own.devNumber()) >= newer.raidDisks());
  }

  /** Returns whether the disk is a current or former member according to its own superblock. */
  boolean wasEverMember(SimulatedSharedDisk disk) {
    return superblock(disk).filter(own -> !own.devRoles().isEmpty()).isPresent();
  }

  /** Returns whether all bits of all slots are clear on every in-sync member. */
  boolean areAllBitsClear() {
    return inSync().stream()
        .allMatch(disk ->
            IntStream.range(0, SimulatedCluster.ARRAY_SECTORS * 512 / (int) chunkBytes)
                .noneMatch(chunk -> isMarked(disk, chunk)));
  }

  /** Checks the members after a write to this sector has been acknowledged to the client. */
  void onWriteAcknowledged(int sector) {
    List<SimulatedSharedDisk> holders =
        inSync().stream().filter(disk -> !validRanges(disk, sector, sector + 1).isEmpty()).toList();
    for (SimulatedSharedDisk disk : holders) {
      checkHasAcknowledgedWrites(disk, sector, data(disk, sector, sector + 1));
    }
    Invariant.check(
        !holders.isEmpty() || inSync().isEmpty(),
        "I1: sector %d is in the bad-block logs of all members in sync",
        sector);
  }

  private void checkHasAcknowledgedWrites(SimulatedSharedDisk disk, int first, byte[] data) {
    try {
      oracle.checkMember(first, data);
    } catch (AssertionError e) {
      throw new AssertionError(
          "I1: %s is in sync, and %s".formatted(disk.name(), e.getMessage()), e);
    }
  }

  private void checkDifferencesMarked(List<SimulatedSharedDisk> inSync) {
    int sectorsPerChunk = (int) (chunkBytes / 512);
    for (int at = differing.nextSetBit(0);
        at >= 0;
        at = differing.nextSetBit((at / sectorsPerChunk + 1) * sectorsPerChunk)) {
      int chunk = at / sectorsPerChunk;
      boolean marked = false;
      for (SimulatedSharedDisk disk : inSync) {
        boolean here = isMarked(disk, chunk);
        marked |= here;
        Invariant.check(
            here || disk.hasFailed(),
            "I2: members in sync differ in chunk %d, and no bit on %s is set for it",
            chunk,
            disk.name());
      }
      Invariant.check(
          marked,
          "I2: members in sync differ in chunk %d, and no bit anywhere is set for it",
          chunk);
    }
  }

  private byte[] data(SimulatedSharedDisk disk, int start, int end) {
    long offset = (superblock(disk).orElseThrow().dataOffset() + start) * 512;
    return disk.storage().peek(offset, (end - start) * 512);
  }

  private boolean isMarked(SimulatedSharedDisk disk, int chunk) {
    Superblock superblock = superblock(disk).orElseThrow();
    var geometry = new BitmapGeometry(superblock.size(), chunkBytes);
    var area =
        new BitmapArea(superblock.superOffset() + superblock.bitmapOffset(), geometry, slots);
    for (int slot = 0; slot < slots; slot++) {
      long at = area.slotOffsetBytes(slot) + BitmapGeometry.HEADER_BYTES + chunk / 8;
      if ((disk.storage().peek(at, 1)[0] >> (chunk % 8) & 1) != 0) {
        return true;
      }
    }
    return false;
  }

  /**
   * Returns the members that are in sync according to their own superblock and have the highest
   * event count.
   */
  List<SimulatedSharedDisk> inSync() {
    long newest =
        disks.stream()
            .flatMap(disk -> superblock(disk).stream())
            .mapToLong(Superblock::events)
            .max()
            .orElse(0);
    return disks.stream()
        .filter(disk ->
            superblock(disk).filter(own -> own.events() == newest && isInSync(own)).isPresent())
        .toList();
  }

  Optional<Superblock> superblock(SimulatedSharedDisk disk) {
    return superblocks.computeIfAbsent(disk, BitmapInvariantChecker::read);
  }

  private static Optional<Superblock> read(SimulatedSharedDisk disk) {
    return storedSuperblock(disk).map(Superblock::settled);
  }

  /** Returns the superblock exactly as it is stored on the disk. */
  private static Optional<Superblock> storedSuperblock(SimulatedSharedDisk disk) {
    ByteBuffer block =
        ByteBuffer.wrap(disk.storage().peek(SUPERBLOCK.start() * 512, SuperblockCodec.BLOCK_BYTES));
    return SuperblockCodec.decode(block, SUPERBLOCK.start(), disk.storage().sizeBytes() / 512)
            instanceof SuperblockReadResult.Valid(var superblock)
        ? Optional.of(superblock)
        : Optional.empty();
  }
}
