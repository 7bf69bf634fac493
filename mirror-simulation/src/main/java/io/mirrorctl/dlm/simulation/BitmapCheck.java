package io.mirrorctl.dlm.simulation;

import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Invariant;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.format.BadBlockLogRead;
import io.mirrorctl.core.format.BitmapArea;
import io.mirrorctl.core.format.BitmapGeometry;
import io.mirrorctl.core.format.Feature;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockCodec;
import io.mirrorctl.core.format.SuperblockRead;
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

/**
 * Invariants I1 and I2, by what stands on the disks: each member that counts as in sync holds
 * everything that was acknowledged, and where they differ, a bit of some slot is set on each of
 * them, but for those that have failed since they came in. A member does not hold what is in its
 * bad-block log. Looked at after every write that takes effect.
 */
final class BitmapCheck {
  private static final SectorRange SUPERBLOCK = new SectorRange(8, 16);

  /** Hears of another set of members. */
  interface Change {
    /** Throws if it may not be now. */
    void told(String what, Predicate<SharedDisk> leavesOut);
  }

  private final List<SharedDisk> disks;
  private final long chunkBytes;
  private final int slots;
  private final SectorOracle oracle;
  private final Change onChange;
  private final Map<SharedDisk, Optional<Superblock>> superblocks = new HashMap<>();

  /** The events with which each member last came in sync. */
  private final Map<SharedDisk, Long> cameIn = new HashMap<>();

  /**
   * Disks that a newer member has let go of. They keep what they said last, and their numbers may
   * be others' by now.
   */
  private final Set<SharedDisk> removed = new HashSet<>();

  /** Sectors in which members in sync differ now. */
  private final BitSet differing = new BitSet();

  /**
   * @param onChange called when a superblock takes another set of members
   */
  BitmapCheck(
      List<SharedDisk> disks, long chunkBytes, int slots, SectorOracle oracle, Change onChange) {
    this.disks = disks;
    this.chunkBytes = chunkBytes;
    this.slots = slots;
    this.oracle = oracle;
    this.onChange = onChange;
  }

  /** These sectors of the disk may have changed. */
  void changed(SharedDisk disk, SectorRange range) {
    if (range.overlaps(SUPERBLOCK)) {
      Optional<Superblock> before = superblock(disk);
      superblocks.remove(disk);
      checkRoles();
      compare(inSync(), 0, World.ARRAY_SECTORS);
      superblock(disk).ifPresent(after -> superblockChanged(disk, before, after));
    }
    Optional<Superblock> own = superblock(disk);
    if (own.isEmpty()) {
      return;
    }
    List<SharedDisk> inSync = inSync();
    if (inSync.contains(disk)) {
      long data = own.get().dataOffset();
      if (range.end() <= data) {
        checkMarked(inSync);
      } else if (range.start() < data + World.ARRAY_SECTORS) {
        int start = (int) Math.max(0, range.start() - data);
        int end = (int) Math.min(World.ARRAY_SECTORS, range.end() - data);
        compare(inSync, start, end);
      }
    }
  }

  /** Whether a disk that comes back only hears what the members in sync say already. */
  private boolean isCatchingUp(SharedDisk disk, Superblock after) {
    return !isInSync(after)
        && disks.stream()
            .filter(other -> other != disk)
            .flatMap(other -> superblock(other).stream())
            .anyMatch(own ->
                isInSync(own)
                    && own.events() == after.events()
                    && own.settled().devRoles().equals(after.devRoles()));
  }

  private void superblockChanged(SharedDisk disk, Optional<Superblock> before, Superblock after) {
    removed.remove(disk);
    for (SharedDisk other : disks) {
      superblock(other)
          .ifPresent(own -> {
            if (isRemoved(own, after)) {
              removed.add(other);
            } else if (isRemoved(after, own)) {
              removed.add(disk);
            }
          });
    }
    if (isInSync(after) && before.filter(BitmapCheck::isInSync).isEmpty()) {
      disk.recovered();
      cameIn.put(disk, after.events());
    }
    if (before.filter(own -> isAnyoneOut(own, after)).isPresent()) {
      oracle.memberLost();
    }
    boolean isAnnounced = after.devRoles().isEmpty(); // marked as about to be added
    boolean isOut = removed.contains(disk); // what was sent to it before may arrive at any time
    if (!isAnnounced
        && !isOut
        && !isCatchingUp(disk, after)
        && before.filter(own -> own.devRoles().equals(after.devRoles())).isEmpty()) {
      onChange.told("%s is told of other members".formatted(disk.name()), leavesOut(after));
    }
    List<SharedDisk> inSync = inSync();
    boolean news = before.filter(own -> own.events() == after.events()).isEmpty();
    if (news && inSync.stream().anyMatch(one -> after.events() == cameIn.getOrDefault(one, -1L))) {
      Invariant.check(
          differing.isEmpty(),
          "I11: a member comes in sync and differs in sectors %s, or its I/O is not held",
          differing);
    }
  }

  /** Disks that are out by this superblock: what was sent to them before may still be under way. */
  private Predicate<SharedDisk> leavesOut(Superblock told) {
    return disk ->
        superblock(disk)
            .map(Superblock::devNumber)
            .filter(number -> told.roleOf(number) >= told.raidDisks() || told.isLeaving(number))
            .isPresent();
  }

  private static boolean isAnyoneOut(Superblock before, Superblock after) {
    return IntStream.range(0, before.devRoles().length())
        .anyMatch(number ->
            before.roleOf(number) < before.raidDisks()
                && after.roleOf(number) >= after.raidDisks());
  }

  private static boolean isInSync(Superblock superblock) {
    return superblock.isActive() && !superblock.has(Feature.RECOVERY_OFFSET);
  }

  /**
   * Members of the same events go by the same roles (I5). If a change was not completed and a
   * member that was to leave has stayed, some of them may still mark that member as leaving.
   */
  private void checkRoles() {
    Map<Long, SharedDisk> byEvents = new HashMap<>();
    for (SharedDisk disk : disks) {
      superblock(disk)
          .ifPresent(own -> {
            SharedDisk other = byEvents.putIfAbsent(own.events(), disk);
            Invariant.check(
                other == null
                    || superblock(other).orElseThrow().devRoles().equals(own.devRoles())
                    || told(other)
                        .orElseThrow()
                        .devRoles()
                        .equals(told(disk).orElseThrow().devRoles()),
                "I5: %s and %s have %d events and other roles",
                other == null ? "" : other.name(),
                disk.name(),
                own.events());
          });
    }
  }

  /** Finds out in which of these sectors members in sync differ. */
  private void compare(List<SharedDisk> inSync, int start, int end) {
    differing.clear(start, end);
    byte[][] holder = new byte[end - start][]; // the data of the first member that holds a sector
    for (SharedDisk disk : inSync) {
      byte[] data = data(disk, start, end);
      for (SectorRange part : held(disk, start, end)) {
        int known = Math.clamp(oracle.sectors(), (int) part.start(), (int) part.end());
        int at = 512 * (int) (part.start() - start); // after the known ones is a redo area
        checkHeld(disk, (int) part.start(), Arrays.copyOfRange(data, at, 512 * (known - start)));
        for (int i = (int) part.start() - start; i < part.end() - start; i++) {
          holder[i] = holder[i] == null ? data : holder[i];
          if (!Arrays.equals(holder[i], 512 * i, 512 * i + 512, data, 512 * i, 512 * i + 512)) {
            differing.set(start + i);
          }
        }
      }
    }
    checkMarked(inSync);
  }

  /** Those of these sectors of the array that are not in the disk's bad-block log. */
  List<SectorRange> held(SharedDisk disk, int start, int end) {
    Superblock own = superblock(disk).orElseThrow();
    BadBlockLog all = BadBlockLog.of(new SectorRange(start, end));
    if (!own.has(Feature.BAD_BLOCKS)) {
      return all.ranges();
    }
    long place = (own.superOffset() + own.bblogOffset()) * 512;
    ByteBuffer bytes = ByteBuffer.wrap(disk.storage().peek(place, own.bblogSize() * 512));
    BadBlockLogRead read =
        BadBlockLog.decode(bytes, own.bblogShift(), disk.storage().sizeBytes() / 512);
    if (read instanceof BadBlockLogRead.Valid(BadBlockLog log)) {
      return all.without(log.moved(-own.dataOffset())).ranges();
    }
    throw new AssertionError("%s has no valid bad-block log: %s".formatted(disk.name(), read));
  }

  boolean isInSync(SharedDisk disk) {
    return inSync().contains(disk);
  }

  /** Whether it says that it is in sync or being filled, and no newer member knows better. */
  boolean isInUse(SharedDisk disk) {
    return superblock(disk).filter(Superblock::isActive).isPresent() && !removed.contains(disk);
  }

  private static boolean isRemoved(Superblock own, Superblock newer) {
    return newer.events() > own.events()
        && !newer.devRoles().isEmpty()
        && (newer.devNumber() == own.devNumber()
            || newer.roleOf(own.devNumber()) >= newer.raidDisks());
  }

  /** Whether it says that it is or was a member. */
  boolean isKnown(SharedDisk disk) {
    return superblock(disk).filter(own -> !own.devRoles().isEmpty()).isPresent();
  }

  /** Whether no bit of any slot is set on a member in sync. */
  boolean areClear() {
    return inSync().stream()
        .allMatch(disk ->
            IntStream.range(0, World.ARRAY_SECTORS * 512 / (int) chunkBytes)
                .noneMatch(chunk -> isMarked(disk, chunk)));
  }

  /** This sector was written, and the client has its answer. */
  void acknowledged(int sector) {
    List<SharedDisk> holders =
        inSync().stream().filter(disk -> !held(disk, sector, sector + 1).isEmpty()).toList();
    for (SharedDisk disk : holders) {
      checkHeld(disk, sector, data(disk, sector, sector + 1));
    }
    Invariant.check(
        !holders.isEmpty() || inSync().isEmpty(),
        "I1: sector %d is in the bad-block logs of all members in sync",
        sector);
  }

  private void checkHeld(SharedDisk disk, int first, byte[] data) {
    try {
      oracle.checkMember(first, data);
    } catch (AssertionError e) {
      throw new AssertionError(
          "I1: %s is in sync, and %s".formatted(disk.name(), e.getMessage()), e);
    }
  }

  private void checkMarked(List<SharedDisk> inSync) {
    int inChunk = (int) (chunkBytes / 512);
    for (int at = differing.nextSetBit(0);
        at >= 0;
        at = differing.nextSetBit((at / inChunk + 1) * inChunk)) {
      int chunk = at / inChunk;
      boolean marked = false;
      for (SharedDisk disk : inSync) {
        boolean here = isMarked(disk, chunk);
        marked |= here;
        Invariant.check(
            here || disk.hasFailed(),
            "I2: members in sync differ in chunk %d, and no bit on %s says so",
            chunk,
            disk.name());
      }
      Invariant.check(
          marked, "I2: members in sync differ in chunk %d, and no bit anywhere says so", chunk);
    }
  }

  private byte[] data(SharedDisk disk, int start, int end) {
    long offset = (superblock(disk).orElseThrow().dataOffset() + start) * 512;
    return disk.storage().peek(offset, (end - start) * 512);
  }

  private boolean isMarked(SharedDisk disk, int chunk) {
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

  /** Those that the freshest superblock has in sync, and that know it. */
  List<SharedDisk> inSync() {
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

  private Optional<Superblock> superblock(SharedDisk disk) {
    return superblocks.computeIfAbsent(disk, BitmapCheck::read);
  }

  private static Optional<Superblock> read(SharedDisk disk) {
    return told(disk).map(Superblock::settled);
  }

  /** As it is on the disk. */
  private static Optional<Superblock> told(SharedDisk disk) {
    ByteBuffer block =
        ByteBuffer.wrap(disk.storage().peek(SUPERBLOCK.start() * 512, SuperblockCodec.BLOCK_BYTES));
    return SuperblockCodec.decode(block, SUPERBLOCK.start(), disk.storage().sizeBytes() / 512)
            instanceof SuperblockRead.Valid(var superblock)
        ? Optional.of(superblock)
        : Optional.empty();
  }
}
