package io.mirrorctl.volume.state;

import io.mirrorctl.core.pool.SnapshotId;
import java.util.HexFormat;
import java.util.UUID;
import java.util.random.RandomGenerator;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * The marks by which the snapshots of a replication are recognized without any record; see
 * docs/reference/formats.md. A <em>token</em> is the upper half of a snapshot's UUID. It is equal
 * in a source's transfer snapshot and in the snapshot that the replica has received from it.
 */
public final class ReplicaIds {

  private static final long SERIES_MARK = 0x5e71_e50f_7e91_1ca5L;
  private static final long TRANSFER_MARK = 0x7a45_fe75L;
  private static final long DEMOTED_BIT = 1L << 31;
  private static final String TRANSFER_PREFIX = "transfer-";
  private static final Pattern RECEIVED_NAME = Pattern.compile("replica-([0-9]{1,15})");

  private ReplicaIds() {}

  /** Returns the array UUID of the received snapshots that count as a volume's own. */
  public static UUID seriesOf(UUID volume) {
    return new UUID(volume.getMostSignificantBits(), SERIES_MARK);
  }

  /** Returns a UUID for a new volume that continues a series. */
  public static UUID newVolumeOf(UUID series, RandomGenerator random) {
    return new UUID(series.getMostSignificantBits(), random.nextLong());
  }

  /** Returns whether the snapshots with an array UUID are part of a volume's history. */
  public static boolean belongsTo(UUID array, UUID volume) {
    return array.equals(volume) || array.equals(seriesOf(volume));
  }

  public static long tokenOf(SnapshotRecord snapshot) {
    return snapshot.uuid().getMostSignificantBits();
  }

  public static SnapshotId received(String volume, long number, long token) {
    return new SnapshotId(volume, "replica-" + number, SnapshotId.scheduledUuid(token));
  }

  public static boolean isReceived(SnapshotRecord snapshot) {
    return snapshot.array().getLeastSignificantBits() == SERIES_MARK;
  }

  /** Returns the number in the name of a received snapshot, or 0 for another form of name. */
  public static long numberOf(SnapshotRecord snapshot) {
    Matcher name = RECEIVED_NAME.matcher(snapshot.name());
    return name.matches() ? Long.parseLong(name.group(1)) : 0;
  }

  public static String transferName(long token) {
    return TRANSFER_PREFIX + HexFormat.of().toHexDigits(token);
  }

  public static UUID newTransferUuid(long token, boolean isDemoted, RandomGenerator random) {
    return new UUID(
        token,
        (TRANSFER_MARK << 32) | (isDemoted ? DEMOTED_BIT : 0) | random.nextLong(DEMOTED_BIT));
  }

  public static boolean isTransfer(SnapshotId id) {
    return id.uuid().getLeastSignificantBits() >>> 32 == TRANSFER_MARK
        && id.name().equals(transferName(id.uuid().getMostSignificantBits()));
  }

  /** Returns whether a snapshot is one of a volume's transfer snapshots, and is not deleted. */
  public static boolean isTransferOf(SnapshotRecord snapshot, UUID volume) {
    return snapshot.array().equals(volume)
        && snapshot.state() != SnapshotRecord.State.DELETED
        && isTransfer(snapshot.id());
  }

  /** Returns whether a transfer snapshot was taken while its volume was demoted. */
  public static boolean showsDemotedVolume(UUID transfer) {
    return (transfer.getLeastSignificantBits() & DEMOTED_BIT) != 0;
  }
}
