package io.mirrorctl.core.array;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.Comparator.comparingLong;

import com.google.common.collect.ImmutableList;
import com.google.common.collect.ImmutableSortedSet;
import com.google.common.primitives.ImmutableIntArray;
import io.mirrorctl.core.array.internal.member.DiskSizeCompatibilityChecker;
import io.mirrorctl.core.array.internal.member.SectorSize;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.array.internal.metadata.BitmapSlotInitializer;
import io.mirrorctl.core.array.internal.metadata.SuperblockWriter;
import io.mirrorctl.core.array.internal.ownership.InUseDiskGuard;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.PrivateFiles;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.format.BitmapArea;
import io.mirrorctl.core.format.BitmapHeader;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.ChecksumArea;
import io.mirrorctl.core.format.ChecksumCodec;
import io.mirrorctl.core.format.ChecksumKind;
import io.mirrorctl.core.format.MemberLayout;
import io.mirrorctl.core.format.OwnershipClaimArea;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockErasure;
import io.mirrorctl.core.format.SuperblockFeature;
import io.mirrorctl.core.format.content.DiskReuseDetector;
import io.mirrorctl.core.format.content.ExistingDataDetector;
import io.mirrorctl.core.format.content.FormerArrayData;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.ByteBuffer;
import java.time.Instant;
import java.util.Arrays;
import java.util.Collections;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.function.LongConsumer;
import java.util.stream.IntStream;

/**
 * Creates a new array on a set of disks. {@link #plan} validates everything without writing, and
 * {@link #write} carries out the plan.
 */
public final class ArrayCreation {

  private static final System.Logger LOG = System.getLogger(ArrayCreation.class.getName());

  /** The smallest number of whole blocks that md accepts as the size of an array. */
  private static final long MIN_BYTES_WITH_CHECKSUMS = 2 * ChecksumArea.BLOCK_BYTES;

  private static final int DAEMON_SLEEP_SECONDS = 5;
  private static final int MAX_SET_NAME_BYTES = 31;
  private static final int MAX_CLUSTER_NAME_BYTES = 63;

  /**
   * The settings for a new array.
   *
   * @param setName the array's name as recorded in the superblocks, at most 31 bytes
   * @param members the disks that have a role, in role order
   * @param vacant the roles that have no disk yet, as with mdadm's keyword {@code missing}
   * @param spares the disks that have no role
   * @param writeMostly the members that serve reads only if no other member can be read
   * @param bitmap the kind of bitmap
   * @param slots the number of bitmap slots of a clustered array; ignored otherwise
   * @param clusterName the cluster name for a clustered array; empty otherwise
   * @param chunkBytes the bitmap chunk size, or 0 for the default
   * @param sizeSectors the number of sectors to use on each member, or 0 for as many as possible
   * @param assumeClean whether to assume that the members are identical and skip the resync
   * @param force whether to use disks that contain other data
   * @param badBlockLog whether the members of a clustered array have a bad-block log. A member with
   *     such a log records the sectors that it cannot write, instead of being failed. Other arrays
   *     always have such a log, as with mdadm
   * @param logicalBlockSize the size in bytes of the smallest request that the array accepts. The
   *     value is a power of two from 512 to 4096, or 0 to use the block size of the disks. The size
   *     is also recorded for Linux 6.19 and later
   * @param checksums empty for an array without checksums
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

    /** Creates a request for an array without checksums. */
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

    /**
     * Returns a copy of this request with checksums enabled. The checksums occupy a thousandth of
     * each disk.
     */
    public Request withChecksums(Checksums.Verify reads) {
      return withChecksums(Optional.of(reads));
    }

    private Request withChecksums(Optional<Checksums.Verify> value) {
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
          value);
    }

    private ImmutableList<BlockDevice> disks() {
      return ImmutableList.<BlockDevice>builder().addAll(members).addAll(spares).build();
    }

    /** Returns a copy in which the roles after those of the disks are vacant. */
    Request withRaidDisks(int count) {
      return new Request(
          setName,
          members,
          ImmutableSortedSet.copyOf(IntStream.range(members.size(), count).iterator()),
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
          checksums);
    }

    /** Returns the configured number of members, including missing ones. */
    public int raidDisks() {
      return members.size() + vacant.size();
    }

    /**
     * Returns the device number of each disk. The members are listed before the spares. A member's
     * number equals its role.
     */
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

    /**
     * Creates a request for an array with no missing members. The array adopts the logical block
     * size of its disks.
     */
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

    /** Creates a request for an array with no missing members. */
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
        boolean badBlockLog,
        int logicalBlockSize) {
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
          logicalBlockSize);
    }
  }

  private final Request request;
  private final UUID setUuid;
  private final ImmutableList<BlockDevice> disks;
  private final ImmutableList<MemberLayout> layouts;

  /** Whether the disks are zeroed first. */
  private final boolean erases;

  /** Whether the disks are blank or erased, so that the array receives the never-written mark. */
  private final boolean neverWritten;

  /** The smallest sector size to record in the superblock extension, or 0. */
  private final int minSectorBytes;

  private final ChecksumKind checksumKind;

  private final Env env;

  private ArrayCreation(
      Request request,
      UUID setUuid,
      ImmutableList<BlockDevice> disks,
      ImmutableList<MemberLayout> layouts,
      boolean erases,
      boolean neverWritten,
      int minSectorBytes,
      ChecksumKind checksumKind,
      Env env) {
    this.checksumKind = checksumKind;
    this.minSectorBytes = minSectorBytes;
    this.request = request;
    this.setUuid = setUuid;
    this.disks = disks;
    this.layouts = layouts;
    this.erases = erases;
    this.neverWritten = neverWritten;
    this.env = env;
  }

  /**
   * Creates an array for a caller of the Java API.
   *
   * @param erase whether to zero the disks; otherwise, {@link #sparingFormerData} applies
   */
  public static void create(Request request, boolean erase, Env env) throws IOException {
    Request chosen = erase ? request : sparingFormerData(request);
    plan(chosen, erase, env).overwrite();
    if (!chosen.checksums().equals(request.checksums())) {
      LOG.log(
          Level.WARNING,
          "{0} has no checksums, because they would overwrite data of the former array on its disks; if you do not need that data, call createWithErase",
          request.setName());
    }
  }

  /**
   * Returns the request, but without checksums if they would overwrite data of a former array on
   * the members. People create an array again to recover its data.
   */
  public static Request sparingFormerData(Request request) throws IOException {
    checkRequest(request);
    if (request.checksums().isEmpty() || request.bitmap() == BitmapKind.NONE) {
      return request;
    }
    long dataOffset = dataOffset(request, false);
    MemberLayout layout = layout(request, dataOffset, request.sizeSectors());
    long former = formerSectors(request, layout);
    if (former > Math.min(wholeBlocks(layout.size()), maxSectorsWithChecksums(layout))) {
      return request.withChecksums(Optional.empty());
    }
    // The recorded size is no proof: it may be lost, or come from an attempt with a wrong size.
    if (request.assumeClean() || former > 0) {
      var area =
          new ChecksumArea(
              sizeWithChecksums(request, layout, former) * SectorRange.SECTOR_BYTES,
              layout.slots(),
              ChecksumArea.MAX_VALUES_PER_PAGE);
      for (BlockDevice member : request.members()) {
        if (FormerArrayData.mayLieIn(member, layout.dataOffset(), area)) {
          return request.withChecksums(Optional.empty());
        }
      }
    }
    return request;
  }

  /** Returns the first data sector. The data of a former array stays where it is. */
  private static long dataOffset(Request request, boolean erase) throws IOException {
    List<Long> former = formerOffsets(request, erase);
    return former.isEmpty()
        ? MemberLayout.defaultDataOffset(sectors(smallestDisk(request)))
        : former.getFirst();
  }

  /** Returns the distinct data offsets that the members record, in the order of the members. */
  private static List<Long> formerOffsets(Request request, boolean erase) throws IOException {
    Set<Long> offsets = new LinkedHashSet<>();
    if (!erase) {
      for (BlockDevice member : request.members()) {
        FormerArrayData.start(member).ifPresent(offsets::add);
      }
    }
    return offsets.stream().filter(offset -> offset < sectors(smallestDisk(request))).toList();
  }

  private static void checkDataStaysInPlace(Request request, boolean erase, MemberLayout layout)
      throws IOException {
    List<Long> former = formerOffsets(request, erase);
    if (!former.isEmpty() && former.getFirst() != layout.dataOffset()) {
      throw ArrayException.refused(
              "the new bitmap would overwrite the start of the former array's data; use a larger bitmap chunk or a smaller size, or give up that data with --erase")
          .offering(ArrayException.Option.ERASE);
    }
    if (former.size() > 1 && request.assumeClean()) {
      throw ArrayException.refused(
          "the data of the former array starts at different sectors of the disks, so they cannot be assumed clean; let the array resync them");
    }
  }

  private static BlockDevice smallestDisk(Request request) {
    return Collections.min(request.disks(), comparingLong(ArrayCreation::sectors));
  }

  /** Returns how many sectors of the data area a former array has used, at most. */
  private static long formerSectors(Request request, MemberLayout layout) throws IOException {
    long end = layout.dataOffset();
    for (BlockDevice member : request.members()) {
      end = Math.max(end, FormerArrayData.end(member, layout.dataOffset()));
    }
    return end - layout.dataOffset();
  }

  /** Validates that the array can be created and computes its layout, without writing anything. */
  public static ArrayCreation plan(Request request, Env env) throws IOException {
    return plan(request, false, env);
  }

  /**
   * Plans like {@link #plan(Request, Env)}.
   *
   * @param erase whether {@link #overwrite} zeroes the whole disks, which may then hold any data.
   *     Such an array needs no resync
   */
  public static ArrayCreation plan(Request request, boolean erase, Env env) throws IOException {
    checkRequest(request);
    ImmutableList<BlockDevice> disks = request.disks();
    boolean neverWritten = erase || !request.force();
    for (BlockDevice disk : disks) {
      DiskSizeCompatibilityChecker.checkLogicalBlockSize(disk, request.logicalBlockSize());
      checkEmpty(disk, erase || request.force());
      InUseDiskGuard.check(disk, env);
      // An array that is created again on its former members still holds its data.
      if (!erase && ExistingDataDetector.wasMember(disk)) {
        checkMayShowFormerData(request, disk);
        neverWritten = false;
      }
    }
    long dataOffset = dataOffset(request, erase);
    MemberLayout layout = layout(request, dataOffset, request.sizeSectors());
    if (request.checksums().isPresent()) {
      long former = erase ? 0 : formerSectors(request, layout);
      layout = layout(request, dataOffset, sizeWithChecksums(request, layout, former));
    }
    long unit = Math.max(unitSectors(disks), request.logicalBlockSize() / SectorRange.SECTOR_BYTES);
    if (layout.size() % unit != 0) {
      layout = layout(request, dataOffset, layout.size() / unit * unit);
    }
    checkDataStaysInPlace(request, erase, layout);
    return new ArrayCreation(
        request,
        env.randomUuid(),
        disks,
        layoutsOf(disks, layout),
        erase,
        neverWritten,
        0,
        ChecksumKind.UNDECIDED,
        env);
  }

  /**
   * Plans an array with the given layout on new files that are known to be equal.
   *
   * @param filled the kind of the checksums that the files contain, or empty if they contain only
   *     zeroes
   */
  static ArrayCreation onNewFiles(
      Request request,
      UUID uuid,
      MemberLayout layout,
      Optional<ChecksumKind> filled,
      int minSectorBytes,
      Env env)
      throws ArrayException {
    checkRequest(request);
    ImmutableList<BlockDevice> disks = ImmutableList.copyOf(request.members());
    return new ArrayCreation(
        request,
        uuid,
        disks,
        layoutsOf(disks, layout),
        false,
        filled.isEmpty(),
        minSectorBytes,
        filled.orElse(ChecksumKind.UNDECIDED),
        env);
  }

  private static void checkRequest(Request request) throws ArrayException {
    if (request.members().isEmpty() || request.raidDisks() > MemberSet.MAX_MEMBERS) {
      throw ArrayException.failed("an array has 1 to %d members".formatted(MemberSet.MAX_MEMBERS));
    }
    checkName("array name", request.setName(), MAX_SET_NAME_BYTES);
    checkName("cluster name", request.clusterName(), MAX_CLUSTER_NAME_BYTES);
  }

  private static ImmutableList<MemberLayout> layoutsOf(List<BlockDevice> disks, MemberLayout layout)
      throws ArrayException {
    ImmutableList.Builder<MemberLayout> layouts = ImmutableList.builder();
    for (BlockDevice disk : disks) {
      layouts.add(requireFit(layout.forDeviceSize(sectors(disk)), disk));
    }
    return layouts.build();
  }

  /**
   * Returns the array size, in sectors, that leaves room for checksums on a member with the given
   * layout.
   *
   * @param formerSectors the size of a former array, which the default size includes if it can
   */
  private static long sizeWithChecksums(Request request, MemberLayout layout, long formerSectors)
      throws ArrayException {
    if (request.bitmap() == BitmapKind.NONE) {
      throw ArrayException.failed("checksums need a write-intent bitmap; omit --bitmap none");
    }
    long max = maxSectorsWithChecksums(layout);
    long usual =
        ChecksumArea.defaultArrayBytes(layout.dataSize() * SectorRange.SECTOR_BYTES, layout.slots())
            / SectorRange.SECTOR_BYTES;
    long sectors =
        request.sizeSectors() == 0
            ? Math.clamp(wholeBlocks(formerSectors), usual, max)
            : wholeBlocks(layout.size());
    if (sectors > max || sectors * SectorRange.SECTOR_BYTES < MIN_BYTES_WITH_CHECKSUMS) {
      throw ArrayException.failed(
              "with checksums the array needs at least %dK, and the disks have room for %dK; change --size, use larger disks, or give up the checksums with --no-checksums"
                  .formatted(MIN_BYTES_WITH_CHECKSUMS >> 10, max / 2))
          .offering(ArrayException.Option.SIZE, ArrayException.Option.NO_CHECKSUMS);
    }
    return sectors;
  }

  private static long maxSectorsWithChecksums(MemberLayout layout) {
    return ChecksumArea.maxArrayBytes(
            layout.dataSize() * SectorRange.SECTOR_BYTES,
            layout.slots(),
            ChecksumArea.MAX_VALUES_PER_PAGE)
        / SectorRange.SECTOR_BYTES;
  }

  /** Rounds down, because a partial last block cannot have a checksum. */
  private static long wholeBlocks(long sectors) {
    return sectors - sectors % (ChecksumArea.BLOCK_BYTES / SectorRange.SECTOR_BYTES);
  }

  private static void checkName(String what, String name, int maxBytes) throws ArrayException {
    int bytes = name.getBytes(UTF_8).length;
    if (bytes > maxBytes) {
      throw ArrayException.failed(
          "%s \"%s\" has %d bytes, but the maximum is %d".formatted(what, name, bytes, maxBytes));
    }
  }

  /** Returns the layout of the smallest disk. */
  private static MemberLayout layout(Request request, long dataOffset, long size)
      throws ArrayException {
    BlockDevice disk = smallestDisk(request);
    MemberLayout layout =
        requireFit(
            MemberLayout.plan(
                sectors(disk),
                dataOffset,
                size,
                request.bitmap(),
                request.slots(),
                request.chunkBytes()),
            disk);
    return request.badBlockLog() ? requireFit(layout.withBadBlockLog(), disk) : layout;
  }

  /**
   * Returns the largest sector size of all disks, in units of 512 bytes. The size of the array is a
   * multiple of that sector size.
   */
  private static long unitSectors(List<BlockDevice> disks) {
    return disks.stream()
        .mapToLong(disk -> disk.blockSizes().minimum() / SectorRange.SECTOR_BYTES)
        .reduce(1, Math::max);
  }

  private static long sectors(BlockDevice disk) {
    return disk.sizeBytes() / SectorRange.SECTOR_BYTES;
  }

  private static MemberLayout requireFit(MemberLayout.Outcome outcome, BlockDevice disk)
      throws ArrayException {
    return switch (outcome) {
      case MemberLayout.Outcome.Fits fits -> fits.layout();
      case MemberLayout.Outcome.Refused refused ->
          throw ArrayException.failed(disk.name() + ": " + refused.reason());
    };
  }

  private static void checkEmpty(BlockDevice disk, boolean force) throws IOException {
    Optional<String> existingData = ExistingDataDetector.find(disk);
    if (existingData.isPresent() && !force) {
      throw ArrayException.refused(
              "%s holds %s; use an empty disk, or back this one up first; --erase zeroes it, and its contents are lost; --force overwrites it only in part, which preserves the data of a former array, and lets the new array show the remains of anything else"
                  .formatted(disk.name(), existingData.get()))
          .offering(ArrayException.Option.ERASE, ArrayException.Option.FORCE);
    }
  }

  /** A spare shows nothing, because it is rebuilt before it serves a read. */
  private static void checkMayShowFormerData(Request request, BlockDevice disk)
      throws ArrayException {
    if (!request.force() && !request.assumeClean() && request.members().contains(disk)) {
      throw ArrayException.refused(
              "%s was a member of an array, whose data the new array would show; --erase zeroes the disks, and that data is lost; to keep it, use --force"
                  .formatted(disk.name()))
          .offering(ArrayException.Option.ERASE, ArrayException.Option.FORCE);
    }
  }

  /** Returns the size of the largest disk if the disks are zeroed, and otherwise 0. */
  public long erasedBytes() {
    return erases ? DiskEraser.largestBytes(disks) : 0;
  }

  /** Returns whether the array starts without a resync. */
  public boolean isClean() {
    return erases || request.assumeClean();
  }

  /** Returns the UUID of the new array. */
  public UUID setUuid() {
    return setUuid;
  }

  /** Returns the on-disk layout of the members. */
  public MemberLayout layout() {
    return layouts.getFirst();
  }

  /**
   * Writes the bitmaps and then the superblocks. Because the superblock comes last, a disk with a
   * superblock also has all other metadata. If this method fails partway, the disks written so far
   * form an array with missing members.
   */
  public void write() throws IOException {
    disks.forEach(PrivateFiles::restrictMember);
    for (int number = 0; number < disks.size(); number++) {
      writeBeforeSuperblock(disks.get(number), layouts.get(number));
    }
    // Use a single timestamp, because the members must agree on ctime.
    Instant now = env.wallClock().instant();
    for (int number = 0; number < disks.size(); number++) {
      SuperblockWriter.store(disks.get(number), superblock(number, now));
    }
  }

  /**
   * Writes the array like {@link #write}, on disks that might already have superblocks. The old
   * superblocks are erased first, so that an interruption cannot leave a disk with an old
   * superblock and part of the new bitmap. If this method fails, no disk is a member of the new
   * array.
   */
  public void overwrite() throws IOException {
    overwrite(_ -> {});
  }

  /**
   * Works like {@link #overwrite()}.
   *
   * @param progress receives how many of the {@link #erasedBytes} are done
   */
  public void overwrite(LongConsumer progress) throws IOException {
    for (BlockDevice disk : disks) {
      eraseSuperblocks(disk);
    }
    if (erases) {
      DiskEraser.erase(disks, layout().dataOffset() * SectorRange.SECTOR_BYTES, progress, env);
    }
    try {
      write();
    } catch (IOException e) {
      rollBack(e);
      throw e;
    }
  }

  private void rollBack(IOException cause) {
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
      DiskReuseDetector.eraseForNewMember(disk, layout.dataOffset());
    }
    Optional<BitmapArea> area = layout.bitmapArea();
    if (area.isPresent()) {
      BitmapSlotInitializer.writeAll(disk, area.get(), header(layout), isClean(), neverWritten);
    }
    Optional<OwnershipClaimArea> claims = layout.claimArea();
    if (claims.isPresent() && OwnershipClaimArea.supportsDevice(disk)) {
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

  /**
   * Writes the checksum label. The checksum pages need no initialization, because on a new array
   * they are all treated as not yet computed.
   */
  private void writeChecksumLabel(BlockDevice disk, MemberLayout layout, Checksums.Verify reads)
      throws IOException {
    long bytes = layout.size() * SectorRange.SECTOR_BYTES;
    var area = new ChecksumArea(bytes, layout.slots(), ChecksumArea.MAX_VALUES_PER_PAGE);
    ByteBuffer label = ByteBuffer.allocate(ChecksumArea.BLOCK_BYTES);
    ChecksumCodec.encodeLabel(
        label, setUuid, new ChecksumCodec.Label(area, reads == Checksums.Verify.ALL, checksumKind));
    disk.write(
        layout.dataOffset() * SectorRange.SECTOR_BYTES + ChecksumArea.labelOffset(bytes),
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
    SectorSize sectorSize =
        SectorSize.of(request.logicalBlockSize(), Math.max(minSectorBytes, memberBytes));
    MemberLayout layout = layouts.get(index);
    BlockDevice disk = disks.get(index);
    Superblock.Builder builder =
        Superblock.builder()
            .setUuid(setUuid)
            .setName(request.setName())
            .ctime(now.getEpochSecond())
            .utime(Superblock.toRawTime(now))
            .keepsChecksums(request.checksums().isPresent())
            .keepsNeverWrittenMark(neverWritten)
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
            .resyncOffset(isClean() ? Superblock.MAX_SECTOR : 0)
            .devRoles(roles());
    if (layout.bitmapKind() != BitmapKind.NONE) {
      builder.with(SuperblockFeature.BITMAP_OFFSET).bitmapOffset(MemberLayout.BITMAP_OFFSET);
    }
    if (layout.bitmapKind() == BitmapKind.CLUSTERED) {
      builder.with(SuperblockFeature.CLUSTERED);
    }
    return builder.build();
  }

  /**
   * Returns the role table. As in mdadm, the table is padded so that the superblock ends on a
   * sector boundary.
   */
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
