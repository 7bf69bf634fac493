package io.mirrorctl.node.targets;

import io.mirrorctl.core.format.ArrayNoteArea.Note;
import io.mirrorctl.scsi.state.LunRecord;
import io.mirrorctl.scsi.state.LunRecordCodec;
import java.io.IOException;
import java.util.List;
import java.util.Optional;

/**
 * A record that describes how an array is exported as a LUN. The label is stored on the array's
 * disks, so it is preserved when the disks move to another host. See docs/reference/formats.md.
 *
 * @param owner the human-readable name of the standalone node or the cluster that owns the LUN;
 *     {@code nobody} if the array is not currently a LUN
 * @param target the target to which the LUN belongs
 * @param lun the LUN number
 * @param record the state that initiators have set; for a cluster's LUN only the identity is valid,
 *     because ZooKeeper stores the rest
 * @param blocks the block sizes that initiators have seen; empty in labels of earlier releases
 * @param stale whether a program that does not update labels has used the array, in which case the
 *     reservations might be outdated
 */
public record LunLabel(
    String owner,
    String target,
    int lun,
    LunRecord record,
    Optional<Blocks> blocks,
    boolean stale) {
  private static final String MAGIC = "mirrorctl-card 1";
  private static final int HEADER_LINES = 4;

  private static final String NO_OWNER = "nobody";
  private static final String CLUSTER_PREFIX = "cluster ";

  private static final int STALE_FLAG = 1 << 16;

  /** The logical and physical block size of a LUN in bytes. Both are powers of two. */
  public record Blocks(int logical, int physical) {}

  /** Creates a label without block sizes. */
  LunLabel(String owner, String target, int lun, LunRecord record) {
    this(owner, target, lun, record, Optional.empty(), false);
  }

  /** Returns the label of a mapped LUN. */
  static LunLabel of(String owner, String target, TargetRecord.Lun lun, LunRecord record) {
    return new LunLabel(
        owner,
        target,
        lun.number(),
        record,
        Optional.of(new Blocks(lun.blockSize(), lun.physicalBlockSize())),
        false);
  }

  /**
   * Returns the label that remains after the LUN is unmapped. The owner field is set to "nobody",
   * as earlier releases require. The last owner's name is appended to the target field. Earlier
   * releases ignore that field in the label of an unmapped LUN.
   */
  LunLabel unmapped() {
    return isUnmapped()
        ? this
        : new LunLabel(
            NO_OWNER,
            target + " " + owner,
            lun,
            LunRecord.initial(record.identity()),
            blocks,
            false);
  }

  /**
   * Returns the LUN's current mapping, or its last mapping if the LUN is unmapped. The result is
   * empty if an earlier release of mirrorctl unmapped the LUN.
   */
  Optional<LunLabel> lastMapping() {
    if (!isUnmapped()) {
      return Optional.of(this);
    }
    int space = target.indexOf(' ');
    return space < 0
        ? Optional.empty()
        : Optional.of(
            new LunLabel(
                target.substring(space + 1),
                target.substring(0, space),
                lun,
                record,
                blocks,
                false));
  }

  /**
   * Encodes the block sizes and the stale flag as attribute bits. The block sizes and the flag are
   * stored outside the label's text, because earlier releases would reject a label whose text
   * included them.
   */
  public int attributes() {
    int sizes =
        blocks
            .map(size ->
                Integer.numberOfTrailingZeros(size.logical())
                    | (Integer.numberOfTrailingZeros(size.physical()) << 8))
            .orElse(0);
    return stale ? sizes | STALE_FLAG : sizes;
  }

  /**
   * Parses the label from a {@link Note}, the metadata record that holds it on the array's disks.
   * Returns empty if the note has no text.
   *
   * @param stale whether another program has used the array, according to the event count in the
   *     note's {@code seal} field
   * @throws IOException if the text or the block sizes are invalid
   */
  public static Optional<LunLabel> read(Note note, boolean stale) throws IOException {
    if (note.text().isEmpty()) {
      return Optional.empty();
    }
    LunLabel text = decode(note.text());
    return Optional.of(
        new LunLabel(
            text.owner,
            text.target,
            text.lun,
            text.record,
            decodeBlocks(note.attributes()),
            stale || (note.attributes() & STALE_FLAG) != 0));
  }

  private static Optional<Blocks> decodeBlocks(int attributes) throws IOException {
    int logical = attributes & 0xff;
    int physical = (attributes >> 8) & 0xff;
    if (logical == 0 && physical == 0) {
      return Optional.empty();
    }
    if ((logical != 9 && logical != 12) || physical < logical || physical > 30) {
      throw new IOException(
          "the block sizes 2^%d and 2^%d are invalid".formatted(logical, physical));
    }
    return Optional.of(new Blocks(1 << logical, 1 << physical));
  }

  /** Returns whether the array is not currently a LUN. */
  boolean isUnmapped() {
    return owner.equals(NO_OWNER);
  }

  /**
   * Returns whether the owner named in this label is a cluster. A cluster stores the reservations
   * in ZooKeeper, so its labels do not record them.
   */
  boolean isClusterOwned() {
    return owner.startsWith(CLUSTER_PREFIX);
  }

  /** Returns the text that {@link #decode} reads. */
  public String encode() {
    return "%s\nowner %s\ntarget %s\nlun %d\n%s"
        .formatted(MAGIC, owner, target, lun, LunRecordCodec.encode(record));
  }

  /**
   * Parses a label.
   *
   * @throws IOException if the text is invalid; the message describes the problem
   */
  public static LunLabel decode(String text) throws IOException {
    List<String> lines = text.lines().limit(HEADER_LINES).toList();
    if (lines.size() < HEADER_LINES || !lines.getFirst().equals(MAGIC)) {
      throw new IOException("the label does not begin with \"%s\"".formatted(MAGIC));
    }
    String number = value(lines.get(3), "lun ");
    if (!number.matches("\\d{1,3}")) {
      throw new IOException("\"%s\" is not a LUN number".formatted(number));
    }
    int length = lines.stream().mapToInt(line -> line.length() + 1).sum();
    return new LunLabel(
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

  /** Returns a human-readable description of the label. */
  @Override
  public String toString() {
    return "LUN %d of %s on %s".formatted(lun, target, owner);
  }
}
