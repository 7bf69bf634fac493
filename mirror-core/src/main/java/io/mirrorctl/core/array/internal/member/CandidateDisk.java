package io.mirrorctl.core.array.internal.member;

import com.google.common.primitives.ImmutableIntArray;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.format.BadBlockLogReadResult;
import io.mirrorctl.core.format.BitmapHeader;
import io.mirrorctl.core.format.BitmapHeaderReadResult;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.RebuildResumePoint;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockFeature;
import io.mirrorctl.core.format.SuperblockReadResult;
import io.mirrorctl.core.format.content.DiskReuseDetector;
import io.mirrorctl.core.format.content.ForeignPartitionDataDetector;
import java.io.IOException;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import java.util.stream.IntStream;

/**
 * A disk that may become a member of an array that is being assembled.
 *
 * @param device the open device
 * @param metadata the metadata read from the start of the disk
 * @param superblock the valid superblock in that metadata, as {@link #of} interprets it
 */
public record CandidateDisk(BlockDevice device, MemberMetadata metadata, Superblock superblock) {
  private static final String FOREIGN_MBR_DESCRIPTION =
      "an MBR partition table with data that no other member has";

  /** Reads the metadata of a disk, and rejects a disk that cannot be a member. */
  public static CandidateDisk read(BlockDevice device) throws IOException {
    return of(device, MemberMetadata.read(device));
  }

  /**
   * Creates a candidate from metadata that has already been read, and rejects a disk that cannot be
   * a member.
   *
   * <p>An interrupted re-add leaves a superblock that gives the disk no role, but records that the
   * bitmap covers its missed writes. Such a disk is a former member rather than a spare, so the
   * candidate's superblock assigns it a vacant role.
   *
   * @param metadata the metadata read from the start of the disk
   */
  public static CandidateDisk of(BlockDevice device, MemberMetadata metadata)
      throws ArrayException {
    return switch (metadata.superblock()) {
      case SuperblockReadResult.Valid valid ->
          new CandidateDisk(device, metadata, withRoleOfInterruptedReAdd(valid.superblock()));
      case SuperblockReadResult.Absent absent ->
          throw ArrayException.failed(
              "%s: not a member of an array: %s".formatted(device.name(), absent.reason()));
      case SuperblockReadResult.Corrupt corrupt ->
          throw ArrayException.failed(
                  ("%s: superblock is corrupt: %s is %s, expected %s; omit this disk (--run starts"
                          + " a degraded array), and verify your data before you add the disk again, because"
                          + " the rebuild overwrites it")
                      .formatted(
                          device.name(), corrupt.field(), corrupt.found(), corrupt.expected()))
              .offering(ArrayException.Option.RUN);
      case SuperblockReadResult.Unsupported unsupported ->
          throw ArrayException.failed(
              "%s: cannot be assembled: %s".formatted(device.name(), unsupported.reason()));
    };
  }

  private static Superblock withRoleOfInterruptedReAdd(Superblock own) {
    boolean keepsProgress =
        own.has(SuperblockFeature.RECOVERY_OFFSET)
            && (own.has(SuperblockFeature.RECOVERY_BITMAP) || RebuildResumePoint.of(own) > 0);
    if (own.isActive() || !keepsProgress) {
      return own;
    }
    int[] roles = new int[Math.max(own.devRoles().length(), own.devNumber() + 1)];
    Arrays.setAll(roles, own::roleOf);
    IntStream.range(0, own.raidDisks())
        .filter(role -> !own.devRoles().contains(role))
        .findFirst()
        .ifPresent(role -> roles[own.devNumber()] = role);
    return own.toBuilder().devRoles(ImmutableIntArray.copyOf(roles)).build();
  }

  /**
   * Reads a disk for an array that is being assembled, like {@link #read}. This method also rejects
   * a former member that may have been reused for other data.
   *
   * @param force whether to accept a possibly reused disk anyway
   */
  public static CandidateDisk readForAssembly(BlockDevice device, boolean force)
      throws IOException {
    CandidateDisk candidate = read(device);
    Optional<String> foreignData =
        force ? Optional.empty() : DiskReuseDetector.find(device, candidate.metadata());
    if (foreignData.isPresent()) {
      throw candidate.foreignDataError(foreignData.get());
    }
    return candidate;
  }

  /** Returns the exception that rejects the disk because it may contain foreign data. */
  private ArrayException foreignDataError(String what) {
    return ArrayException.refused(
            ("%s has %s, which may be newer than its md superblock; omit this disk to keep"
                    + " that data. Otherwise, --force uses the disk as a member, and that data is"
                    + " lost%s")
                .formatted(
                    disk(),
                    what,
                    metadata.bitmapKind() == BitmapKind.CLUSTERED
                        ? "; --force also takes the array from other nodes, which destroys data if they"
                            + " still write to it"
                        : ""))
        .withRemedy(ArrayException.Remedy.OPERATOR)
        .offering(ArrayException.Option.FORCE);
  }

  /**
   * Rejects the disk if one of its partitions holds data that is not on any other current member of
   * the array.
   */
  public void checkNoForeignData(List<CandidateDisk> all) throws IOException {
    if (ForeignPartitionDataDetector.hasForeignData(copy(), peerCopies(all))) {
      throw foreignDataError(FOREIGN_MBR_DESCRIPTION);
    }
  }

  /**
   * Returns human-readable evidence that the disk may have been reused since the array released it.
   *
   * @param inSync the array's current in-sync members
   */
  public Optional<String> findForeignData(List<Member> inSync) throws IOException {
    Optional<String> foreignData = DiskReuseDetector.find(device, metadata);
    List<ForeignPartitionDataDetector.MemberDisk> others =
        inSync.stream()
            .map(member ->
                new ForeignPartitionDataDetector.MemberDisk(member.device(), member.superblock()))
            .toList();
    return foreignData.isEmpty() && ForeignPartitionDataDetector.hasForeignData(copy(), others)
        ? Optional.of(FOREIGN_MBR_DESCRIPTION)
        : foreignData;
  }

  /**
   * Returns whether one of the disk's partitions holds data that is not on any other up-to-date
   * member. All partitions are compared, including those whose contents have a known signature.
   */
  public boolean hasForeignPartition(List<CandidateDisk> all) throws IOException {
    return ForeignPartitionDataDetector.hasAnyForeignData(copy(), peerCopies(all));
  }

  private List<ForeignPartitionDataDetector.MemberDisk> peerCopies(List<CandidateDisk> all) {
    return all.stream().filter(this::isPeer).map(CandidateDisk::copy).toList();
  }

  private ForeignPartitionDataDetector.MemberDisk copy() {
    return new ForeignPartitionDataDetector.MemberDisk(device, superblock);
  }

  private boolean isPeer(CandidateDisk other) {
    return !equals(other)
        && other.superblock.setUuid().equals(superblock.setUuid())
        && other.superblock.isActive()
        && !other.superblock.has(SuperblockFeature.RECOVERY_OFFSET)
        && Math.abs(other.superblock.events() - superblock.events()) <= 1;
  }

  /**
   * Erases the signatures of foreign data. Another program may have written that data after the
   * disk left the array.
   */
  public void eraseForeignSignatures() throws IOException {
    if (DiskReuseDetector.find(device, metadata).isPresent()
        || ForeignPartitionDataDetector.hasUnrecognizedData(copy())) {
      DiskReuseDetector.erase(device, metadata);
    }
  }

  /** Returns the sectors of the device that hold no valid data. */
  public BadBlockLog badBlocks() throws ArrayException {
    return switch (metadata.badBlockLog()) {
      case BadBlockLogReadResult.Valid valid -> valid.log();
      case BadBlockLogReadResult.Absent _ -> BadBlockLog.EMPTY;
      case BadBlockLogReadResult.Corrupt corrupt ->
          throw ArrayException.failed(
              ("%s: its bad-block log is corrupt (%s is %s), so any of its sectors may"
                      + " be bad; assemble the array without this disk and add it again")
                  .formatted(disk(), corrupt.field(), corrupt.found()));
    };
  }

  public String disk() {
    return device.name();
  }

  /**
   * Returns the highest {@code events_cleared} in this disk's bitmap slots. That field holds the
   * event count at which a bit was last cleared.
   */
  public long eventsCleared() {
    long cleared = 0;
    for (BitmapHeaderReadResult read : metadata().bitmapHeaders()) {
      if (read instanceof BitmapHeaderReadResult.Valid(BitmapHeader header)) {
        cleared = Math.max(cleared, header.eventsCleared());
      }
    }
    return cleared;
  }
}
