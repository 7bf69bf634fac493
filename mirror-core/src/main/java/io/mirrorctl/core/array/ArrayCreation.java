package io.mirrorctl.core.array;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.common.collect.ImmutableList;
import com.google.common.collect.ImmutableSortedSet;
import com.google.common.primitives.ImmutableIntArray;
import io.mirrorctl.core.array.internal.member.DiskFit;
import io.mirrorctl.core.array.internal.member.SectorSize;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.array.internal.metadata.EmptySlot;
import io.mirrorctl.core.array.internal.metadata.Superblocks;
import io.mirrorctl.core.array.internal.ownership.ClaimGuard;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.format.BitmapArea;
import io.mirrorctl.core.format.BitmapHeader;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.ChecksumArea;
import io.mirrorctl.core.format.ChecksumCodec;
import io.mirrorctl.core.format.ClaimArea;
import io.mirrorctl.core.format.Feature;
import io.mirrorctl.core.format.MemberLayout;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockErasure;
import io.mirrorctl.core.format.content.ForeignData;
import io.mirrorctl.core.format.content.LaterOwner;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Instant;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import java.util.UUID;

/**
 * Makes a new array of disks: {@link #plan} checks everything and writes nothing, {@link #write}
 * does what was planned.
 */
public final class ArrayCreation {

  private static final int DAEMON_SLEEP_SECONDS = 5;
  private static final int MAX_SET_NAME_BYTES = 31;
  private static final int MAX_CLUSTER_NAME_BYTES = 63;

  /**
   * What is wanted.
   *
   * @param setName the array's name as the superblocks record it, at most 31 bytes
   * @param members disks with a role, in the order of the roles
   * @param vacant roles that no disk has yet, as with mdadm's word {@code missing}
   * @param spares disks without
   * @param writeMostly which of the members are read only when no other can be
   * @param bitmap kind of bitmap
   * @param slots bitmap slots of a clustered array, else not looked at
   * @param clusterName for a clustered array, else empty
   * @param chunkBytes bitmap chunk; 0 for the default
   * @param sizeSectors sectors to use of each member; 0 for as many as possible
   * @param assumeClean the members are taken to be equal: nothing is resynced
   * @param force also on disks that hold other data
   * @param badBlockLog members of a clustered array log places that they cannot write, instead of
   *     being failed; others have such a log anyway, as with mdadm
   * @param logicalBlockSize bytes of the least request that the array takes, for Linux 6.19 or
   *     later to know too: a power of two from 512 to 4096, or 0 for what the disks have
   * @param checksums which reads are verified; empty for an array without checksums
   */
  public record Request(
      String setName,
      List<? extends BlockDevice> members,
      ImmutableSortedSet<Integer> vacant,
      List<? extends BlockDevice> spares,
      List<? extends BlockDevice> writeMostly,
      BitmapKind bitmap,
      int slots,
      String clusterName,
      long chunkBytes,
      long sizeSectors,
      boolean assumeClean,
      boolean force,
      boolean badBlockLog,
      int logicalBlockSize,
      Optional<Checksums.Verify> checksums) {

    /** Without checksums. */
    public Request(
        String setName,
        List<? extends BlockDevice> members,
        ImmutableSortedSet<Integer> vacant,
        List<? extends BlockDevice> spares,
        List<? extends BlockDevice> writeMostly,
        BitmapKind bitmap,
        int slots,
        String clusterName,
        long chunkBytes,
        long sizeSectors,
        boolean assumeClean,
        boolean force,
        boolean badBlockLog,
        int logicalBlockSize) {
      this(
          setName,
          members,
          vacant,
          spares,
          writeMostly,
          bitmap,
          slots,
          clusterName,
          chunkBytes,
          sizeSectors,
          assumeClean,
          force,
          badBlockLog,
          logicalBlockSize,
          Optional.empty());
    }

    /** The same with checksums, for which the array leaves a thousandth of each disk free. */
    public Request withChecksums(Checksums.Verify reads) {
      return new Request(
          setName,
          members,
          vacant,
          spares,
          writeMostly,
          bitmap,
          slots,
          clusterName,
          chunkBytes,
          sizeSectors,
          assumeClean,
          force,
          badBlockLog,
          logicalBlockSize,
          Optional.of(reads));
    }

    /** Of members and vacant roles. */
    public int raidDisks() {
      return members.size() + vacant.size();
    }

    /** The number of each disk, members first: a member's is its role. */
    public ImmutableIntArray numbers() {
      var numbers = ImmutableIntArray.builder();
      for (int role = 0; role < raidDisks(); role++) {
        if (!vacant.contains(role)) {
          numbers.add(role);
        }
      }
      for (int spare = 0; spare < spares.size(); spare++) {
        numbers.add(raidDisks() + spare);
      }
      return numbers.build();
    }

    /** With a disk for each role, and blocks as the disks have them. */
    public Request(
        String setName,
        List<? extends BlockDevice> members,
        List<? extends BlockDevice> spares,
        List<? extends BlockDevice> writeMostly,
        BitmapKind bitmap,
        int slots,
        String clusterName,
        long chunkBytes,
        long sizeSectors,
        boolean assumeClean,
        boolean force,
        boolean badBlockLog) {
      this(
          setName,
          members,
          ImmutableSortedSet.of(),
          spares,
          writeMostly,
          bitmap,
          slots,
          clusterName,
          chunkBytes,
          sizeSectors,
          assumeClean,
          force,
          badBlockLog,
          0);
    }
  }

  private final Request request;
  private final UUID setUuid;
  private final ImmutableList<BlockDevice> disks;
  private final ImmutableList<MemberLayout> layouts;
  private final Env env;

  private ArrayCreation(
      Request request,
      UUID setUuid,
      ImmutableList<BlockDevice> disks,
      ImmutableList<MemberLayout> layouts,
      Env env) {
    this.request = request;
    this.setUuid = setUuid;
    this.disks = disks;
    this.layouts = layouts;
    this.env = env;
  }

  /** Looks whether the array can be made. */
  public static ArrayCreation plan(Request request, Env env) throws IOException {
    if (request.members().isEmpty() || request.raidDisks() > MemberSet.MAX_MEMBERS) {
      throw ArrayException.failed("an array has 1 to %d members".formatted(MemberSet.MAX_MEMBERS));
    }
    checkName("array name", request.setName(), MAX_SET_NAME_BYTES);
    checkName("cluster name", request.clusterName(), MAX_CLUSTER_NAME_BYTES);
    ImmutableList<BlockDevice> disks =
        ImmutableList.<BlockDevice>builder()
            .addAll(request.members())
            .addAll(request.spares())
            .build();
    for (BlockDevice disk : disks) {
      DiskFit.checkLogicalBlockSize(disk, request.logicalBlockSize());
      checkEmpty(disk, request.force());
      ClaimGuard.check(disk, env);
    }
    long smallest = disks.stream().mapToLong(ArrayCreation::sectors).min().orElseThrow();
    BlockDevice smallestDisk = smallestOf(disks, smallest);
    MemberLayout layout = layout(request, smallest, request.sizeSectors(), smallestDisk);
    if (request.checksums().isPresent()) {
      layout = layout(request, smallest, sizeBesideChecksums(request, layout), smallestDisk);
    }
    long unit = Math.max(unitSectors(disks), request.logicalBlockSize() / SectorRange.SECTOR_BYTES);
    if (layout.size() % unit != 0) {
      layout = layout(request, smallest, layout.size() / unit * unit, smallestDisk);
    }
    ImmutableList.Builder<MemberLayout> layouts = ImmutableList.builder();
    for (BlockDevice disk : disks) {
      layouts.add(required(layout.on(sectors(disk)), disk));
    }
    return new ArrayCreation(request, env.randomUuid(), disks, layouts.build(), env);
  }

  /** Sectors of an array that leaves room for its checksums on a member with this layout. */
  private static long sizeBesideChecksums(Request request, MemberLayout layout)
      throws ArrayException {
    if (request.bitmap() == BitmapKind.NONE) {
      throw ArrayException.failed("checksums need a write-intent bitmap; leave out --bitmap none");
    }
    long most =
        ChecksumArea.largestArray(
            layout.dataSize() * SectorRange.SECTOR_BYTES, layout.slots(), ChecksumArea.MOST_VALUES);
    long wanted = request.sizeSectors() == 0 ? most : layout.size() * SectorRange.SECTOR_BYTES;
    if (wanted > most || wanted < ChecksumArea.BLOCK_BYTES) {
      throw ArrayException.failed(
          "with checksums the array needs 4K at least, and the disks have room for %dK; change --size, or take larger disks"
              .formatted(most >> 10));
    }
    return wanted / SectorRange.SECTOR_BYTES;
  }

  private static void checkName(String what, String name, int most) throws ArrayException {
    int bytes = name.getBytes(UTF_8).length;
    if (bytes > most) {
      throw ArrayException.failed(
          "%s \"%s\" has %d bytes, more than %d".formatted(what, name, bytes, most));
    }
  }

  private static MemberLayout layout(
      Request request, long deviceSectors, long size, BlockDevice disk) throws ArrayException {
    MemberLayout layout =
        required(
            MemberLayout.plan(
                deviceSectors, size, request.bitmap(), request.slots(), request.chunkBytes()),
            disk);
    return request.badBlockLog() ? required(layout.withBadBlockLog(), disk) : layout;
  }

  /** Sectors of 512 bytes in the largest sector of all disks: the array ends with a whole one. */
  private static long unitSectors(List<BlockDevice> disks) {
    return disks.stream()
        .mapToLong(disk -> disk.blockSizes().minimum() / SectorRange.SECTOR_BYTES)
        .reduce(1, Math::max);
  }

  private static BlockDevice smallestOf(List<BlockDevice> disks, long sectors) {
    return disks.stream().filter(disk -> sectors(disk) == sectors).findFirst().orElseThrow();
  }

  private static long sectors(BlockDevice disk) {
    return disk.sizeBytes() / SectorRange.SECTOR_BYTES;
  }

  private static MemberLayout required(MemberLayout.Outcome outcome, BlockDevice disk)
      throws ArrayException {
    return switch (outcome) {
      case MemberLayout.Outcome.Fits fits -> fits.layout();
      case MemberLayout.Outcome.Refused refused ->
          throw ArrayException.failed(disk.name() + ": " + refused.reason());
    };
  }

  private static void checkEmpty(BlockDevice disk, boolean force) throws IOException {
    Optional<String> foreign = ForeignData.find(disk);
    if (foreign.isPresent() && !force) {
      throw ArrayException.refused(
          "%s holds %s; use an empty disk, or back this one up first; --force overwrites it, and its contents are lost"
              .formatted(disk.name(), foreign.get()));
    }
  }

  /** The UUID the array gets. */
  public UUID setUuid() {
    return setUuid;
  }

  /** How each member is laid out. */
  public MemberLayout layout() {
    return layouts.getFirst();
  }

  /**
   * Writes bitmaps, then superblocks; a disk that has its superblock has all the rest. If it fails
   * half-way, the disks done so far carry an array of which members are missing.
   */
  public void write() throws IOException {
    for (int number = 0; number < disks.size(); number++) {
      writeBeforeSuperblock(disks.get(number), layouts.get(number));
    }
    Instant now = env.wallClock().instant(); // one: members must agree on ctime
    for (int number = 0; number < disks.size(); number++) {
      Superblocks.store(disks.get(number), superblock(number, now));
    }
  }

  /**
   * As {@link #write}, on disks that may have superblocks. Those go first, so that whenever this
   * ends no disk is a member of the old array with half of the new one's bitmap. If it fails, none
   * is a member of the new one.
   */
  public void overwrite() throws IOException {
    for (BlockDevice disk : disks) {
      eraseSuperblocks(disk);
    }
    try {
      write();
    } catch (IOException e) {
      takeBack(e);
      throw e;
    }
  }

  private void takeBack(IOException cause) {
    for (BlockDevice disk : disks) {
      try {
        eraseSuperblocks(disk);
      } catch (IOException e) {
        cause.addSuppressed(e);
      }
    }
  }

  private static void eraseSuperblocks(BlockDevice disk) throws IOException {
    for (SectorRange superblock : SuperblockErasure.find(disk)) {
      SuperblockErasure.erase(disk, superblock);
    }
  }

  private void writeBeforeSuperblock(BlockDevice disk, MemberLayout layout) throws IOException {
    if (request.force()) {
      LaterOwner.eraseBefore(disk, layout.dataOffset());
    }
    Optional<BitmapArea> area = layout.bitmapArea();
    if (area.isPresent()) {
      EmptySlot.writeAll(disk, area.get(), header(layout), request.assumeClean());
    }
    Optional<ClaimArea> claims = layout.claimArea();
    if (claims.isPresent() && ClaimArea.fits(disk)) {
      claims.get().clear(disk);
    }
    if (layout.bblogSize() > 0) {
      disk.write(
          (Superblock.SUPER_OFFSET + layout.bblogOffset()) * SectorRange.SECTOR_BYTES,
          BadBlockLog.EMPTY.encode(0, layout.bblogSize()),
          WriteOption.NONE);
    }
    if (request.checksums().isPresent()) {
      writeChecksumLabel(disk, layout, request.checksums().get());
    }
    disk.flush();
  }

  /** That is all: without valid marks, all pages count as marked. */
  private void writeChecksumLabel(BlockDevice disk, MemberLayout layout, Checksums.Verify reads)
      throws IOException {
    long bytes = layout.size() * SectorRange.SECTOR_BYTES;
    var area = new ChecksumArea(bytes, layout.slots(), ChecksumArea.MOST_VALUES);
    ByteBuffer label = ByteBuffer.allocate(ChecksumArea.BLOCK_BYTES);
    ChecksumCodec.encodeLabel(
        label, setUuid, new ChecksumCodec.Label(area, reads == Checksums.Verify.ALL));
    disk.write(
        layout.dataOffset() * SectorRange.SECTOR_BYTES + ChecksumArea.labelAt(bytes),
        label,
        WriteOption.NONE);
  }

  private BitmapHeader header(MemberLayout layout) {
    boolean clustered = layout.bitmapKind() == BitmapKind.CLUSTERED;
    return BitmapHeader.builder()
        .version(clustered ? BitmapHeader.VERSION_CLUSTERED : BitmapHeader.VERSION_INTERNAL)
        .uuid(setUuid)
        .syncSize(layout.size())
        .chunksize(layout.bitmapChunkBytes())
        .daemonSleep(DAEMON_SLEEP_SECONDS)
        .nodes(clustered ? layout.slots() : 0)
        .clusterName(clustered ? request.clusterName() : "")
        .build();
  }

  private Superblock superblock(int index, Instant now) {
    int memberBytes = Math.toIntExact(unitSectors(disks) * SectorRange.SECTOR_BYTES);
    SectorSize sectorSize = SectorSize.of(request.logicalBlockSize(), memberBytes);
    MemberLayout layout = layouts.get(index);
    BlockDevice disk = disks.get(index);
    Superblock.Builder builder =
        Superblock.builder()
            .setUuid(setUuid)
            .setName(request.setName())
            .ctime(now.getEpochSecond())
            .utime(Superblock.toRawTime(now))
            .keepsChecksums(request.checksums().isPresent())
            .level(1)
            .size(layout.size())
            .raidDisks(request.raidDisks())
            .dataOffset(layout.dataOffset())
            .dataSize(layout.dataSize())
            .superOffset(Superblock.SUPER_OFFSET)
            .devNumber(request.numbers().get(index))
            .deviceUuid(env.randomUuid())
            .devflags(request.writeMostly().contains(disk) ? Superblock.WRITE_MOSTLY : 0)
            .bblogSize(layout.bblogSize())
            .bblogOffset(layout.bblogOffset())
            .logicalBlockSize(sectorSize.logicalBlockSize())
            .newLayout(sectorSize.extension(request.checksums().isPresent()).encode())
            .resyncOffset(request.assumeClean() ? Superblock.MAX_SECTOR : 0)
            .devRoles(roles());
    if (layout.bitmapKind() != BitmapKind.NONE) {
      builder.with(Feature.BITMAP_OFFSET).bitmapOffset(MemberLayout.BITMAP_OFFSET);
    }
    if (layout.bitmapKind() == BitmapKind.CLUSTERED) {
      builder.with(Feature.CLUSTERED);
    }
    return builder.build();
  }

  /** As long as mdadm makes it: the superblock fills whole sectors. */
  private ImmutableIntArray roles() {
    int bytes = 256 + 2 * (request.raidDisks() + request.spares().size());
    int length =
        (Math.ceilDiv(bytes, SectorRange.SECTOR_BYTES) * SectorRange.SECTOR_BYTES - 256) / 2;
    int[] roles = new int[length];
    Arrays.fill(roles, Superblock.ROLE_SPARE);
    for (int member = 0; member < request.members().size(); member++) {
      int role = request.numbers().get(member);
      roles[role] = role;
    }
    return ImmutableIntArray.copyOf(roles);
  }
}
