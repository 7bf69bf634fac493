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
 * The superblock of one member, metadata version 1.2: what every member says about the array, and
 * what it says about itself.
 *
 * <p>Names are those of md_p.h in camel case, units are sectors of 512 bytes. Numbers that are
 * unsigned on disk are kept bit for bit in an int or long of the same width, so that whatever was
 * read is written back unchanged; only what {@link SuperblockCodec#decode} calls valid is known to
 * be in range.
 *
 * @param featureMap bits of {@link Feature}
 * @param setUuid the array
 * @param setName name of the array, often {@code homehost:name}; at most 32 bytes of UTF-8
 * @param ctime creation time, raw: 40 bits of seconds since 1970, above them 24 bits of
 *     microseconds
 * @param level RAID level; 1 for a mirror
 * @param layout 0 for RAID1
 * @param size sectors used on each member; the array's size for RAID1
 * @param chunksize RAID chunk in sectors; 0 for RAID1
 * @param raidDisks number of roles
 * @param bitmapOffset sectors from the superblock to the bitmap, signed; only with {@link
 *     Feature#BITMAP_OFFSET}
 * @param newLevel reshape only
 * @param reshapePosition reshape only, array sectors
 * @param deltaDisks reshape only
 * @param newLayout the new layout during a reshape; otherwise it may hold a {@link
 *     SuperblockExtension}
 * @param newChunk reshape only, sectors
 * @param newOffset reshape only, sectors, signed
 * @param dataOffset first data sector of this device
 * @param dataSize sectors for data on this device
 * @param superOffset sector of the superblock; 8 in version 1.2
 * @param recoveryOffset with {@link Feature#RECOVERY_OFFSET}: data sectors below it are rebuilt;
 *     without it, in a clustered array, which members {@linkplain #isLeaving are leaving}
 * @param devNumber index of this device in {@code devRoles}, for good; not its role
 * @param cntCorrectedRead read errors corrected so far
 * @param deviceUuid this device
 * @param devflags {@link #WRITE_MOSTLY} and {@link #FAILFAST}; one byte on disk
 * @param bblogShift unit of the bad-block log: sectors shifted left by it; one byte on disk
 * @param bblogSize sectors kept for the bad-block log; two bytes on disk
 * @param bblogOffset sectors from the superblock to the bad-block log, signed
 * @param utime time of the last update, as {@code ctime}
 * @param events counts the updates of the array
 * @param resyncOffset sectors below it are in sync; {@link #MAX_SECTOR} if all are
 * @param logicalBlockSize bytes of the least request to the array's own device, of whatever disks
 *     it is; 0 if not recorded, as before Linux 6.19, which then refuses any other value
 * @param devRoles role of each device by its number, u16 each; its length is max_dev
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

  /** Value of {@code resyncOffset} and {@code recoveryOffset} that means the whole array. */
  public static final long MAX_SECTOR = -1L;

  /** Role of a spare, and of an entry that is not in use. */
  public static final int ROLE_SPARE = 0xFFFF;

  /** Role of a device that has failed. */
  public static final int ROLE_FAULTY = 0xFFFE;

  /** Role of a write journal. */
  public static final int ROLE_JOURNAL = 0xFFFD;

  /** The largest number of devices, dead ones included, that one superblock can list. */
  public static final int MAX_DEV = 1920;

  /** Flag of {@code devflags}: read from this device only when no other can be read. */
  public static final int WRITE_MOSTLY = 1;

  /** Flag of {@code devflags}, for Linux: fail this device at once instead of trying again. */
  public static final int FAILFAST = 2;

  /** Sector of the superblock in version 1.2. */
  public static final long SUPER_OFFSET = 8;

  private static final int MAX_LOGICAL_BLOCK = 4096;
  private static final int SET_NAME_BYTES = 32;
  private static final long SECONDS_MASK = (1L << 40) - 1;

  /**
   * Above the microseconds of a time, which end with bit 59. Linux sets these bits to 0 when it
   * writes. Nothing else shows that: it refuses a disk with anything in its padding, and events can
   * go up and down again.
   */
  private static final long KEEPS_REDO = 1L << 60;

  /** As {@link #KEEPS_REDO}. */
  private static final long KEEPS_CHECKSUMS = 1L << 61;

  private static final UUID NO_UUID = new UUID(0, 0);
  private static final ImmutableIntArray NO_ROLES = ImmutableIntArray.of();
  private static final Superblock ZERO =
      new Superblock(
          0, NO_UUID, "", 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, NO_UUID, 0, 0, 0,
          0, 0, 0, 0, 0, NO_ROLES);

  /**
   * Refuses what has no place on disk.
   *
   * @throws IllegalArgumentException if a value is wider than its field
   */
  public Superblock {
    checkArgument(
        FixedText.bytesOf(setName).length <= SET_NAME_BYTES,
        "array name \"%s\" is longer than %s bytes",
        setName,
        SET_NAME_BYTES);
    checkWidth("devflags", devflags, 0xFF);
    checkWidth("bblogShift", bblogShift, 0xFF);
    checkWidth("bblogSize", bblogSize, 0xFFFF);
    checkArgument(devRoles.length() <= MAX_DEV, "%s roles; at most %s", devRoles.length(), MAX_DEV);
    for (int i = 0; i < devRoles.length(); i++) {
      checkWidth("role", devRoles.get(i), 0xFFFF);
    }
  }

  /** Whether arrays can have logical blocks of so many bytes; 0 stands for what the disks have. */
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
   * The superblock that counts among those on an array's disks; empty if no disk has a role. With
   * equal events it is not that of a disk that is being filled, which cannot record which members
   * {@linkplain #isLeaving are leaving}.
   */
  public static Optional<Superblock> freshest(Stream<Superblock> onDisks) {
    return onDisks
        .filter(Superblock::isActive)
        .max(
            Comparator.comparingLong(Superblock::events)
                .thenComparing(own -> !own.has(Feature.RECOVERY_OFFSET))
                .thenComparing(Superblock::isSettled));
  }

  /** The array's own name, without the host or cluster that the set name may begin with. */
  public String arrayName() {
    return setName.substring(setName.indexOf(':') + 1);
  }

  /** The numbers of the disks that have this role; two while one replaces the other. */
  public IntStream holders(int role) {
    return IntStream.range(0, devRoles.length()).filter(number -> devRoles.get(number) == role);
  }

  /** Whether the feature's bit is set. */
  public boolean has(Feature feature) {
    return feature.isIn(featureMap);
  }

  /** The role of this device: its own entry in {@code devRoles}, a spare if it has none. */
  public int role() {
    return roleOf(devNumber);
  }

  /** The role of the device with that number; a spare if there is no such entry. */
  public int roleOf(int number) {
    return number >= 0 && number < devRoles.length() ? devRoles.get(number) : ROLE_SPARE;
  }

  /** Whether this device stands for one of the array's roles, in sync or being rebuilt. */
  public boolean isActive() {
    return role() < ROLE_JOURNAL;
  }

  /**
   * Whether a change that takes this member out is durable here and perhaps not everywhere: it
   * keeps its role as long as that is so, and no node has gone on without it. A bit for each number
   * below 64 in a field that Linux neither reads nor keeps then.
   */
  public boolean isLeaving(int number) {
    return !isSettled() && number < Long.SIZE && (recoveryOffset >>> number & 1) != 0;
  }

  /**
   * Whether its events let this member be one that has all data, beside the freshest superblock. It
   * lags by one if a node has died while it changed the array. It lags by two if that change takes
   * it out, and a second node has died while it finished the change. By no more than two changes
   * can its number have become another disk's that is leaving now.
   */
  public boolean keepsUpWith(Superblock freshest) {
    long behind = freshest.events() - events;
    return behind <= 1
        || (behind == 2 && freshest.isLeaving(devNumber) && freshest.roleOf(devNumber) == role());
  }

  /** Whether nobody is {@linkplain #isLeaving leaving}. */
  public boolean isSettled() {
    return !has(Feature.CLUSTERED) || has(Feature.RECOVERY_OFFSET) || recoveryOffset == 0;
  }

  /** What it says when all nodes go by the change: members that were leaving are faulty. */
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

  /** Whether the members were all equal, and nobody wrote, when this superblock was written. */
  public boolean isClean() {
    return resyncOffset == MAX_SECTOR;
  }

  /** When the array was created. */
  public Instant ctimeInstant() {
    return toInstant(ctime);
  }

  /** When this superblock was last updated. */
  public Instant utimeInstant() {
    return toInstant(utime & ~(KEEPS_REDO | KEEPS_CHECKSUMS));
  }

  private static Instant toInstant(long raw) {
    return Instant.ofEpochSecond(raw & SECONDS_MASK).plus(raw >>> 40, ChronoUnit.MICROS);
  }

  /**
   * Whether the program that wrote this superblock knew of the array's {@link RedoArea}. Linux and
   * earlier releases write a time without this bit before they write data.
   */
  public boolean keepsRedo() {
    return (utime & KEEPS_REDO) != 0;
  }

  /** The same for the array's {@link ChecksumArea}. */
  public boolean keepsChecksums() {
    return (utime & KEEPS_CHECKSUMS) != 0;
  }

  /**
   * Returns {@code ctime} without its microseconds. Linux compares the whole field with the seconds
   * that mdadm passes to it, so {@code mdadm --grow} fails on any other value.
   */
  public long ctimeSeconds() {
    return ctime & SECONDS_MASK;
  }

  /** Returns the raw form of a time for {@code utime}. See also {@link #ctimeSeconds}. */
  public static long toRawTime(Instant instant) {
    return (instant.getEpochSecond() & SECONDS_MASK) | ((long) (instant.getNano() / 1000) << 40);
  }

  /** A builder that starts with this superblock's values. */
  public Builder toBuilder() {
    return new Builder();
  }

  /** A builder for a RAID1 superblock at sector 8; everything else is zero or empty. */
  public static Builder builder() {
    return ZERO.toBuilder().level(1).superOffset(SUPER_OFFSET);
  }

  /** Collects the fields of a {@link Superblock}; its setters are documented there. */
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

    /** As {@link Superblock#keepsRedo}; {@link #utime} takes it away. */
    public Builder keepsRedo(boolean value) {
      utime = value ? utime | KEEPS_REDO : utime & ~KEEPS_REDO;
      return this;
    }

    /** As {@link Superblock#keepsChecksums}; {@link #utime} takes it away. */
    public Builder keepsChecksums(boolean value) {
      utime = value ? utime | KEEPS_CHECKSUMS : utime & ~KEEPS_CHECKSUMS;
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
    public Builder with(Feature feature) {
      featureMap |= feature.mask();
      return this;
    }

    /** Clears the feature's bit. */
    public Builder without(Feature feature) {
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
