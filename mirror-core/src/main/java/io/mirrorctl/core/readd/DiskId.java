package io.mirrorctl.core.readd;

import io.mirrorctl.core.format.Superblock;
import java.util.UUID;

/**
 * Identifies a current or former member of an array.
 *
 * @param uuid the device UUID in its superblock
 * @param number its device number in the array
 * @param name its path or URL on the node that recorded it
 */
public record DiskId(UUID uuid, int number, String name) {
  public DiskId {
    name = FailureRecord.singleLine(name);
  }

  /** Returns the identity in a superblock. */
  public static DiskId of(Superblock superblock, String name) {
    return new DiskId(superblock.deviceUuid(), superblock.devNumber(), name);
  }

  /** Returns a placeholder for a missing member of which only the number is known. */
  public static DiskId unidentified(int number) {
    return new DiskId(new UUID(0, number), number, "disk number " + number);
  }

  /** Whether the UUID and the name are real. */
  public boolean isIdentified() {
    return !uuid.equals(new UUID(0, number));
  }

  /** Whether another disk of the same array is the one that this identity refers to. */
  public boolean matches(DiskId other) {
    return isIdentified() ? uuid.equals(other.uuid) : number == other.number;
  }
}
