package io.mirrorctl.volume.state;

import static java.util.Objects.requireNonNull;

import io.mirrorctl.core.pool.MemberFileName;
import java.util.UUID;

/**
 * The identity of a member file: the UUID of its pool, and its full name there.
 *
 * @param name the text of a {@link MemberFileName}
 */
// Jackson stores this record, and would store a public method named isX or getX as a further key.
public record VolumeFile(UUID pool, String name) {
  /** The pool of a {@linkplain #marksVacancy vacancy}. */
  public static final UUID NO_POOL = new UUID(0, 0);

  public VolumeFile {
    requireNonNull(pool);
    var _ = MemberFileName.parse(name);
  }

  public static VolumeFile of(UUID pool, MemberFileName name) {
    return new VolumeFile(pool, name.toString());
  }

  public MemberFileName fileName() {
    return MemberFileName.parse(name);
  }

  /**
   * Returns whether this is the placeholder for a member that no pool could take when its volume
   * was created, or that was discarded without a successor. Such a file never exists, and is
   * replaced like a lost one.
   */
  public boolean marksVacancy() {
    return pool.equals(NO_POOL);
  }

  /** Returns a vacancy for this file's place. It has another name, so that it matches no disk. */
  public VolumeFile vacancy() {
    MemberFileName own = fileName();
    return of(NO_POOL, new MemberFileName(own.volume(), own.array(), ~own.fileId(), false));
  }

  /** Returns the identity that this file has while it is being initialized. */
  public VolumeFile asTemporary() {
    return of(pool, fileName().asTemporary());
  }

  /**
   * Returns whether a disk's path or URL denotes this file. The name decides, because file names
   * are unique and nodes can reach a pool at different addresses.
   */
  public boolean matches(String disk) {
    return disk.contains(name);
  }
}
