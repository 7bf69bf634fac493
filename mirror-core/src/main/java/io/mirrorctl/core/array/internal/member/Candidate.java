package io.mirrorctl.core.array.internal.member;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.format.BadBlockLogRead;
import io.mirrorctl.core.format.BitmapHeader;
import io.mirrorctl.core.format.BitmapHeaderRead;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.Feature;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockRead;
import io.mirrorctl.core.format.content.LaterOwner;
import io.mirrorctl.core.format.content.UnnamedData;
import java.io.IOException;
import java.util.List;
import java.util.Optional;

/**
 * A disk that may become a member of an array being assembled.
 *
 * @param device open
 * @param metadata all that its head says
 * @param superblock the valid superblock in it
 */
public record Candidate(BlockDevice device, MemberMetadata metadata, Superblock superblock) {
  private static final String UNNAMED = "an MBR partition table with data that no other member has";

  /** Reads a disk's head; refuses a disk that cannot be a member. */
  public static Candidate read(BlockDevice device) throws IOException {
    return of(device, MemberMetadata.read(device));
  }

  /**
   * The same of a disk whose head was read.
   *
   * @param metadata all that its head says
   */
  public static Candidate of(BlockDevice device, MemberMetadata metadata) throws ArrayException {
    return switch (metadata.superblock()) {
      case SuperblockRead.Valid valid -> new Candidate(device, metadata, valid.superblock());
      case SuperblockRead.Absent absent ->
          throw ArrayException.failed(
              "%s: not a member of an array: %s".formatted(device.name(), absent.reason()));
      case SuperblockRead.Corrupt corrupt ->
          throw ArrayException.failed(
              ("%s: superblock is corrupt: %s is %s, expected %s; omit this disk (--run starts"
                      + " a degraded array), and verify your data before you add the disk again, because"
                      + " the rebuild overwrites it")
                  .formatted(device.name(), corrupt.field(), corrupt.found(), corrupt.expected()));
      case SuperblockRead.Unsupported unsupported ->
          throw ArrayException.failed(
              "%s: cannot be assembled: %s".formatted(device.name(), unsupported.reason()));
    };
  }

  /**
   * The same of a disk for an array that is being assembled; refuses one that somebody else may
   * have taken since it was a member.
   *
   * @param force take it all the same
   */
  public static Candidate admit(BlockDevice device, boolean force) throws IOException {
    Candidate candidate = read(device);
    Optional<String> owner =
        force ? Optional.empty() : LaterOwner.find(device, candidate.metadata());
    if (owner.isPresent()) {
      throw candidate.taken(owner.get());
    }
    return candidate;
  }

  /** Refuses the disk because of what somebody else may have put there. */
  private ArrayException taken(String what) {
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
        .withRemedy(ArrayException.Remedy.OPERATOR);
  }

  /** Refuses the disk if it has a partition with data that none of its fellows has. */
  public void compareWith(List<Candidate> all) throws IOException {
    if (UnnamedData.isForeign(copy(), fellows(all))) {
      throw taken(UNNAMED);
    }
  }

  /**
   * Evidence, for people, that another owner may have taken the disk since the array released it.
   *
   * @param inSync members of the array as it is now
   */
  public Optional<String> laterOwner(List<Member> inSync) throws IOException {
    Optional<String> owner = LaterOwner.find(device, metadata);
    List<UnnamedData.Copy> others =
        inSync.stream()
            .map(member -> new UnnamedData.Copy(member.device(), member.superblock()))
            .toList();
    return owner.isEmpty() && UnnamedData.isForeign(copy(), others) ? Optional.of(UNNAMED) : owner;
  }

  /** Whether it has such a partition, also if what is there has a name. */
  public boolean isTaken(List<Candidate> all) throws IOException {
    return UnnamedData.isAnyForeign(copy(), fellows(all));
  }

  private List<UnnamedData.Copy> fellows(List<Candidate> all) {
    return all.stream().filter(this::isFellow).map(Candidate::copy).toList();
  }

  private UnnamedData.Copy copy() {
    return new UnnamedData.Copy(device, superblock);
  }

  private boolean isFellow(Candidate other) {
    return !equals(other)
        && other.superblock.setUuid().equals(superblock.setUuid())
        && other.superblock.isActive()
        && !other.superblock.has(Feature.RECOVERY_OFFSET)
        && Math.abs(other.superblock.events() - superblock.events()) <= 1;
  }

  /** Erases the signs of a later owner that may have taken the disk since it was a member. */
  public void eraseLaterOwner() throws IOException {
    if (LaterOwner.find(device, metadata).isPresent() || UnnamedData.isOn(copy())) {
      LaterOwner.erase(device, metadata);
    }
  }

  /** The sectors of the device that hold no good data. */
  public BadBlockLog badBlocks() throws ArrayException {
    return switch (metadata.badBlockLog()) {
      case BadBlockLogRead.Valid valid -> valid.log();
      case BadBlockLogRead.Absent _ -> BadBlockLog.EMPTY;
      case BadBlockLogRead.Corrupt corrupt ->
          throw ArrayException.failed(
              "%s: its bad-block log is corrupt (%s is %s), so any of its sectors may be bad; leave the disk out and add it again"
                  .formatted(disk(), corrupt.field(), corrupt.found()));
    };
  }

  public String disk() {
    return device.name();
  }

  /** Returns the highest events_cleared of all slots of this disk. */
  public long eventsCleared() {
    long cleared = 0;
    for (BitmapHeaderRead read : metadata().bitmapHeaders()) {
      if (read instanceof BitmapHeaderRead.Valid(BitmapHeader header)) {
        cleared = Math.max(cleared, header.eventsCleared());
      }
    }
    return cleared;
  }
}
