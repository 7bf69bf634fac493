package io.mirrorctl.node.targets;

import com.google.common.hash.Hashing;
import java.util.HexFormat;
import java.util.UUID;

/**
 * The identifier by which initiators recognize an array as the same disk on every path and after
 * every restart. The identifier is a locally assigned (type 3) NAA identifier, derived from the
 * array's UUID.
 *
 * <p>Windows failover cluster validation expects type 6, which requires a company ID from the IEEE.
 * Adding a second identifier of type 6 would rename the disks on Linux hosts, because udev prefers
 * type 6.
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
  static String text(long identity) {
    return "naa." + HexFormat.of().toHexDigits(identity);
  }
}
