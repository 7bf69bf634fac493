package io.mirrorctl.core.pool;

import static com.google.common.base.Preconditions.checkArgument;

import java.util.UUID;

/**
 * The identity of a snapshot. Names can be used again after a deletion, but the UUID cannot.
 *
 * @param volume the name that the volume had when the snapshot was taken
 * @param name the part after the {@code @}, which follows the same rules as a volume's name
 */
public record SnapshotId(String volume, String name, UUID uuid) {
  public SnapshotId {
    checkArgument(isValidName(volume), "\"%s\" cannot be a volume's name", volume);
    checkArgument(isValidName(name), "\"%s\" cannot be a snapshot's name", name);
  }

  /** Returns whether a text can be the name of a volume or of a snapshot. */
  public static boolean isValidName(String name) {
    return MemberFileName.VOLUME.matcher(name).matches();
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
