package io.mirrorctl.core.array.internal.metadata;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.internal.member.CandidateDisk;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockReadResult;
import io.mirrorctl.core.format.content.ExistingDataDetector;
import java.io.IOException;

/** A read-only check that a member's device still refers to the expected disk. */
public final class MemberIdentityCheck {
  private MemberIdentityCheck() {}

  /**
   * Returns whether both superblocks belong to the same disk, regardless of when each was written.
   */
  static boolean isSameDisk(Superblock one, Superblock other) {
    return one.setUuid().equals(other.setUuid()) && one.deviceUuid().equals(other.deviceUuid());
  }

  /**
   * Reads the disk of a member that is to be re-added.
   *
   * @throws ArrayException if the device holds anything other than that member, or if the disk
   *     cannot be a member in its current state. The device is left unchanged
   */
  public static CandidateDisk read(Member member, MemberSet set) throws IOException {
    BlockDevice device = member.device();
    MemberMetadata metadata = MemberMetadata.read(device);
    SuperblockReadResult read = metadata.superblock();
    boolean isSame =
        read.examinable().filter(found -> isSameDisk(found, member.superblock())).isPresent();
    if (isSame || read instanceof SuperblockReadResult.Corrupt) {
      return CandidateDisk.of(device, metadata);
    }
    throw ArrayException.refused(
        ("%s is not the expected disk: it has %s; if disks were swapped, reconnect the"
                + " correct one. If this is its replacement, use add instead of re-add; its"
                + " current contents are then lost")
            .formatted(member.disk(), describeContents(device, read, set)));
  }

  private static String describeContents(
      BlockDevice device, SuperblockReadResult read, MemberSet set) throws IOException {
    return read.examinable().isPresent()
        ? describe(read, set)
        : ExistingDataDetector.find(device).orElse("no data");
  }

  /**
   * Returns a human-readable description of what a disk holds in place of the expected superblock.
   */
  static String describe(SuperblockReadResult read, MemberSet set) {
    if (read.examinable().isEmpty()) {
      return read instanceof SuperblockReadResult.Corrupt
          ? "a damaged md superblock"
          : "no md superblock";
    }
    Superblock found = read.examinable().get();
    return set.legs().stream()
        .map(MirrorLeg::member)
        .filter(other -> isSameDisk(found, other.superblock()))
        .findFirst()
        .map(other -> "the disk that the array also uses as " + other.disk())
        .orElseGet(() -> ExistingDataDetector.describe(found));
  }
}
