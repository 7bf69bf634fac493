package io.mirrorctl.core.format;

import static com.google.common.base.Preconditions.checkArgument;
import static java.nio.charset.StandardCharsets.UTF_8;

import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.List;
import java.util.Optional;
import java.util.UUID;

/**
 * The area on a member disk that stores a note, which is text supplied by the array's user. See
 * docs/reference/formats.md. The area is located before the array's data, just ahead of the space
 * reserved for the ownership records (claim blocks). The area has two locations for the note, and
 * writes alternate between them. The previous note therefore survives a power failure during a
 * write.
 */
public final class ArrayNoteArea {
  /** The maximum size of a note's text in bytes. */
  public static final int MAX_TEXT_BYTES = ArrayNoteArea.COPY_BYTES - ArrayNoteArea.HEADER_BYTES;

  private static final int COPY_BYTES = 128 << 10;
  private static final int HEADER_BYTES = 64;
  private static final int COPIES = 2;
  private static final long SECTORS = (long) COPIES * COPY_BYTES / SectorRange.SECTOR_BYTES;
  private static final int BLOCK_BYTES = 4096;

  /**
   * The number of blocks that the layout reserves for ownership records. Because this number is
   * fixed, the location of the note area depends only on the data offset and not on the number of
   * bitmap slots.
   */
  private static final int RESERVED_CLAIM_BLOCKS = 64;

  private static final MetadataBlockHeader HEADER = new MetadataBlockHeader("mirrorctl note.\n");
  private static final int AT_NUMBER = 40;
  private static final int AT_LENGTH = 48;
  private static final int AT_ATTRIBUTES = 52;
  private static final int AT_SEAL = 56;

  private final long startSector;

  ArrayNoteArea(long startSector) {
    checkArgument(startSector > 0, "invalid note area at sector %s", startSector);
    this.startSector = startSector;
  }

  /** Returns the device sector of the first location. */
  public long startSector() {
    return startSector;
  }

  @Override
  public final boolean equals(Object other) {
    return other instanceof ArrayNoteArea area && startSector == area.startSector;
  }

  @Override
  public final int hashCode() {
    return Long.hashCode(startSector);
  }

  /**
   * A text note that the array's user stores on the members.
   *
   * @param number the sequence number; of two notes, the note with the higher number is current
   * @param text the text; empty if the note was withdrawn
   * @param attributes flag bits whose meaning is defined by the note's author; earlier releases
   *     ignore the bits and write 0
   * @param seal the array's event count when the array was stopped, provided that this note was up
   *     to date then; otherwise 0
   */
  public record Note(long number, String text, int attributes, long seal) {
    /** Creates a note whose {@code attributes} and {@code seal} fields are 0. */
    public Note(long number, String text) {
      this(number, text, 0, 0);
    }

    /**
     * Returns a copy of this note that records the array's event count at a clean stop. On disk,
     * the copy differs from the original only in the first sector.
     */
    public Note withSeal(long events) {
      return new Note(number, text, attributes, events);
    }
  }

  /**
   * Returns the area on a member, or empty if the member has no room for the area or other metadata
   * occupies its location.
   *
   * @param used the ranges that the bitmap and the claim blocks occupy
   */
  public static Optional<ArrayNoteArea> of(Superblock member, List<SectorRange> used) {
    long sectorsPerBlock = BLOCK_BYTES / SectorRange.SECTOR_BYTES;
    long end =
        member.dataOffset() / sectorsPerBlock * sectorsPerBlock
            - OwnershipClaimArea.sectors(RESERVED_CLAIM_BLOCKS);
    long start = end - SECTORS;
    if (start < member.superOffset() + SuperblockRules.BLOCK_SECTORS) {
      return Optional.empty();
    }
    var area = new ArrayNoteArea(start);
    SectorRange log = OwnershipClaimArea.badBlockLogRange(member);
    boolean isFree =
        used.stream().noneMatch(area.range()::overlaps)
            && (log.isEmpty() || !area.range().overlaps(log));
    return isFree ? Optional.of(area) : Optional.empty();
  }

  /** Returns the device sectors of the whole area. */
  public SectorRange range() {
    return SectorRange.ofLength(startSector, SECTORS);
  }

  /**
   * Reads the array's current note, or returns empty if there is none. If a bad sector destroys one
   * of the two stored versions, the other is used.
   */
  public Optional<Note> read(BlockDevice device, UUID array) throws IOException {
    var reader = AlignedReader.ignoringBadSectors(device);
    Optional<Note> newest = Optional.empty();
    for (int copy = 0; copy < COPIES; copy++) {
      Optional<Note> found = decode(reader.read(offsetBytes(copy), COPY_BYTES), array);
      if (found.isPresent() && (newest.isEmpty() || found.get().number() > newest.get().number())) {
        newest = found;
      }
    }
    return newest;
  }

  private long offsetBytes(long number) {
    return range().startBytes() + Math.floorMod(number, (long) COPIES) * COPY_BYTES;
  }

  /**
   * Writes a note durably. The note's sequence number determines which of the two locations is
   * written.
   */
  public void write(BlockDevice device, UUID array, Note note) throws IOException {
    byte[] text = note.text().getBytes(UTF_8);
    checkArgument(text.length <= MAX_TEXT_BYTES, "a note of %s bytes is too long", text.length);
    int length = Math.ceilDiv(HEADER_BYTES + text.length, BLOCK_BYTES) * BLOCK_BYTES;
    ByteBuffer bytes = AlignedBuffers.shared().acquire(length);
    try {
      ByteBuffer b = HEADER.initBlock(bytes, length, array);
      b.putLong(AT_NUMBER, note.number());
      b.putInt(AT_LENGTH, text.length);
      b.putInt(AT_ATTRIBUTES, note.attributes());
      b.putLong(AT_SEAL, note.seal());
      b.put(HEADER_BYTES, text);
      MetadataBlockHeader.putChecksum(b, HEADER_BYTES + text.length);
      device.write(offsetBytes(note.number()), bytes, WriteOption.ONLY_DURABLE);
    } finally {
      AlignedBuffers.shared().release(bytes);
    }
  }

  /**
   * Decodes a note. Returns empty unless the data is an intact note that belongs to the given array
   * and has the supported format version.
   */
  private static Optional<Note> decode(ByteBuffer copy, UUID array) {
    if (copy.remaining() < COPY_BYTES) {
      return Optional.empty();
    }
    ByteBuffer b = copy.slice().order(ByteOrder.LITTLE_ENDIAN);
    int length = b.getInt(AT_LENGTH);
    if (length < 0 || length > MAX_TEXT_BYTES || !HEADER.isValid(b, HEADER_BYTES + length, array)) {
      return Optional.empty();
    }
    byte[] text = new byte[length];
    b.get(HEADER_BYTES, text);
    return Optional.of(
        new Note(
            b.getLong(AT_NUMBER),
            new String(text, UTF_8),
            b.getInt(AT_ATTRIBUTES),
            b.getLong(AT_SEAL)));
  }
}
