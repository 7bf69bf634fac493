package io.mirrorctl.core.array.internal.atomic;

import com.google.common.hash.HashCode;
import com.google.common.hash.Hashing;
import io.mirrorctl.core.array.internal.io.ArrayData;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.RedoArea;
import io.mirrorctl.core.format.RedoCodec;
import io.mirrorctl.core.format.RedoEntry;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Optional;
import java.util.UUID;

/**
 * A place of an array's {@link RedoArea}, which holds one atomic write or none. Its user holds its
 * {@link #range}.
 */
final class RedoPlace {
  /** An empty block; its position stays. */
  static final ByteBuffer ZEROES = ByteBuffer.allocate(RedoArea.BLOCK_BYTES).asReadOnlyBuffer();

  private final ArrayData data;
  private final RedoArea area;
  private final int number;
  private final UUID array;

  RedoPlace(ArrayData data, RedoArea area, int number, UUID array) {
    this.data = data;
    this.area = area;
    this.number = number;
    this.array = array;
  }

  SectorRange range() {
    return SectorRange.coveringBytes(
        area.place(number), (long) RedoArea.BLOCK_BYTES + area.mostBytes());
  }

  /**
   * Keeps a write; durable when this returns.
   *
   * @param block {@link RedoArea#BLOCK_BYTES}, which are filled here, and the data after them
   * @param offset where the data belongs
   */
  void put(ByteBuffer block, long offset, long nowMillis) throws IOException {
    ByteBuffer written = block.slice(RedoArea.BLOCK_BYTES, block.limit() - RedoArea.BLOCK_BYTES);
    var entry = new RedoEntry(offset, written.remaining(), nowMillis, hash(written));
    RedoCodec.encodeInto(block.duplicate().position(0), entry, number, array);
    data.goOnWriting(area.place(number), block.duplicate().position(0));
  }

  private static HashCode hash(ByteBuffer data) {
    return Hashing.sha256().newHasher().putBytes(data.duplicate()).hash();
  }

  /** Where the data belongs that is kept here, if any; empty if there is none. */
  SectorRange target() throws IOException {
    ByteBuffer block = data.readHeld(area.place(number), RedoArea.BLOCK_BYTES);
    return RedoCodec.entry(block, number, area, array)
        .map(entry -> SectorRange.coveringBytes(entry.offset(), entry.length()))
        .orElse(new SectorRange(0, 0));
  }

  /** What is done with a write that may not be in place. */
  @FunctionalInterface
  interface Use {
    void with(long offset, ByteBuffer data) throws IOException;
  }

  /** Looks whether a write is here; one that is not whole is none, as nothing of it is in place. */
  void read(Use use) throws IOException {
    read(use, false);
  }

  /**
   * The same for a caller that puts the write in place: all members get it here first. The one that
   * was asked may be the only one, and lost when part of the write is in place.
   */
  void readForAll(Use use) throws IOException {
    read(use, true);
  }

  private void read(Use use, boolean forAll) throws IOException {
    ByteBuffer head = data.readHeld(area.place(number), RedoArea.BLOCK_BYTES);
    Optional<RedoEntry> entry = RedoCodec.entry(head.duplicate(), number, area, array);
    if (entry.isEmpty()) {
      return;
    }
    int length = entry.get().length();
    ByteBuffer written = data.readHeld(area.place(number) + RedoArea.BLOCK_BYTES, length);
    if (hash(written).equals(entry.get().hash())) {
      if (forAll) {
        spread(
            ByteBuffer.allocate(head.limit() + length).put(head).put(written.duplicate()).flip());
      }
      use.with(entry.get().offset(), written);
    }
  }

  private void spread(ByteBuffer block) throws IOException {
    try {
      data.goOnWriting(area.place(number), block);
    } catch (DeviceException e) {
      // what cannot be written here may well be put in place
    }
  }

  /** Nothing is here from now on, on no member, whatever one of them held; durably. */
  void clear() throws IOException {
    data.goOnWriting(area.place(number), ZEROES.duplicate());
  }
}
