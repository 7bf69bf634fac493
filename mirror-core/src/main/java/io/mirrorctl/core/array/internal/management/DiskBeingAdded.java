package io.mirrorctl.core.array.internal.management;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.internal.member.CandidateDisk;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.metadata.SuperblockWriter;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockCodec;
import java.io.IOException;
import java.nio.ByteBuffer;

/**
 * A new disk that is being added to an array. During the addition, the disk carries a temporary
 * superblock that lists no members. Other nodes recognize the disk by the temporary superblock. If
 * the disk does not become a member, the block that the temporary superblock overwrote is restored.
 */
public final class DiskBeingAdded {
  private final Member member;
  private final byte[] originalBlock;

  private DiskBeingAdded(Member member, byte[] originalBlock) {
    this.member = member;
    this.originalBlock = originalBlock;
  }

  /**
   * Wraps a new disk that other nodes do not need to find. The disk gets no temporary superblock.
   */
  static DiskBeingAdded unannounced(Member member) {
    return new DiskBeingAdded(member, new byte[0]);
  }

  /**
   * Writes the announcement, which is a temporary superblock that lets other nodes find the disk.
   *
   * @param alreadyAnnounced whether the disk already carries a dead node's announcement; the old
   *     announcement must not be restored later
   */
  static DiskBeingAdded announce(Member member, boolean alreadyAnnounced) throws IOException {
    byte[] originalBlock = new byte[SuperblockCodec.BLOCK_BYTES];
    member.device().read(superblockOffset(member), ByteBuffer.wrap(originalBlock));
    var announced =
        new DiskBeingAdded(
            member, alreadyAnnounced ? new byte[originalBlock.length] : originalBlock);
    announced.announce();
    return announced;
  }

  public Member member() {
    return member;
  }

  /** Changes the device number, and updates the temporary superblock if the disk has one. */
  void setDeviceNumber(int next) throws IOException {
    member.superblock(member.superblock().toBuilder().devNumber(next).build());
    if (isAnnounced()) {
      announce();
    }
  }

  /** Rejects the disk if another program has overwritten the temporary superblock. */
  void checkAnnouncementIntact() throws IOException {
    if (isAnnounced() && !isAnnouncementIntact()) {
      throw ArrayException.failed(
          member + " was modified by another process while it was being announced");
    }
  }

  /**
   * Replaces the temporary superblock with the block's original content. Does nothing if another
   * program has overwritten the temporary superblock.
   */
  public void withdrawAnnouncement() throws IOException {
    if (isAnnounced() && isAnnouncementIntact()) {
      member
          .device()
          .write(
              superblockOffset(member), ByteBuffer.wrap(originalBlock), WriteOption.ONLY_DURABLE);
    }
  }

  private boolean isAnnounced() {
    return originalBlock.length > 0;
  }

  private boolean isAnnouncementIntact() throws IOException {
    Superblock onDisk;
    try {
      onDisk = CandidateDisk.read(member.device()).superblock();
    } catch (ArrayException notAMember) {
      return false;
    }
    return SuperblockWriter.isAnnouncement(onDisk)
        && onDisk.setUuid().equals(member.superblock().setUuid())
        && onDisk.deviceUuid().equals(member.uuid());
  }

  private void announce() throws IOException {
    SuperblockWriter.store(member.device(), member.superblock());
  }

  private static long superblockOffset(Member member) {
    return member.superblock().superOffset() * SectorRange.SECTOR_BYTES;
  }
}
