package io.mirrorctl.node.targets;

import com.google.common.hash.Hashing;
import java.util.HexFormat;
import java.util.UUID;

/**
 * The identifier by which initiators recognize an array as the same disk on every path and after
 * every restart. The identifier is a locally assigned (type 3) NAA identifier, derived from the
 * array's UUID.
 *
 * <p>Windows failover cluster validation expects a type 6 NAA identifier, which requires a company
 * ID from the IEEE. Linux udev prefers a type 6 identifier when it names disks, so adding one would
 * change the names of existing disks.
 */
final class NaaIdentifier {
  private static final long LOCALLY_ASSIGNED = 3L << 60;

  private NaaIdentifier() {}

  static long of(UUID array) {
    long hash =
        Hashing.sha256()
            .newHasher()
            .putLong(array.getMostSignificantBits())
            .putLong(array.getLeastSignificantBits())
            .hash()
            .asLong();
    return LOCALLY_ASSIGNED | hash >>> 4;
  }

  /** Formats the identifier as ESXi shows it. Linux shows the same digits after {@code wwn-0x}. */
  static String format(long identity) {
    return "naa." + HexFormat.of().toHexDigits(identity);
  }
}
