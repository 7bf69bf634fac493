package io.mirrorctl.core.pool;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.core.format.NameSyntax;
import java.util.UUID;
import java.util.random.RandomGenerator;

/**
 * The identity of a snapshot. Names can be used again after a deletion, but the UUID cannot.
 *
 * @param volume the name that the volume had when the snapshot was taken
 * @param name the part after the {@code @}, which follows the same rules as a volume's name
 */
public record SnapshotId(String volume, String name, UUID uuid) {
  /** The lower half of the UUID of every snapshot that a schedule has taken. */
  private static final long SCHEDULED_MARK = 0xa070_5c4e_d01e_d5a9L;

  public SnapshotId {
    checkArgument(NameSyntax.isValid(volume), "\"%s\" cannot be a volume's name", volume);
    checkArgument(NameSyntax.isValid(name), "\"%s\" cannot be a snapshot's name", name);
  }

  /** Returns a new UUID for a snapshot that a schedule takes. */
  public static UUID newScheduledUuid(RandomGenerator random) {
    return scheduledUuid(random.nextLong());
  }

  /** Returns the UUID with a given upper half for a snapshot that a policy may delete. */
  public static UUID scheduledUuid(long upperHalf) {
    return new UUID(upperHalf, SCHEDULED_MARK);
  }

  /** Returns whether a schedule has taken the snapshot with this UUID. Its name proves nothing. */
  public static boolean isScheduled(UUID uuid) {
    return uuid.getLeastSignificantBits() == SCHEDULED_MARK;
  }

  /** Returns the name that commands use, such as {@code db@monday}. */
  public String label() {
    return volume + "@" + name;
  }

  /** Returns the name of the finished image in a pool's directory. */
  public String imageFileName() {
    return ImageFileName.image(this).toString();
  }

  /** Returns the name of the finished manifest in a pool's directory. */
  public String manifestFileName() {
    return ImageFileName.manifest(this).toString();
  }
}
