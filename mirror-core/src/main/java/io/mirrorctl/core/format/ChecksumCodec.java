package io.mirrorctl.core.format;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import com.google.common.hash.Hashing;
import com.google.common.primitives.ImmutableIntArray;
import com.google.common.primitives.ImmutableLongArray;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.BitSet;
import java.util.Collections;
import java.util.Optional;
import java.util.UUID;

/**
 * The encoder and decoder of the blocks in a {@link ChecksumArea}; see docs/reference/formats.md.
 * Each block records its kind and its position, so that a torn, corrupt or misplaced block is
 * rejected.
 *
 * <p>The methods read or write a block starting at the buffer's current position. They do not
 * change that position.
 */
public final class ChecksumCodec {
  private static final MetadataBlockHeader LABEL = new MetadataBlockHeader("MirrorSumsLabel\n");
  private static final MetadataBlockHeader MARKS = new MetadataBlockHeader("MirrorSumsMarks\n");
  private static final MetadataBlockHeader PAGE = new MetadataBlockHeader("MirrorSumsValue\n");

  /** The version of the labels and pages of combined checksums, which earlier releases reject. */
  private static final int COMBINED_VERSION = 2;

  private static final MetadataBlockHeader COMBINED_LABEL =
      new MetadataBlockHeader("MirrorSumsLabel\n", COMBINED_VERSION);
  private static final MetadataBlockHeader COMBINED_PAGE =
      new MetadataBlockHeader("MirrorSumsValue\n", COMBINED_VERSION);

  private static final int AT_SIZE = 40;
  private static final int AT_SLOTS = 48;
  private static final int AT_VALUES = 52;
  private static final int AT_FLAGS = 56;
  private static final int AT_CONVERTED = 64;
  private static final int VERIFIES_ALL = 1;
  private static final int UNDECIDED = 2;
  private static final int CONVERTING = 4;

  private static final int AT_INDEX = 40;
  private static final int AT_NUMBER = 48;
  private static final int AT_SLOT = 48;
  private static final int AT_OMITTED = 64;
  private static final int AT_CONTENT = 96;

  /** The values of a full page whose blocks contain only zeroes, in every kind. */
  private static final ImmutableIntArray ZEROES =
      ImmutableIntArray.copyOf(
          Collections.nCopies(
              ChecksumArea.MAX_VALUES_PER_PAGE,
              Hashing.crc32c().hashBytes(new byte[BLOCK_BYTES]).asInt()));

  private ChecksumCodec() {}

  /**
   * The label block of a checksum area. An array has checksums enabled if a valid label is present.
   *
   * @param verifiesAll whether every read is verified, regardless of the cost
   * @param convertedSectors the sector at which a conversion resumes; 0 for any other kind
   */
  public record Label(
      ChecksumArea area, boolean verifiesAll, ChecksumKind kind, long convertedSectors) {
    public Label {
      convertedSectors = kind == ChecksumKind.CONVERTING ? Math.max(0, convertedSectors) : 0;
    }

    /** Creates a label that records no progress of a conversion. */
    public Label(ChecksumArea area, boolean verifiesAll, ChecksumKind kind) {
      this(area, verifiesAll, kind, 0);
    }
  }

  /**
   * The checksums of adjacent blocks.
   *
   * @param number a sequence number that increases with every new version of the page
   * @param values the checksums, with 0 for a block that has none
   * @param combined whether any value may be a {@linkplain ChecksumKind#COMBINED combined} one
   * @param omittedBits the words of {@link #omitted}
   */
  public record Page(
      long number, ImmutableIntArray values, boolean combined, ImmutableLongArray omittedBits) {
    /** The empty checksum page, which is used when no member has a valid copy of a page. */
    public static final Page EMPTY = new Page(0, ImmutableIntArray.of(), false);

    /** A page of zeroes that is not written, but is listed in the first page of its group. */
    public static final Page OMITTED = new Page(0, ZEROES, true);

    /** Lets all pages of zeroes share their values, so that caching them takes little memory. */
    public Page {
      values = values.equals(ZEROES) ? ZEROES : values;
    }

    /** Creates a page that lists no omitted pages. */
    public Page(long number, ImmutableIntArray values, boolean combined) {
      this(number, values, combined, ImmutableLongArray.of());
    }

    /** Returns whether the page is full, and all its blocks contain only zeroes. */
    public boolean describesZeroes() {
      return values.equals(ZEROES);
    }

    /** Returns whether this page stands for a block that holds no page. */
    public boolean isAbsent() {
      return equals(OMITTED) || equals(EMPTY);
    }

    /** Returns the omitted pages of the group that this page leads, counted from this page. */
    public BitSet omitted() {
      return BitSet.valueOf(omittedBits.toArray());
    }

    /** Returns this page with another sequence number and list of omitted pages. */
    public Page withOmitted(long newNumber, BitSet pages) {
      return new Page(newNumber, values, combined, ImmutableLongArray.copyOf(pages.toLongArray()));
    }

    /**
     * Returns the checksum of the block with the given index in the page, or 0 if the block has no
     * checksum.
     */
    public int value(int index) {
      return index < values.length() ? values.get(index) : 0;
    }
  }

  public static void encodeLabel(ByteBuffer into, UUID array, Label label) {
    ByteBuffer b =
        (label.kind().combines() ? COMBINED_LABEL : LABEL).initBlock(into, BLOCK_BYTES, array);
    b.putLong(AT_SIZE, label.area().arrayBytes());
    b.putInt(AT_SLOTS, label.area().slots());
    b.putInt(AT_VALUES, label.area().valuesPerPage());
    b.putInt(
        AT_FLAGS,
        (label.verifiesAll() ? VERIFIES_ALL : 0)
            | (label.kind() == ChecksumKind.UNDECIDED ? UNDECIDED : 0)
            | (label.kind() == ChecksumKind.CONVERTING ? CONVERTING : 0));
    b.putLong(AT_CONVERTED, label.convertedSectors());
    MetadataBlockHeader.putChecksum(b, BLOCK_BYTES);
  }

  /**
   * Decodes the label of an array with the given size and number of slots. Returns empty if the
   * block is not a valid checksum label for the given array.
   *
   * @param block the block at {@link ChecksumArea#labelOffset}
   */
  public static Optional<Label> decodeLabel(
      ByteBuffer block, UUID array, long arrayBytes, int slots) {
    return validate(block, LABEL, array)
        .or(() -> validate(block, COMBINED_LABEL, array))
        .filter(b -> b.getLong(AT_SIZE) == arrayBytes && b.getInt(AT_SLOTS) == slots)
        .filter(b -> ChecksumArea.isValid(arrayBytes, slots, b.getInt(AT_VALUES)))
        .map(b ->
            new Label(
                new ChecksumArea(arrayBytes, slots, b.getInt(AT_VALUES)),
                (b.getInt(AT_FLAGS) & VERIFIES_ALL) != 0,
                kindOf(b),
                b.getLong(AT_CONVERTED)));
  }

  /** Returns whether the block is, or once was, the checksum label of any array. */
  public static boolean looksLikeLabel(ByteBuffer block) {
    return LABEL.hasMagic(block);
  }

  private static ChecksumKind kindOf(ByteBuffer label) {
    int flags = label.getInt(AT_FLAGS);
    if (isCombined(label)) {
      return (flags & CONVERTING) != 0 ? ChecksumKind.CONVERTING : ChecksumKind.COMBINED;
    }
    return (flags & UNDECIDED) != 0 ? ChecksumKind.UNDECIDED : ChecksumKind.CRC32C;
  }

  private static boolean isCombined(ByteBuffer block) {
    return block.getInt(MetadataBlockHeader.AT_VERSION) == COMBINED_VERSION;
  }

  /**
   * Encodes one block of a slot's bitmap of invalid checksum pages.
   *
   * @param marks one bit for each checksum page; bit 0 belongs to the first page that this block
   *     covers
   */
  public static void encodeMarks(ByteBuffer into, UUID array, int slot, int index, BitSet marks) {
    ByteBuffer b = MARKS.initBlock(into, BLOCK_BYTES, array);
    b.putLong(AT_INDEX, index);
    b.putLong(AT_SLOT, slot);
    b.put(AT_CONTENT, marks.toByteArray());
    MetadataBlockHeader.putChecksum(b, BLOCK_BYTES);
  }

  /**
   * Decodes one block of a slot's bitmap of invalid checksum pages. Returns empty if the data
   * belongs to another slot or index, or is not a valid block.
   */
  public static Optional<BitSet> decodeMarks(ByteBuffer block, UUID array, int slot, int index) {
    return validate(block, MARKS, array)
        .filter(b -> b.getLong(AT_INDEX) == index && b.getLong(AT_SLOT) == slot)
        .map(b -> BitSet.valueOf(b.position(AT_CONTENT).asLongBuffer()));
  }

  public static void encodePage(ByteBuffer into, UUID array, int index, Page page) {
    ByteBuffer b = (page.combined() ? COMBINED_PAGE : PAGE).initBlock(into, BLOCK_BYTES, array);
    b.putLong(AT_INDEX, index);
    b.putLong(AT_NUMBER, page.number());
    b.put(AT_OMITTED, page.omitted().toByteArray());
    b.position(AT_CONTENT).asIntBuffer().put(page.values().toArray());
    MetadataBlockHeader.putChecksum(b, BLOCK_BYTES);
  }

  /** Decodes a page. Returns empty if the block is not the page with the given index. */
  public static Optional<Page> decodePage(ByteBuffer block, UUID array, int index) {
    return validate(block, PAGE, array)
        .or(() -> validate(block, COMBINED_PAGE, array))
        .filter(b -> b.getLong(AT_INDEX) == index)
        .map(b -> {
          int[] values = new int[ChecksumArea.MAX_VALUES_PER_PAGE];
          b.position(AT_CONTENT).asIntBuffer().get(values);
          BitSet omitted = BitSet.valueOf(b.slice(AT_OMITTED, AT_CONTENT - AT_OMITTED));
          return new Page(
              b.getLong(AT_NUMBER),
              ImmutableIntArray.copyOf(values),
              isCombined(b),
              ImmutableLongArray.copyOf(omitted.toLongArray()));
        });
  }

  private static Optional<ByteBuffer> validate(
      ByteBuffer block, MetadataBlockHeader kind, UUID array) {
    ByteBuffer b = block.slice().order(ByteOrder.LITTLE_ENDIAN);
    return kind.isValid(b, BLOCK_BYTES, array)
        ? Optional.of(b.limit(BLOCK_BYTES))
        : Optional.empty();
  }
}
