package io.mirrorctl.core.readd;

import io.mirrorctl.core.format.Superblock;
import java.util.UUID;

/**
 * The identity of a current or former member of an array.
 *
 * @param uuid the device UUID in the disk's superblock
 * @param number the disk's device number in the array
 * @param name the disk's path or URL on the node that recorded the identity
 */
public record DiskId(UUID uuid, int number, String name) {
  public DiskId {
    name = DiskFailureRecord.singleLine(name);
  }

  /** Returns the identity that a disk's superblock records. */
  public static DiskId of(Superblock superblock, String name) {
    return new DiskId(superblock.deviceUuid(), superblock.devNumber(), name);
  }

  /** Returns a placeholder for a missing disk that is known only by its device number. */
  public static DiskId unidentified(int number) {
    return new DiskId(new UUID(0, number), number, "disk number " + number);
  }

  /** Returns whether the disk's UUID and name are known, rather than placeholders. */
  public boolean isIdentified() {
    return !uuid.equals(new UUID(0, number));
  }

  /**
   * Returns whether this identity refers to the same disk as another identity from the same array.
   */
  public boolean matches(DiskId other) {
    return isIdentified() ? uuid.equals(other.uuid) : number == other.number;
  }
}
