package io.mirrorctl.core.array.internal.atomic;

import com.google.common.hash.HashCode;
import com.google.common.hash.Hashing;
import io.mirrorctl.core.array.internal.io.ArrayIoPath;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.RedoArea;
import io.mirrorctl.core.format.RedoEntry;
import io.mirrorctl.core.format.RedoRecordCodec;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Optional;
import java.util.UUID;

/**
 * A slot in an array's {@link RedoArea}, which holds at most one atomic write. The caller must hold
 * the lock on the slot's {@link #range}.
 */
final class RedoSlot {
  /** A block of zeroes. Its position must not be changed. */
  static final ByteBuffer ZEROES = ByteBuffer.allocate(RedoArea.BLOCK_BYTES).asReadOnlyBuffer();

  private final ArrayIoPath data;
  private final RedoArea area;
  private final int number;
  private final UUID arrayUuid;

  RedoSlot(ArrayIoPath data, RedoArea area, int number, UUID arrayUuid) {
    this.data = data;
    this.area = area;
    this.number = number;
    this.arrayUuid = arrayUuid;
  }

  SectorRange range() {
    return SectorRange.coveringBytes(
        area.slotOffset(number), (long) RedoArea.BLOCK_BYTES + area.maxWriteBytes());
  }

  /**
   * Stores the record of an atomic write durably in this slot.
   *
   * @param block a header of {@link RedoArea#BLOCK_BYTES}, which this method fills in, followed by
   *     the data
   * @param offset the array offset of the data
   */
  void put(ByteBuffer block, long offset, long nowMillis) throws IOException {
    ByteBuffer written = block.slice(RedoArea.BLOCK_BYTES, block.limit() - RedoArea.BLOCK_BYTES);
    var entry = new RedoEntry(offset, written.remaining(), nowMillis, hash(written));
    RedoRecordCodec.encodeInto(block.duplicate().position(0), entry, number, arrayUuid);
    data.continueWrite(area.slotOffset(number), block.duplicate().position(0));
  }

  private static HashCode hash(ByteBuffer data) {
    return Hashing.sha256().newHasher().putBytes(data.duplicate()).hash();
  }

  /**
   * Returns the destination of the write that is stored in this slot, or an empty range if there is
   * none.
   */
  SectorRange target() throws IOException {
    ByteBuffer block = data.readLocked(area.slotOffset(number), RedoArea.BLOCK_BYTES);
    return RedoRecordCodec.decodeEntry(block, number, area, arrayUuid)
        .map(entry -> SectorRange.coveringBytes(entry.offset(), entry.length()))
        .orElse(new SectorRange(0, 0));
  }

  /**
   * A handler for a write that is stored in the redo area but might not have been written in place.
   */
  @FunctionalInterface
  interface WriteHandler {
    void handle(long offset, ByteBuffer data) throws IOException;
  }

  /**
   * Passes the stored write, if there is one, to the handler. An incomplete record is ignored,
   * because none of its data has been written in place.
   */
  void read(WriteHandler handler) throws IOException {
    read(handler, false);
  }

  /**
   * Copies the redo record to all members, and then passes the stored write to the handler, as
   * {@link #read} does. The copies ensure that the record is not lost if a member fails during the
   * replay.
   */
  void readAndReplicate(WriteHandler handler) throws IOException {
    read(handler, true);
  }

  private void read(WriteHandler handler, boolean replicate) throws IOException {
    ByteBuffer head = data.readLocked(area.slotOffset(number), RedoArea.BLOCK_BYTES);
    Optional<RedoEntry> entry =
        RedoRecordCodec.decodeEntry(head.duplicate(), number, area, arrayUuid);
    if (entry.isEmpty()) {
      return;
    }
    int length = entry.get().length();
    ByteBuffer written = data.readLocked(area.slotOffset(number) + RedoArea.BLOCK_BYTES, length);
    if (hash(written).equals(entry.get().hash())) {
      if (replicate) {
        copyToAllMembers(
            ByteBuffer.allocate(head.limit() + length).put(head).put(written.duplicate()).flip());
      }
      handler.handle(entry.get().offset(), written);
    }
  }

  private void copyToAllMembers(ByteBuffer block) throws IOException {
    try {
      data.continueWrite(area.slotOffset(number), block);
    } catch (DeviceException e) {
      // Even if the record cannot be written here, writing the data in place may succeed.
    }
  }

  /** Clears this slot durably on all members, regardless of its previous contents. */
  void clear() throws IOException {
    data.continueWrite(area.slotOffset(number), ZEROES.duplicate());
  }
}
