package io.mirrorctl.core.format;

import static com.google.common.base.Preconditions.checkArgument;

import com.google.common.primitives.ImmutableIntArray;
import io.mirrorctl.core.block.SectorRange;
import java.time.Instant;
import java.time.temporal.ChronoUnit;
import java.util.Comparator;
import java.util.Optional;
import java.util.UUID;
import java.util.stream.IntStream;
import java.util.stream.Stream;

/**
 * The superblock of one member, in metadata version 1.2. A superblock describes both the array and
 * the member on which it is stored.
 *
 * <p>The field names come from md_p.h, converted to camel case. The unit is the 512-byte sector.
 * Each unsigned on-disk number is held with its bits unchanged in an {@code int} or {@code long} of
 * the same width, so that every value is written back exactly as it was read. Values are known to
 * be in range only if {@link SuperblockCodec#decode} reports the superblock as valid.
 *
 * @param featureMap the bits of {@link SuperblockFeature}
 * @param setUuid the array's UUID
 * @param setName the array's name, often {@code homehost:name}; at most 32 bytes of UTF-8
 * @param ctime the raw creation time: 40 bits of seconds since 1970, with 24 bits of microseconds
 *     above them
 * @param level the RAID level; 1 for a mirror
 * @param layout 0 for RAID1
 * @param size the number of sectors used on each member, which for RAID1 is the array's size
 * @param chunksize the RAID chunk size in sectors; 0 for RAID1
 * @param raidDisks the number of roles
 * @param bitmapOffset the signed distance in sectors from the superblock to the bitmap; valid only
 *     with {@link SuperblockFeature#BITMAP_OFFSET}
 * @param newLevel used only during a reshape
 * @param reshapePosition the progress of a reshape in array sectors; otherwise this field, {@code
 *     deltaDisks} and {@code newChunk} may hold a {@link RebuildResumePoint}
 * @param deltaDisks used only during a reshape
 * @param newLayout the new layout during a reshape; otherwise it may hold a {@link
 *     SuperblockExtension}
 * @param newChunk used only during a reshape; in sectors
 * @param newOffset used only during a reshape; in sectors, signed
 * @param dataOffset the first data sector of this device
 * @param dataSize the number of sectors available for data on this device
 * @param superOffset the sector of the superblock; 8 in version 1.2
 * @param recoveryOffset the data sector below which this device has been rebuilt, if {@link
 *     SuperblockFeature#RECOVERY_OFFSET} is set. In a clustered array without that feature bit, the
 *     field holds the set of members that {@linkplain #isLeaving are being removed}
 * @param devNumber this device's permanent index in {@code devRoles}; the index is not the device's
 *     role
 * @param cntCorrectedRead the number of read errors corrected so far
 * @param deviceUuid this device's UUID
 * @param devflags {@link #WRITE_MOSTLY} and {@link #FAILFAST}; one byte on disk
 * @param bblogShift the base-2 logarithm of the bad-block log's unit in sectors; one byte on disk
 * @param bblogSize the number of sectors reserved for the bad-block log; two bytes on disk
 * @param bblogOffset the signed distance in sectors from the superblock to the bad-block log
 * @param utime the time of the last update, in the format of {@code ctime}
 * @param events the event count, which counts the updates of the array
 * @param resyncOffset the sector below which the members are in sync; {@link #MAX_SECTOR} if they
 *     are completely in sync
 * @param logicalBlockSize the minimum request size of the array's device in bytes, regardless of
 *     its disks; 0 if not recorded. Linux before 6.19 does not record the size and rejects any
 *     value other than 0
 * @param devRoles the role of each device by its number, as a u16 each; the length is max_dev
 */
public record Superblock(
    int featureMap,
    UUID setUuid,
    String setName,
    long ctime,
    int level,
    int layout,
    long size,
    int chunksize,
    int raidDisks,
    int bitmapOffset,
    int newLevel,
    long reshapePosition,
    int deltaDisks,
    int newLayout,
    int newChunk,
    int newOffset,
    long dataOffset,
    long dataSize,
    long superOffset,
    long recoveryOffset,
    int devNumber,
    int cntCorrectedRead,
    UUID deviceUuid,
    int devflags,
    int bblogShift,
    int bblogSize,
    int bblogOffset,
    long utime,
    long events,
    long resyncOffset,
    int logicalBlockSize,
    ImmutableIntArray devRoles) {

  /** The value of {@code resyncOffset} and {@code recoveryOffset} that denotes the whole array. */
  public static final long MAX_SECTOR = -1L;

  /** The role of a spare, and of an unused entry. */
  public static final int ROLE_SPARE = 0xFFFF;

  /** The role of a device that has failed. */
  public static final int ROLE_FAULTY = 0xFFFE;

  /** The role of a write journal. */
  public static final int ROLE_JOURNAL = 0xFFFD;

  /** The maximum number of devices that one superblock can list, including failed devices. */
  public static final int MAX_DEV = 1920;

  /**
   * The write-mostly flag in {@code devflags}. Reads go to a device with this flag only if no other
   * device can be read.
   */
  public static final int WRITE_MOSTLY = 1;

  /**
   * A flag in {@code devflags} that makes Linux fail this device immediately instead of retrying.
   */
  public static final int FAILFAST = 2;

  /** The sector at which the superblock is stored in metadata version 1.2. */
  public static final long SUPER_OFFSET = 8;

  private static final int MAX_LOGICAL_BLOCK = 4096;
  private static final int SET_NAME_BYTES = 32;
  private static final long SECONDS_MASK = (1L << 40) - 1;

  /**
   * The flag for {@link #keepsRedo}. It is bit 60 of {@code utime}, just above the bits that hold
   * the microseconds. Linux clears the upper bits of {@code utime} whenever it writes the
   * superblock. A write by Linux can therefore be detected by the absence of the flag. No other
   * field can serve this purpose. The superblock's padding bytes cannot hold the flag, because
   * Linux rejects a disk with nonzero padding. The event count cannot reveal a write by Linux,
   * because the count can rise and then fall back to its old value.
   */
  private static final long KEEPS_REDO = 1L << 60;

  /**
   * The flag for {@link #keepsChecksums}. Like {@link #KEEPS_REDO}, the flag is stored in the
   * {@code utime} field.
   */
  private static final long KEEPS_CHECKSUMS = 1L << 61;

  /** The flag for {@link #keepsNeverWrittenMark}, which is also stored in {@code utime}. */
  private static final long KEEPS_NEVER_WRITTEN_MARK = 1L << 62;

  private static final UUID NO_UUID = new UUID(0, 0);
  private static final ImmutableIntArray NO_ROLES = ImmutableIntArray.of();
  private static final Superblock ZERO =
      new Superblock(
          0, NO_UUID, "", 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, NO_UUID, 0, 0, 0,
          0, 0, 0, 0, 0, NO_ROLES);

  /**
   * Rejects values that cannot be stored on disk.
   *
   * @throws IllegalArgumentException if a value is wider than its field
   */
  public Superblock {
    checkArgument(
        FixedWidthTextCodec.bytesOf(setName).length <= SET_NAME_BYTES,
        "array name \"%s\" is longer than %s bytes",
        setName,
        SET_NAME_BYTES);
    checkWidth("devflags", devflags, 0xFF);
    checkWidth("bblogShift", bblogShift, 0xFF);
    checkWidth("bblogSize", bblogSize, 0xFFFF);
    checkArgument(
        devRoles.length() <= MAX_DEV,
        "%s roles exceed the maximum of %s",
        devRoles.length(),
        MAX_DEV);
    for (int i = 0; i < devRoles.length(); i++) {
      checkWidth("role", devRoles.get(i), 0xFFFF);
    }
  }

  /**
   * Returns whether the given size is a valid logical block size for an array. The value 0 means
   * that the array uses the block size of its disks.
   */
  public static boolean isLogicalBlockSize(int bytes) {
    return bytes == 0
        || (Integer.bitCount(bytes) == 1
            && bytes >= SectorRange.SECTOR_BYTES
            && bytes <= MAX_LOGICAL_BLOCK);
  }

  private static void checkWidth(String field, int value, int max) {
    checkArgument(value >= 0 && value <= max, "%s %s is not in 0..%s", field, value, max);
  }

  /**
   * Returns the most up-to-date of an array's superblocks, or empty if none of the disks has a role
   * in the array. If event counts are equal, this method prefers a disk that is not being rebuilt.
   * The reason is that the superblock of a disk under rebuild cannot record which members
   * {@linkplain #isLeaving are being removed}.
   */
  public static Optional<Superblock> freshest(Stream<Superblock> superblocks) {
    return superblocks
        .filter(Superblock::isActive)
        .max(
            Comparator.comparingLong(Superblock::events)
                .thenComparing(own -> !own.has(SuperblockFeature.RECOVERY_OFFSET))
                .thenComparing(Superblock::isSettled));
  }

  /** Returns the array's name, which is {@code setName} without its host or cluster prefix. */
  public String arrayName() {
    return setName.substring(setName.indexOf(':') + 1);
  }

  /**
   * Returns the device numbers of the disks that have the given role. Two disks share a role while
   * one is replacing the other.
   */
  public IntStream holders(int role) {
    return IntStream.range(0, devRoles.length()).filter(number -> devRoles.get(number) == role);
  }

  /** Returns whether the feature's bit is set. */
  public boolean has(SuperblockFeature feature) {
    return feature.isIn(featureMap);
  }

  /**
   * Returns this device's role, as recorded in {@code devRoles}. A device that has no entry in
   * {@code devRoles} is treated as a spare.
   */
  public int role() {
    return roleOf(devNumber);
  }

  /**
   * Returns the role of the device with the given number, or the spare role if there is no such
   * entry.
   */
  public int roleOf(int number) {
    return number >= 0 && number < devRoles.length() ? devRoles.get(number) : ROLE_SPARE;
  }

  /**
   * Returns whether this device holds one of the array's roles. The device can be either in sync or
   * under rebuild.
   */
  public boolean isActive() {
    return role() < ROLE_JOURNAL;
  }

  /**
   * Returns whether the given member is leaving, which means that it is being removed. This
   * superblock records the removal, but the superblocks on other disks might not record it yet. A
   * leaving member still has its role, and no node has used the array without that member yet. The
   * set of leaving members is stored as a bit mask in {@code recoveryOffset}, with one bit for each
   * device number below 64. Linux reads and preserves that field only on a disk that is being
   * rebuilt.
   */
  public boolean isLeaving(int number) {
    return !isSettled() && number < Long.SIZE && (recoveryOffset >>> number & 1) != 0;
  }

  /**
   * Returns whether this member has all of the array's data. The result depends on how far the
   * member's event count lags behind the freshest superblock. A member lags by one event if a node
   * died in the middle of a change to the array. A member lags by two events if a node died while
   * trying to remove the member, and the next node that tried also died. A lag of one event is
   * always accepted. A lag of two is accepted only if the freshest superblock marks the member's
   * device number as being removed. That removal cannot concern a newer disk that reuses the device
   * number. Reassigning the number and starting another removal would take more than two events.
   */
  public boolean keepsUpWith(Superblock freshest) {
    long behind = freshest.events() - events;
    return behind <= 1
        || (behind == 2 && freshest.isLeaving(devNumber) && freshest.roleOf(devNumber) == role());
  }

  /** Returns whether no member {@linkplain #isLeaving is being removed}. */
  public boolean isSettled() {
    return !has(SuperblockFeature.CLUSTERED)
        || has(SuperblockFeature.RECOVERY_OFFSET)
        || recoveryOffset == 0;
  }

  /**
   * Returns a copy of this superblock that completes all pending removals by marking the leaving
   * members as faulty. The returned superblock is written to the members once all nodes have
   * applied the removals.
   */
  public Superblock settled() {
    if (isSettled()) {
      return this;
    }
    int[] roles = devRoles.toArray();
    for (int number = 0; number < roles.length; number++) {
      if (isLeaving(number)) {
        roles[number] = ROLE_FAULTY;
      }
    }
    return toBuilder().recoveryOffset(0).devRoles(ImmutableIntArray.copyOf(roles)).build();
  }

  public boolean isWriteMostly() {
    return (devflags & WRITE_MOSTLY) != 0;
  }

  public boolean isFailfast() {
    return (devflags & FAILFAST) != 0;
  }

  /**
   * Returns whether all members were identical, and no write was in flight, when this superblock
   * was written.
   */
  public boolean isClean() {
    return resyncOffset == MAX_SECTOR;
  }

  /** Returns the time at which the array was created. */
  public Instant ctimeInstant() {
    return toInstant(ctime);
  }

  /** Returns the time at which this superblock was last updated. */
  public Instant utimeInstant() {
    return toInstant(utime & ~(KEEPS_REDO | KEEPS_CHECKSUMS | KEEPS_NEVER_WRITTEN_MARK));
  }

  private static Instant toInstant(long raw) {
    return Instant.ofEpochSecond(raw & SECONDS_MASK).plus(raw >>> 40, ChronoUnit.MICROS);
  }

  /**
   * Returns whether the program that wrote this superblock was aware of the array's {@link
   * RedoArea}. Such a program sets a flag in the {@code utime} field. Linux and earlier releases of
   * mirrorctl overwrite {@code utime} before they write data, which clears the flag.
   */
  public boolean keepsRedo() {
    return (utime & KEEPS_REDO) != 0;
  }

  /**
   * Returns whether the program that wrote this superblock was aware of the array's {@link
   * ChecksumArea}; see {@link #keepsRedo}.
   */
  public boolean keepsChecksums() {
    return (utime & KEEPS_CHECKSUMS) != 0;
  }

  /**
   * Returns whether the array was created with a {@link NeverWrittenMark}, and every later
   * superblock was written by a program that maintains the mark; see {@link #keepsRedo}. The flag
   * alone does not prove that the array has never been written.
   */
  public boolean keepsNeverWrittenMark() {
    return (utime & KEEPS_NEVER_WRITTEN_MARK) != 0;
  }

  /**
   * Returns {@code ctime} without its microseconds. The command {@code mdadm --grow} fails if the
   * stored {@code ctime} includes microseconds. It fails because mdadm supplies only the seconds,
   * and Linux compares that value with the whole {@code ctime} field.
   */
  public long ctimeSeconds() {
    return ctime & SECONDS_MASK;
  }

  /**
   * Encodes a time in the on-disk format of the {@code utime} field. See also {@link
   * #ctimeSeconds}.
   */
  public static long toRawTime(Instant instant) {
    return (instant.getEpochSecond() & SECONDS_MASK) | ((long) (instant.getNano() / 1000) << 40);
  }

  /** Returns a builder that is initialized with this superblock's values. */
  public Builder toBuilder() {
    return new Builder();
  }

  /** Returns a builder for a RAID1 superblock at sector 8, with all other fields zero or empty. */
  public static Builder builder() {
    return ZERO.toBuilder().level(1).superOffset(SUPER_OFFSET);
  }

  /** A builder for a {@link Superblock}. The fields are documented in {@code Superblock}. */
  public final class Builder {
    private int featureMap = Superblock.this.featureMap;
    private UUID setUuid = Superblock.this.setUuid;
    private String setName = Superblock.this.setName;
    private long ctime = Superblock.this.ctime;
    private int level = Superblock.this.level;
    private int layout = Superblock.this.layout;
    private long size = Superblock.this.size;
    private int chunksize = Superblock.this.chunksize;
    private int raidDisks = Superblock.this.raidDisks;
    private int bitmapOffset = Superblock.this.bitmapOffset;
    private int newLevel = Superblock.this.newLevel;
    private long reshapePosition = Superblock.this.reshapePosition;
    private int deltaDisks = Superblock.this.deltaDisks;
    private int newLayout = Superblock.this.newLayout;
    private int newChunk = Superblock.this.newChunk;
    private int newOffset = Superblock.this.newOffset;
    private long dataOffset = Superblock.this.dataOffset;
    private long dataSize = Superblock.this.dataSize;
    private long superOffset = Superblock.this.superOffset;
    private long recoveryOffset = Superblock.this.recoveryOffset;
    private int devNumber = Superblock.this.devNumber;
    private int cntCorrectedRead = Superblock.this.cntCorrectedRead;
    private UUID deviceUuid = Superblock.this.deviceUuid;
    private int devflags = Superblock.this.devflags;
    private int bblogShift = Superblock.this.bblogShift;
    private int bblogSize = Superblock.this.bblogSize;
    private int bblogOffset = Superblock.this.bblogOffset;
    private long utime = Superblock.this.utime;
    private long events = Superblock.this.events;
    private long resyncOffset = Superblock.this.resyncOffset;
    private int logicalBlockSize = Superblock.this.logicalBlockSize;
    private ImmutableIntArray devRoles = Superblock.this.devRoles;

    private Builder() {}

    public Builder featureMap(int value) {
      featureMap = value;
      return this;
    }

    public Builder setUuid(UUID value) {
      setUuid = value;
      return this;
    }

    public Builder setName(String value) {
      setName = value;
      return this;
    }

    public Builder ctime(long value) {
      ctime = value;
      return this;
    }

    public Builder level(int value) {
      level = value;
      return this;
    }

    public Builder layout(int value) {
      layout = value;
      return this;
    }

    public Builder size(long value) {
      size = value;
      return this;
    }

    public Builder chunksize(int value) {
      chunksize = value;
      return this;
    }

    public Builder raidDisks(int value) {
      raidDisks = value;
      return this;
    }

    public Builder bitmapOffset(int value) {
      bitmapOffset = value;
      return this;
    }

    public Builder newLevel(int value) {
      newLevel = value;
      return this;
    }

    public Builder reshapePosition(long value) {
      reshapePosition = value;
      return this;
    }

    public Builder deltaDisks(int value) {
      deltaDisks = value;
      return this;
    }

    public Builder newLayout(int value) {
      newLayout = value;
      return this;
    }

    public Builder newChunk(int value) {
      newChunk = value;
      return this;
    }

    public Builder newOffset(int value) {
      newOffset = value;
      return this;
    }

    public Builder dataOffset(long value) {
      dataOffset = value;
      return this;
    }

    public Builder dataSize(long value) {
      dataSize = value;
      return this;
    }

    public Builder superOffset(long value) {
      superOffset = value;
      return this;
    }

    public Builder recoveryOffset(long value) {
      recoveryOffset = value;
      return this;
    }

    public Builder devNumber(int value) {
      devNumber = value;
      return this;
    }

    public Builder cntCorrectedRead(int value) {
      cntCorrectedRead = value;
      return this;
    }

    public Builder deviceUuid(UUID value) {
      deviceUuid = value;
      return this;
    }

    public Builder devflags(int value) {
      devflags = value;
      return this;
    }

    public Builder bblogShift(int value) {
      bblogShift = value;
      return this;
    }

    public Builder bblogSize(int value) {
      bblogSize = value;
      return this;
    }

    public Builder bblogOffset(int value) {
      bblogOffset = value;
      return this;
    }

    public Builder utime(long value) {
      utime = value;
      return this;
    }

    /**
     * Sets the flag that {@link Superblock#keepsRedo} returns. The flag is stored in the update
     * time field, so a later call of {@link #utime} overwrites it.
     */
    public Builder keepsRedo(boolean value) {
      utime = value ? utime | KEEPS_REDO : utime & ~KEEPS_REDO;
      return this;
    }

    /**
     * Sets the flag that {@link Superblock#keepsChecksums} returns. A later call of {@link #utime}
     * overwrites the flag.
     */
    public Builder keepsChecksums(boolean value) {
      utime = value ? utime | KEEPS_CHECKSUMS : utime & ~KEEPS_CHECKSUMS;
      return this;
    }

    /**
     * Sets the flag that {@link Superblock#keepsNeverWrittenMark} returns. A later call of {@link
     * #utime} overwrites the flag.
     */
    public Builder keepsNeverWrittenMark(boolean value) {
      utime = value ? utime | KEEPS_NEVER_WRITTEN_MARK : utime & ~KEEPS_NEVER_WRITTEN_MARK;
      return this;
    }

    public Builder events(long value) {
      events = value;
      return this;
    }

    public Builder resyncOffset(long value) {
      resyncOffset = value;
      return this;
    }

    public Builder logicalBlockSize(int value) {
      logicalBlockSize = value;
      return this;
    }

    public Builder devRoles(ImmutableIntArray value) {
      devRoles = value;
      return this;
    }

    /** Sets the feature's bit. */
    public Builder with(SuperblockFeature feature) {
      featureMap |= feature.mask();
      return this;
    }

    /** Clears the feature's bit. */
    public Builder without(SuperblockFeature feature) {
      featureMap &= ~feature.mask();
      return this;
    }

    public Superblock build() {
      return new Superblock(
          featureMap,
          setUuid,
          setName,
          ctime,
          level,
          layout,
          size,
          chunksize,
          raidDisks,
          bitmapOffset,
          newLevel,
          reshapePosition,
          deltaDisks,
          newLayout,
          newChunk,
          newOffset,
          dataOffset,
          dataSize,
          superOffset,
          recoveryOffset,
          devNumber,
          cntCorrectedRead,
          deviceUuid,
          devflags,
          bblogShift,
          bblogSize,
          bblogOffset,
          utime,
          events,
          resyncOffset,
          logicalBlockSize,
          devRoles);
    }
  }
}
