package io.mirrorctl.node.targets;

import io.mirrorctl.scsi.LunRecord;
import io.mirrorctl.scsi.LunRecordCodec;
import java.io.IOException;
import java.util.List;

/**
 * What the disks of an array say of it as a LUN, wherever they go: docs/reference/formats.md.
 *
 * @param owner the node that has the LUN for itself, or the cluster, in words for people; {@code
 *     nobody} if the array is no LUN now
 * @param target whose LUN it is
 * @param lun its number
 * @param record what initiators have set; of a cluster's LUN only the identity counts, as ZooKeeper
 *     has the rest
 */
public record LunCard(String owner, String target, int lun, LunRecord record) {
  private static final String KIND = "mirrorctl-card 1";
  private static final int LINES = 4;

  private static final String NOBODY = "nobody";
  private static final String OF_CLUSTER = "cluster ";

  /** Of an array that is no LUN, and keeps its WWID for when it is one again. */
  static LunCard unmapped(long identity) {
    return new LunCard(NOBODY, NOBODY, 0, LunRecord.first(identity));
  }

  /** Whether the array is no LUN. */
  boolean isUnmapped() {
    return owner.equals(NOBODY);
  }

  /** Whether ZooKeeper had the reservations: the card does not record them then. */
  boolean isOfCluster() {
    return owner.startsWith(OF_CLUSTER);
  }

  /** The text that {@link #decode} reads. */
  public String encode() {
    return "%s\nowner %s\ntarget %s\nlun %d\n%s"
        .formatted(KIND, owner, target, lun, LunRecordCodec.encode(record));
  }

  /**
   * Reads a card.
   *
   * @throws IOException saying what is wrong with the text
   */
  public static LunCard decode(String text) throws IOException {
    List<String> lines = text.lines().limit(LINES).toList();
    if (lines.size() < LINES || !lines.getFirst().equals(KIND)) {
      throw new IOException("it does not begin with \"%s\"".formatted(KIND));
    }
    String number = value(lines.get(3), "lun ");
    if (!number.matches("\\d{1,3}")) {
      throw new IOException("\"%s\" is no number of a LUN".formatted(number));
    }
    int length = lines.stream().mapToInt(line -> line.length() + 1).sum();
    return new LunCard(
        value(lines.get(1), "owner "),
        value(lines.get(2), "target "),
        Integer.parseInt(number),
        LunRecordCodec.decode(text.substring(Math.min(length, text.length()))));
  }

  private static String value(String line, String key) throws IOException {
    if (!line.startsWith(key)) {
      throw new IOException("\"%s\" does not begin with \"%s\"".formatted(line, key));
    }
    return line.substring(key.length());
  }

  /** What the card says, for people. */
  @Override
  public String toString() {
    return "LUN %d of %s on %s".formatted(lun, target, owner);
  }
}
