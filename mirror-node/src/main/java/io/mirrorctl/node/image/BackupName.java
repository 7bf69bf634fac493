package io.mirrorctl.node.image;

import io.mirrorctl.node.daemon.SnapshotDetail;
import io.mirrorctl.node.daemon.SnapshotName;
import java.time.ZoneOffset;
import java.time.format.DateTimeFormatter;
import java.util.Locale;
import java.util.Optional;
import java.util.UUID;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * The name of a backup, which is a qcow2 file that an export has written. The name holds all that
 * the next export needs, so the file itself may have been moved off-site.
 *
 * @param label the volume, the time and the name of the snapshot, which sort a volume's backups
 * @param increment the number of earlier files in the chain, which is 0 for a full backup
 */
record BackupName(String label, UUID snapshot, int sectorBytes, int increment) {
  private static final String HASH_SUFFIX = ".sha256";
  private static final DateTimeFormatter TIME =
      DateTimeFormatter.ofPattern("uuuuMMdd'T'HHmmss'Z'", Locale.ROOT).withZone(ZoneOffset.UTC);
  private static final Pattern NAME =
      Pattern.compile(
          "([\\w.-]{1,150})\\.([0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12})\\.s([1-9]\\d{2,4})\\.(?:full|inc([1-9]\\d{0,5}))\\.qcow2");

  static BackupName of(SnapshotDetail snapshot, int increment) {
    SnapshotName name = SnapshotName.parse(snapshot.name());
    // QEMU would treat the text before a colon as a protocol, and rsync as a host.
    String label =
        String.join(".", name.volume(), TIME.format(snapshot.time()), name.name())
            .replace(':', '_');
    return new BackupName(label, snapshot.uuid(), snapshot.sectorBytes(), increment);
  }

  static Optional<BackupName> tryParse(String fileName) {
    Matcher parts = NAME.matcher(fileName);
    if (!parts.matches()) {
      return Optional.empty();
    }
    return Optional.of(
        new BackupName(
            parts.group(1),
            UUID.fromString(parts.group(2)),
            Integer.parseInt(parts.group(3)),
            parts.group(4) == null ? 0 : Integer.parseInt(parts.group(4))));
  }

  /** Returns the backup to which a hash file belongs, or empty for any other file. */
  static Optional<BackupName> ofHashFile(String fileName) {
    return fileName.endsWith(HASH_SUFFIX)
        ? tryParse(fileName.substring(0, fileName.length() - HASH_SUFFIX.length()))
        : Optional.empty();
  }

  String fileName() {
    return "%s.%s.s%s.%s.qcow2"
        .formatted(label, snapshot, sectorBytes, increment == 0 ? "full" : "inc" + increment);
  }

  String hashFileName() {
    return fileName() + HASH_SUFFIX;
  }
}
