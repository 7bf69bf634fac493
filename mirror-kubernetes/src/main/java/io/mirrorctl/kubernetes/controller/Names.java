package io.mirrorctl.kubernetes.controller;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.common.base.Ascii;
import com.google.common.hash.Hashing;
import com.google.common.io.BaseEncoding;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.node.daemon.SnapshotName;
import io.mirrorctl.node.daemon.VolumeProvisioning.SnapshotKey;
import java.util.Optional;

/** The names of volumes and snapshots, and the IDs of snapshots. */
final class Names {
  private static final int PREFIX_CHARS = 14;
  private static final int HASH_BYTES = 10;

  private Names() {}

  /**
   * Returns a name of at most 31 bytes. A repeated call finds its volume or snapshot by that name,
   * so no release may change the result.
   *
   * @param hint a text by which operators recognize the name
   * @param requestName the name in the CSI request, which makes the result unique
   */
  static String derive(String hint, String requestName) {
    String usable = hint.replaceAll("[^\\w.-]", "").replaceFirst("^[_.-]+", "");
    String prefix = Ascii.truncate(usable, PREFIX_CHARS, "");
    byte[] hash = Hashing.sha256().hashString(requestName, UTF_8).asBytes();
    return (prefix.isEmpty() ? "csi" : prefix)
        + "-"
        + BaseEncoding.base32().lowerCase().encode(hash, 0, HASH_BYTES);
  }

  /** Returns a snapshot's ID in CSI, which is written {@code VOLUME@NAME/UUID}. */
  static String snapshotId(SnapshotKey snapshot) {
    return snapshot.name() + "/" + snapshot.uuid();
  }

  /** Parses a {@link #snapshotId}, and returns empty if no snapshot can have it. */
  static Optional<SnapshotKey> parseSnapshotId(String id) {
    int slash = id.indexOf('/');
    try {
      return slash < 0
          ? Optional.empty()
          : Optional.of(
              new SnapshotKey(
                  SnapshotName.parse(id.substring(0, slash)),
                  MdUuid.parse(id.substring(slash + 1))));
    } catch (IllegalArgumentException _) {
      return Optional.empty();
    }
  }
}
