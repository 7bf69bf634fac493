package io.mirrorctl.core.pool;

import java.util.Optional;
import java.util.UUID;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * The name of a snapshot's file in a pool: {@code VOLUME@NAME.SNAPSHOT-UUID.KIND}, followed by
 * {@code .tmp} while the snapshot is being taken. No such name is a {@link MemberFileName}.
 */
public record ImageFileName(SnapshotId snapshot, Kind kind, boolean temporary) {
  private static final Pattern NAME =
      Pattern.compile(
          "(%1$s)@(%1$s)\\.(%2$s)\\.([a-z]+)(\\.tmp)?"
              .formatted(MemberFileName.VOLUME.pattern(), MemberFileName.UUID_PATTERN));

  /** The files of a snapshot. */
  public enum Kind {
    /** The raw image of the volume. */
    IMAGE("img"),
    /** The {@link Manifest}. */
    MANIFEST("manifest"),
    /** The preserved metadata of the member, which is only needed to write the manifest. */
    SCRATCH("scratch"),
    /** An empty file, which records that the image or the manifest is damaged. */
    DAMAGE_MARK("damaged");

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

  static ImageFileName temporary(SnapshotId snapshot, Kind kind) {
    return new ImageFileName(snapshot, kind, true);
  }

  /** Returns the name that a text denotes, or empty if it is not the name of a snapshot's file. */
  public static Optional<ImageFileName> tryParse(String text) {
    Matcher name = NAME.matcher(text);
    if (name.matches()) {
      var snapshot = new SnapshotId(name.group(1), name.group(2), UUID.fromString(name.group(3)));
      for (Kind kind : Kind.values()) {
        if (kind.extension.equals(name.group(4))) {
          return Optional.of(new ImageFileName(snapshot, kind, name.group(5) != null));
        }
      }
    }
    return Optional.empty();
  }

  /** Returns the name of the file in the pool's directory. */
  @Override
  public String toString() {
    return "%s.%s.%s%s"
        .formatted(snapshot.label(), snapshot.uuid(), kind.extension, temporary ? ".tmp" : "");
  }
}
