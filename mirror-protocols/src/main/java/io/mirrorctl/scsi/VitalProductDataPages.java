package io.mirrorctl.scsi;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.common.collect.ImmutableSortedMap;
import io.mirrorctl.scsi.protocol.BlockLimits;
import io.mirrorctl.scsi.protocol.CheckCondition;
import io.mirrorctl.scsi.protocol.ExtendedCopyParameters;
import io.mirrorctl.scsi.protocol.ExtendedCopyResults;
import io.mirrorctl.scsi.protocol.Sense;
import io.mirrorctl.scsi.protocol.TargetPort;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.HexFormat;
import java.util.function.BiConsumer;

/**
 * The vital product data pages that INQUIRY returns, which describe a unit's identity and
 * capabilities.
 */
final class VitalProductDataPages {
  private static final ImmutableSortedMap<Integer, BiConsumer<ByteBuffer, ScsiTask>> PAGES =
      ImmutableSortedMap.<Integer, BiConsumer<ByteBuffer, ScsiTask>>naturalOrder()
          .put(0x00, (page, task) -> supportedPages(page))
          .put(0x80, (page, task) -> page.put(serialNumber(task)))
          .put(0x83, VitalProductDataPages::identification)
          .put(0x86, (page, task) -> extendedInquiry(page))
          .put(0x87, (page, task) -> page.putInt(0x3fff0000)) // All mode pages are shared.
          .put(0x88, VitalProductDataPages::ports)
          .put(0x8f, VitalProductDataPages::thirdPartyCopy)
          .put(0xb0, VitalProductDataPages::blockLimits)
          .put(0xb1, (page, task) -> characteristics(page))
          .put(0xb2, VitalProductDataPages::provisioning)
          .build();

  /** The maximum size of a page, excluding the entries that describe the ports of other heads. */
  private static final int MAX_BYTES = 2048;

  private static final int PORT_BYTES = 256;

  /**
   * The length in bytes of the Extended INQUIRY, Block Limits and Block Device Characteristics
   * pages, excluding the header.
   */
  private static final int FIXED_PAGE_BYTES = 0x3c;

  private static final int BINARY = 1;
  private static final int TEXT = 3;

  private static final int ASSOCIATION_PORT = 0x10;
  private static final int ASSOCIATION_TARGET = 0x20;

  private static final int NAA = 3;
  private static final int RELATIVE_PORT = 4;
  private static final int PORT_GROUP = 5;
  private static final int NAME = 8;

  /** The protocol identifier for iSCSI. {@link #PROTOCOL_VALID} marks the identifier as valid. */
  private static final int PROTOCOL = 0x50;

  private static final int PROTOCOL_VALID = 0x80;

  private VitalProductDataPages() {}

  static ByteBuffer page(int code, ScsiTask task) throws CheckCondition {
    BiConsumer<ByteBuffer, ScsiTask> content = PAGES.get(code);
    if (content == null) {
      throw new CheckCondition(Sense.invalidCdbField(2));
    }
    int ports = task.unit().ports(task.port().target()).size();
    ByteBuffer page =
        ByteBuffer.allocate(MAX_BYTES + ports * PORT_BYTES).put((byte) 0).put((byte) code);
    content.accept(page.putShort((short) 0), task);
    return page.putShort(2, (short) (page.position() - 4)).flip();
  }

  private static void supportedPages(ByteBuffer page) {
    PAGES.keySet().forEach(code -> page.put(code.byteValue()));
  }

  private static byte[] serialNumber(ScsiTask task) {
    return identity(task).getBytes(UTF_8);
  }

  private static String identity(ScsiTask task) {
    return HexFormat.of().toHexDigits(task.unit().state().record().identity());
  }

  private static void identification(ByteBuffer page, ScsiTask task) {
    TargetPort port = task.port();
    LogicalUnit unit = task.unit();
    int group = unit.groupStates().groupOf(unit.state().record(), port).tag();
    designator(page, BINARY, NAA, 8).putLong(task.unit().state().record().identity());
    name(page, NAME, "naa." + identity(task));
    designator(page, BINARY, ASSOCIATION_PORT | RELATIVE_PORT, 4).putInt(port.group());
    designator(page, BINARY, ASSOCIATION_PORT | PORT_GROUP, 4).putInt(group);
    name(page, ASSOCIATION_PORT | NAME, port.toString());
    name(page, ASSOCIATION_TARGET | NAME, port.target());
  }

  private static ByteBuffer designator(ByteBuffer page, int codeSet, int type, int length) {
    boolean hasProtocol = (type & (ASSOCIATION_PORT | ASSOCIATION_TARGET)) != 0;
    return page.put((byte) (codeSet | (hasProtocol ? PROTOCOL : 0)))
        .put((byte) (type | (hasProtocol ? PROTOCOL_VALID : 0)))
        .put((byte) 0)
        .put((byte) length);
  }

  private static void name(ByteBuffer page, int type, String name) {
    byte[] padded = paddedName(name);
    designator(page, TEXT, type, padded.length).put(padded);
  }

  /**
   * Encodes a name in SCSI format: terminated by a zero, and padded with zeroes to a multiple of 4
   * bytes.
   */
  static byte[] paddedName(String name) {
    byte[] text = name.getBytes(UTF_8);
    return Arrays.copyOf(text, text.length / 4 * 4 + 4);
  }

  private static void extendedInquiry(ByteBuffer page) {
    int at = page.position() - 4;
    page.put(at + 5, (byte) 0x01); // Simple tasks are supported.
    page.put(at + 6, (byte) 0x01); // The cache is volatile.
    skip(page, FIXED_PAGE_BYTES);
  }

  private static ByteBuffer skip(ByteBuffer page, int bytes) {
    return page.position(page.position() + bytes);
  }

  private static void ports(ByteBuffer page, ScsiTask task) {
    for (TargetPort port : task.unit().ports(task.port().target())) {
      page.putShort((short) 0).putShort((short) port.group()).putInt(0).putShort((short) 0);
      int lengthAt = page.position();
      page.putShort((short) 0);
      name(page, ASSOCIATION_PORT | NAME, port.toString());
      page.putShort(lengthAt, (short) (page.position() - lengthAt - Short.BYTES));
    }
  }

  /**
   * Writes the third-party copy page. Each descriptor consists of a type, a data length, and the
   * data.
   */
  private static void thirdPartyCopy(ByteBuffer page, ScsiTask task) {
    // Supported commands and their service actions
    page.putInt(0x00010008).putLong(0x07_830100_84020003L);
    page.putInt(0x0004001c).putInt(0);
    page.putShort((short) ExtendedCopyParameters.MAX_UNITS)
        .putShort((short) ExtendedCopyParameters.MAX_SEGMENTS);
    skip(page.putInt(ExtendedCopyParameters.MAX_BYTES), 16);
    page.putInt(0x00080004).put((byte) 2);
    page.put((byte) ExtendedCopyParameters.BLOCK_TO_BLOCK)
        .put((byte) ExtendedCopyParameters.IDENTIFICATION)
        .put((byte) 0);
    page.putInt(0x000c0004).putInt(0); // No unit has a fixed descriptor ID.
    page.putInt(0x80010020)
        .putInt(ExtendedCopyResults.MAX_RESULTS)
        .putInt(ExtendedCopyResults.MAX_RESULTS);
    int blockSize = task.unit().blockSize();
    page.putInt(0xffff * blockSize).put((byte) Integer.numberOfTrailingZeros(blockSize));
    skip(page, 19);
  }

  private static void blockLimits(ByteBuffer page, ScsiTask task) {
    int at = page.position() - 4;
    LogicalUnitProperties properties = task.unit().properties();
    int granularity = properties.physicalBlockSize() / properties.blockSize();
    page.put(at + 5, (byte) BlockLimits.MAX_COMPARE_BLOCKS);
    page.putShort(at + 6, (short) granularity);
    page.putInt(at + 8, BlockLimits.MAX_TRANSFER_BYTES / properties.blockSize());
    if (properties.thin()) {
      page.putInt(at + 20, BlockLimits.MAX_UNMAP_BLOCKS);
      page.putInt(at + 24, BlockLimits.MAX_UNMAP_DESCRIPTORS);
      page.putInt(at + 28, granularity);
      page.putInt(at + 32, 0x80000000); // Aligned to block 0
    }
    page.putLong(at + 36, BlockLimits.MAX_WRITE_SAME_BLOCKS);
    page.putInt(at + 44, properties.atomic() ? BlockLimits.MAX_ATOMIC_BLOCKS : 0);
    skip(page, FIXED_PAGE_BYTES);
  }

  private static void characteristics(ByteBuffer page) {
    int at = page.position() - 4;
    page.putShort(at + 4, (short) 1); // Non-rotating medium
    page.put(at + 7, (byte) 0x50); // Blocks that SANITIZE has erased can be read.
    skip(page, FIXED_PAGE_BYTES);
  }

  private static void provisioning(ByteBuffer page, ScsiTask task) {
    boolean thin = task.unit().properties().thin();
    // This byte means that there is no threshold. The next byte means that UNMAP, WRITE SAME(16)
    // and WRITE SAME(10) deallocate blocks, which then read as zeroes.
    page.put((byte) 0);
    page.put((byte) (thin ? 0xe4 : 0));
    page.put((byte) (thin ? 2 : 0)).put((byte) 0);
  }
}
