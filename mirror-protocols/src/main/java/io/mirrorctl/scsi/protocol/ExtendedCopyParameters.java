package io.mirrorctl.scsi.protocol;

import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;

/**
 * The parameter list of an EXTENDED COPY (LID1).
 *
 * @param id the list identifier with which the initiator queries the result
 * @param keepsResult whether the initiator may query the result
 * @param units the NAA designators of the units
 */
public record ExtendedCopyParameters(
    int id, boolean keepsResult, List<Long> units, List<Segment> segments) {
  public static final int MAX_UNITS = 16;
  public static final int MAX_SEGMENTS = 16;

  /** The maximum total size of all descriptors. */
  public static final int MAX_BYTES = 1024;

  /** The descriptor type that identifies a unit by one of its designators. */
  public static final int IDENTIFICATION = 0xe4;

  public static final int BLOCK_TO_BLOCK = 0x02;

  private static final int HEADER_BYTES = 16;
  private static final int UNIT_BYTES = 32;
  private static final int SEGMENT_BYTES = 28;

  /** The placeholder for a logical unit whose designator has an unsupported type. */
  private static final long NO_UNIT = 0;

  private static final int LIST_ID_USAGE = 0x18;

  /**
   * A range of blocks to copy.
   *
   * @param from the index of the source unit
   * @param to the index of the destination unit; either index may be out of range
   * @param blocks the number of blocks; the count uses the destination's block size if {@code
   *     countsDestinationBlocks} is set, and the source's block size otherwise
   */
  public record Segment(
      int from,
      int to,
      boolean countsDestinationBlocks,
      int blocks,
      long sourceLba,
      long destinationLba) {}

  public ExtendedCopyParameters {
    units = List.copyOf(units);
    segments = List.copyOf(segments);
  }

  /**
   * Parses a parameter list.
   *
   * @param list a non-empty list, from position 0 to the limit
   */
  public static ExtendedCopyParameters read(ByteBuffer list) throws CheckCondition {
    if (list.limit() < HEADER_BYTES) {
      throw lengthError();
    }
    int unitBytes = Short.toUnsignedInt(list.getShort(2));
    long segmentBytes = Integer.toUnsignedLong(list.getInt(8));
    long bytes = unitBytes + segmentBytes;
    if (bytes > MAX_BYTES || HEADER_BYTES + bytes > list.limit()) {
      throw lengthError();
    }
    if (list.getInt(12) != 0) { // Inline data is not supported.
      throw new CheckCondition(Sense.invalidParameterField(12));
    }
    int end = HEADER_BYTES + unitBytes;
    List<Long> units = units(list, end);
    return new ExtendedCopyParameters(
        Byte.toUnsignedInt(list.get(0)),
        (list.get(1) & LIST_ID_USAGE) == 0,
        units,
        segments(list, end, end + (int) segmentBytes));
  }

  private static CheckCondition lengthError() {
    return new CheckCondition(Sense.LENGTH_ERROR);
  }

  private static List<Long> units(ByteBuffer list, int end) throws CheckCondition {
    if (end - HEADER_BYTES > MAX_UNITS * UNIT_BYTES) {
      throw new CheckCondition(new Sense(0x5, 0x2606));
    }
    List<Long> units = new ArrayList<>();
    for (int at = HEADER_BYTES; at < end; at += UNIT_BYTES) {
      if (Byte.toUnsignedInt(list.get(at)) != IDENTIFICATION) {
        throw new CheckCondition(new Sense(0x5, 0x2607));
      }
      if (at + UNIT_BYTES > end) {
        throw lengthError();
      }
      boolean isNaa = (list.get(at + 4) & 0xf) == 1 && (list.get(at + 5) & 0x3f) == 3;
      units.add(isNaa && list.get(at + 7) == Long.BYTES ? list.getLong(at + 8) : NO_UNIT);
    }
    return units;
  }

  private static List<Segment> segments(ByteBuffer list, int from, int end) throws CheckCondition {
    if (end - from > MAX_SEGMENTS * SEGMENT_BYTES) {
      throw new CheckCondition(new Sense(0x5, 0x2608));
    }
    List<Segment> segments = new ArrayList<>();
    for (int at = from; at < end; at += SEGMENT_BYTES) {
      if (list.get(at) != BLOCK_TO_BLOCK) {
        throw new CheckCondition(new Sense(0x5, 0x2609));
      }
      if (at + SEGMENT_BYTES > end) {
        throw lengthError();
      }
      segments.add(
          new Segment(
              Short.toUnsignedInt(list.getShort(at + 4)),
              Short.toUnsignedInt(list.getShort(at + 6)),
              (list.get(at + 1) & 0x02) != 0,
              Short.toUnsignedInt(list.getShort(at + 10)),
              list.getLong(at + 12),
              list.getLong(at + 20)));
    }
    return segments;
  }
}
