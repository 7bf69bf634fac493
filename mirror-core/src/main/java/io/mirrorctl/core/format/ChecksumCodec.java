package io.mirrorctl.core.format;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;
import static java.nio.charset.StandardCharsets.US_ASCII;

import com.google.common.primitives.ImmutableIntArray;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.BitSet;
import java.util.Optional;
import java.util.UUID;
import java.util.zip.CRC32C;

/**
 * The blocks of a {@link ChecksumArea} as bytes: docs/reference/formats.md. Each says what it is
 * and where it belongs, so a block that is torn, rotten or misplaced is not taken.
 *
 * <p>Each buffer holds its block from its position on; positions do not move.
 */
public final class ChecksumCodec {
  private static final byte[] LABEL = "MirrorSumsLabel\n".getBytes(US_ASCII);
  private static final byte[] MARKS = "MirrorSumsMarks\n".getBytes(US_ASCII);
  private static final byte[] PAGE = "MirrorSumsValue\n".getBytes(US_ASCII);
  private static final int VERSION = 1;

  private static final int AT_VERSION = 16;
  private static final int AT_CHECKSUM = 20;
  private static final int AT_ARRAY = 24;

  private static final int AT_SIZE = 40;
  private static final int AT_SLOTS = 48;
  private static final int AT_VALUES = 52;
  private static final int AT_FLAGS = 56;
  private static final int VERIFIES_ALL = 1;

  private static final int AT_INDEX = 40;
  private static final int AT_NUMBER = 48;
  private static final int AT_SLOT = 48;
  private static final int AT_CONTENT = 96;

  private ChecksumCodec() {}

  /**
   * Says that an array is to have checksums.
   *
   * @param verifiesAll whether each read is verified, whatever that costs
   */
  public record Label(ChecksumArea area, boolean verifiesAll) {}

  /**
   * The values of adjoining blocks.
   *
   * @param number higher than that of all earlier states of the page
   * @param values 0 where a block has none
   */
  public record Page(long number, ImmutableIntArray values) {
    /** What counts if no member has a valid copy. */
    public static final Page EMPTY = new Page(0, ImmutableIntArray.of());

    /** The value of the page's block with this index; 0 if it has none. */
    public int value(int index) {
      return index < values.length() ? values.get(index) : 0;
    }
  }

  public static void encodeLabel(ByteBuffer into, UUID array, Label label) {
    ByteBuffer b = begin(into, LABEL, array);
    b.putLong(AT_SIZE, label.area().arrayBytes());
    b.putInt(AT_SLOTS, label.area().slots());
    b.putInt(AT_VALUES, label.area().valuesPerPage());
    b.putInt(AT_FLAGS, label.verifiesAll() ? VERIFIES_ALL : 0);
    b.putInt(AT_CHECKSUM, checksum(b));
  }

  /**
   * The label of an array of this size and so many slots; empty if this is none.
   *
   * @param block at {@link ChecksumArea#labelAt}
   */
  public static Optional<Label> label(ByteBuffer block, UUID array, long arrayBytes, int slots) {
    return valid(block, LABEL, array)
        .filter(b -> b.getLong(AT_SIZE) == arrayBytes && b.getInt(AT_SLOTS) == slots)
        .filter(b -> ChecksumArea.isPossible(arrayBytes, slots, b.getInt(AT_VALUES)))
        .map(b ->
            new Label(
                new ChecksumArea(arrayBytes, slots, b.getInt(AT_VALUES)),
                (b.getInt(AT_FLAGS) & VERIFIES_ALL) != 0));
  }

  /**
   * Encodes a block of a slot's marks.
   *
   * @param marks bit 0 is that of the first page of this block
   */
  public static void encodeMarks(ByteBuffer into, UUID array, int slot, int index, BitSet marks) {
    ByteBuffer b = begin(into, MARKS, array);
    b.putLong(AT_INDEX, index);
    b.putLong(AT_SLOT, slot);
    b.put(AT_CONTENT, marks.toByteArray());
    b.putInt(AT_CHECKSUM, checksum(b));
  }

  /** The marks in a block; empty if it is not this block of this slot. */
  public static Optional<BitSet> marks(ByteBuffer block, UUID array, int slot, int index) {
    return valid(block, MARKS, array)
        .filter(b -> b.getLong(AT_INDEX) == index && b.getLong(AT_SLOT) == slot)
        .map(b -> BitSet.valueOf(b.position(AT_CONTENT)));
  }

  public static void encodePage(ByteBuffer into, UUID array, int index, Page page) {
    ByteBuffer b = begin(into, PAGE, array);
    b.putLong(AT_INDEX, index);
    b.putLong(AT_NUMBER, page.number());
    b.position(AT_CONTENT).asIntBuffer().put(page.values().toArray());
    b.putInt(AT_CHECKSUM, checksum(b));
  }

  /** The page in a block; empty if it is not the page with this index. */
  public static Optional<Page> page(ByteBuffer block, UUID array, int index) {
    return valid(block, PAGE, array)
        .filter(b -> b.getLong(AT_INDEX) == index)
        .map(b -> {
          int[] values = new int[ChecksumArea.MOST_VALUES];
          b.position(AT_CONTENT).asIntBuffer().get(values);
          return new Page(b.getLong(AT_NUMBER), ImmutableIntArray.copyOf(values));
        });
  }

  private static ByteBuffer begin(ByteBuffer into, byte[] magic, UUID array) {
    ByteBuffer b = into.slice(into.position(), BLOCK_BYTES).order(ByteOrder.LITTLE_ENDIAN);
    b.put(0, new byte[BLOCK_BYTES]);
    b.put(0, magic);
    b.putInt(AT_VERSION, VERSION);
    MdUuid.put(b, AT_ARRAY, array);
    return b;
  }

  private static Optional<ByteBuffer> valid(ByteBuffer block, byte[] magic, UUID array) {
    if (block.remaining() < BLOCK_BYTES) {
      return Optional.empty();
    }
    ByteBuffer b = block.slice(block.position(), BLOCK_BYTES).order(ByteOrder.LITTLE_ENDIAN);
    boolean isValid =
        b.slice(0, magic.length).equals(ByteBuffer.wrap(magic))
            && b.getInt(AT_VERSION) == VERSION
            && b.getInt(AT_CHECKSUM) == checksum(b)
            && MdUuid.at(b, AT_ARRAY).equals(array);
    return isValid ? Optional.of(b) : Optional.empty();
  }

  /** CRC-32C of the block, the bytes of the checksum taken as zero. */
  private static int checksum(ByteBuffer b) {
    var crc = new CRC32C();
    crc.update(b.slice(0, AT_CHECKSUM));
    crc.update(new byte[Integer.BYTES]);
    crc.update(b.slice(AT_CHECKSUM + Integer.BYTES, BLOCK_BYTES - AT_CHECKSUM - Integer.BYTES));
    return (int) crc.getValue();
  }
}
