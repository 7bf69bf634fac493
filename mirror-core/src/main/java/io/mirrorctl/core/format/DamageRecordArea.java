package io.mirrorctl.core.format;

import com.google.common.collect.ImmutableMap;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.stream.IntStream;

/**
 * The location and encoding of a member's {@link DamageRecord}; see docs/reference/formats.md. The
 * area precedes the {@link ArrayNoteArea} and holds two copies of the record. The copies are
 * written one after the other, so a power failure leaves at least one copy intact.
 *
 * @param startSector the device sector of the first copy
 */
public record DamageRecordArea(long startSector) {
  private static final int COPIES = 2;
  private static final int COPY_BYTES = 64 << 10;
  private static final int SECTORS = COPIES * COPY_BYTES / SectorRange.SECTOR_BYTES;
  private static final int BLOCK_BYTES = 4096;
  private static final long MAX_SECTOR = Long.MAX_VALUE / SectorRange.SECTOR_BYTES;

  private static final MetadataBlockHeader HEADER = new MetadataBlockHeader("MirrorDamageLog\n");
  private static final int AT_SEQUENCE = 40;
  private static final int AT_CHECK_POSITION = 48;
  private static final int AT_RANGE_COUNTS = 56;
  private static final int AT_COUNTER_COUNT = 62;
  private static final int AT_CONTENT = 64;
  private static final int LISTS = 3;
  private static final int RANGE_BYTES = 16;
  private static final int UUID_BYTES = 16;
  private static final int COUNTER_BYTES = UUID_BYTES + Long.BYTES;

  /**
   * A damage record as stored on one member. If the members' records differ, the record with the
   * highest sequence number is current.
   */
  public record Stored(long sequence, DamageRecord record) {
    /** The placeholder for a record that was never written. */
    public static final Stored NONE = new Stored(0, DamageRecord.EMPTY);
  }

  /**
   * Returns the damage record area of a member, or empty if the member has no room for one.
   *
   * @param used the sectors of the bitmap and the ownership records
   */
  public static Optional<DamageRecordArea> of(Superblock member, List<SectorRange> used) {
    SectorRange log = OwnershipClaimArea.badBlockLogRange(member);
    return ArrayNoteArea.of(member, used)
        .map(note -> new DamageRecordArea(note.startSector() - SECTORS))
        .filter(area -> area.startSector >= member.superOffset() + SuperblockRules.BLOCK_SECTORS)
        .filter(area -> used.stream().noneMatch(area.range()::overlaps))
        .filter(area -> log.isEmpty() || !area.range().overlaps(log));
  }

  /** Returns the device sectors of both copies. */
  public SectorRange range() {
    return SectorRange.ofLength(startSector, SECTORS);
  }

  /**
   * Reads the first valid copy of the record. Returns {@link Stored#NONE} if neither copy is valid.
   */
  public Stored read(BlockDevice device, UUID array) throws IOException {
    var reader = AlignedReader.ignoringBadSectors(device);
    for (int copy = 0; copy < COPIES; copy++) {
      ByteBuffer head = reader.read(offsetOf(copy), BLOCK_BYTES).slice();
      Optional<Stored> stored = decode(head, array);
      if (stored.isEmpty() && head.remaining() == BLOCK_BYTES && HEADER.hasMagic(head)) {
        stored = decode(reader.read(offsetOf(copy), COPY_BYTES), array);
      }
      if (stored.isPresent()) {
        return stored.get();
      }
    }
    return Stored.NONE;
  }

  /** Writes both copies durably. */
  public void write(BlockDevice device, UUID array, Stored stored) throws IOException {
    ByteBuffer bytes = encode(array, stored);
    for (int copy = 0; copy < COPIES; copy++) {
      device.write(offsetOf(copy), bytes.duplicate(), WriteOption.ONLY_DURABLE);
    }
  }

  private long offsetOf(int copy) {
    return range().startBytes() + (long) copy * COPY_BYTES;
  }

  static ByteBuffer encode(UUID array, Stored stored) {
    DamageRecord record = stored.record();
    ByteBuffer b = HEADER.initBlock(ByteBuffer.allocate(COPY_BYTES), COPY_BYTES, array);
    b.position(AT_SEQUENCE).putLong(stored.sequence()).putLong(record.checkPosition());
    record.lists().forEach(list -> b.putShort((short) list.ranges().size()));
    b.putShort((short) record.wrongBlocks().size());
    for (BadBlockLog list : record.lists()) {
      list.ranges().forEach(range -> b.putLong(range.start()).putLong(range.end()));
    }
    record
        .wrongBlocks()
        .forEach((member, blocks) -> {
          MdUuid.put(b, b.position(), member);
          b.position(b.position() + UUID_BYTES).putLong(blocks);
        });
    MetadataBlockHeader.putChecksum(b, b.position());
    return b.slice(0, Math.ceilDiv(b.position(), BLOCK_BYTES) * BLOCK_BYTES);
  }

  /**
   * Decodes one copy of the record. Returns empty unless the buffer holds a complete, valid record
   * that belongs to the given array.
   */
  static Optional<Stored> decode(ByteBuffer bytes, UUID array) {
    ByteBuffer b = bytes.slice().order(ByteOrder.LITTLE_ENDIAN);
    if (b.remaining() < AT_CONTENT) {
      return Optional.empty();
    }
    int[] ranges =
        IntStream.range(0, LISTS)
            .map(i -> Short.toUnsignedInt(b.getShort(AT_RANGE_COUNTS + i * Short.BYTES)))
            .toArray();
    int counters = Short.toUnsignedInt(b.getShort(AT_COUNTER_COUNT));
    int length = AT_CONTENT + IntStream.of(ranges).sum() * RANGE_BYTES + counters * COUNTER_BYTES;
    long sequence = b.getLong(AT_SEQUENCE);
    long position = b.getLong(AT_CHECK_POSITION);
    if (!HEADER.isValid(b, length, array) || sequence <= 0 || position < 0) {
      return Optional.empty();
    }
    b.position(AT_CONTENT);
    List<BadBlockLog> lists = new ArrayList<>();
    for (int count : ranges) {
      List<SectorRange> list = new ArrayList<>();
      for (int i = 0; i < count; i++) {
        long start = b.getLong();
        long end = b.getLong();
        if (start < 0 || end <= start || end > MAX_SECTOR) {
          return Optional.empty();
        }
        list.add(new SectorRange(start, end));
      }
      lists.add(BadBlockLog.of(list));
    }
    var wrongBlocks = ImmutableMap.<UUID, Long>builder();
    for (int i = 0; i < counters; i++) {
      UUID member = MdUuid.at(b, b.position());
      long blocks = b.position(b.position() + UUID_BYTES).getLong();
      if (blocks < 0) {
        return Optional.empty();
      }
      wrongBlocks.put(member, blocks);
    }
    return Optional.of(
        new Stored(
            sequence,
            new DamageRecord(
                lists.get(0),
                lists.get(1),
                lists.get(2),
                wrongBlocks.buildKeepingLast(),
                position)));
  }
}
