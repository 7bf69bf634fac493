package io.mirrorctl.core.pool;

import java.util.Optional;
import java.util.UUID;

/**
 * The name of a snapshot's file in a pool: {@code VOLUME@NAME.SNAPSHOT-UUID.KIND}, followed by
 * {@code .tmp} while the snapshot is being taken. No such name is a {@link MemberFileName}.
 */
public record ImageFileName(SnapshotId snapshot, Kind kind, boolean temporary) {
  static final String TEMPORARY_SUFFIX = ".tmp";
  private static final int UUID_CHARS = 36;

  /** The files of a snapshot. */
  public enum Kind {
    /** The raw image of the volume. */
    IMAGE("img"),
    /** The {@link Manifest}. */
    MANIFEST("manifest"),
    /** The preserved metadata of the member, which is only needed to write the manifest. */
    SCRATCH("scratch"),
    /** An empty file, which records that the image or the manifest is damaged. */
    DAMAGE_MARK("damaged"),
    /** The image of a {@linkplain ImageBuilds build}. */
    PARTIAL_IMAGE("img-part"),
    /** The manifest of a build. */
    PARTIAL_MANIFEST("manifest-part");

    private final String extension;

    Kind(String extension) {
      this.extension = extension;
    }
  }

  /** Returns the name of a finished image. */
  public static ImageFileName image(SnapshotId snapshot) {
    return new ImageFileName(snapshot, Kind.IMAGE, false);
  }

  /** Returns the name of a finished manifest. */
  public static ImageFileName manifest(SnapshotId snapshot) {
    return new ImageFileName(snapshot, Kind.MANIFEST, false);
  }

  static ImageFileName damageMark(SnapshotId snapshot) {
    return new ImageFileName(snapshot, Kind.DAMAGE_MARK, false);
  }

  /** Returns the name of an image that is being built. */
  public static ImageFileName partialImage(SnapshotId snapshot) {
    return new ImageFileName(snapshot, Kind.PARTIAL_IMAGE, false);
  }

  /** Returns the name of a manifest that is being built. */
  public static ImageFileName partialManifest(SnapshotId snapshot) {
    return new ImageFileName(snapshot, Kind.PARTIAL_MANIFEST, false);
  }

  /** Returns whether the file belongs to a build. */
  public boolean isPartial() {
    return kind == Kind.PARTIAL_IMAGE || kind == Kind.PARTIAL_MANIFEST;
  }

  static ImageFileName temporary(SnapshotId snapshot, Kind kind) {
    return new ImageFileName(snapshot, kind, true);
  }

  /** Returns the name that a text denotes, or empty if it is not the name of a snapshot's file. */
  public static Optional<ImageFileName> tryParse(String text) {
    // A pool parses thousands of names every second, for which a pattern is too slow.
    boolean temporary = text.endsWith(TEMPORARY_SUFFIX);
    int end = text.length() - (temporary ? TEMPORARY_SUFFIX.length() : 0);
    int uuidEnd = text.lastIndexOf('.', end - 1);
    int nameEnd = uuidEnd - UUID_CHARS - 1;
    int at = text.indexOf('@');
    if (at < 0 || nameEnd <= at) {
      return Optional.empty();
    }
    SnapshotId snapshot;
    try {
      snapshot =
          new SnapshotId(
              text.substring(0, at),
              text.substring(at + 1, nameEnd),
              UUID.fromString(text.substring(nameEnd + 1, uuidEnd)));
    } catch (IllegalArgumentException _) {
      return Optional.empty();
    }
    String extension = text.substring(uuidEnd + 1, end);
    for (Kind kind : Kind.values()) {
      if (kind.extension.equals(extension)) {
        return Optional.of(new ImageFileName(snapshot, kind, temporary))
            .filter(name -> name.toString().equals(text));
      }
    }
    return Optional.empty();
  }

  /** Returns the name of the file in the pool's directory. */
  @Override
  public String toString() {
    return snapshot.label()
        + "."
        + snapshot.uuid()
        + "."
        + kind.extension
        + (temporary ? TEMPORARY_SUFFIX : "");
  }
}
