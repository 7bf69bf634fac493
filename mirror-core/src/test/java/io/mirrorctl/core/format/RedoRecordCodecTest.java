package io.mirrorctl.core.format;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.hash.HashCode;
import com.google.common.hash.Hashing;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.charset.StandardCharsets;
import java.util.Optional;
import java.util.UUID;
import org.junit.jupiter.api.Test;

class RedoRecordCodecTest {
  private static final long ARRAY_BYTES = (64L << 20) + 512;
  private static final RedoArea AREA =
      new RedoArea(RedoArea.startOffsetFor(ARRAY_BYTES, 2, 1 << 20), 2, 1 << 20);
  private static final HashCode HASH = Hashing.sha256().hashInt(7);
  private static final RedoEntry ENTRY = new RedoEntry(81_920, 12_288, 1_795_162_112_345L, HASH);

  private static ByteBuffer block() {
    ByteBuffer bytes = ByteBuffer.allocate(RedoArea.BLOCK_BYTES).order(ByteOrder.LITTLE_ENDIAN);
    for (int i = 0; i < bytes.capacity(); i++) {
      bytes.put(i, (byte) 0xA5); // This simulates the leftover content of a pooled buffer.
    }
    return bytes;
  }

  private static ByteBuffer label() {
    ByteBuffer bytes = block();
    RedoRecordCodec.encodeInto(bytes, AREA, Samples.ARRAY);
    return bytes;
  }

  private static ByteBuffer entry() {
    ByteBuffer bytes = block();
    RedoRecordCodec.encodeInto(bytes, ENTRY, 1, Samples.ARRAY);
    return bytes;
  }

  private static void assertHeader(ByteBuffer bytes, String magic) {
    assertThat(StandardCharsets.US_ASCII.decode(bytes.slice(0, 16)).toString()).isEqualTo(magic);
    assertThat(bytes.getInt(16)).isEqualTo(1);
    assertThat(bytes.getInt(24)).isEqualTo(0x5b427f44); // The bytes are 44 7f 42 5b, in this order.
  }

  private static void assertZeroFrom(ByteBuffer bytes, int at) {
    for (int i = at; i < bytes.capacity(); i++) {
      assertThat(bytes.get(i)).as("byte %d", i).isZero();
    }
  }

  @Test
  void theLabelHasTheDocumentedLayout() {
    ByteBuffer bytes = label();

    assertHeader(bytes, "MirrorRedoLabel\n");
    assertThat(bytes.getInt(20)).isEqualTo(0x757bc697);
    assertThat(bytes.getLong(40)).isEqualTo((64L << 20) - 4096 - 2 * (4096 + (1 << 20)));
    assertThat(bytes.getInt(48)).isEqualTo(2);
    assertThat(bytes.getInt(52)).isEqualTo(1 << 20);
    assertZeroFrom(bytes, 56);
  }

  @Test
  void anEntryHasTheDocumentedLayout() {
    ByteBuffer bytes = entry();

    assertHeader(bytes, "MirrorRedoWrite\n");
    assertThat(bytes.getLong(40)).isEqualTo(81_920);
    assertThat(bytes.getInt(48)).isEqualTo(12_288);
    assertThat(bytes.getInt(52)).isEqualTo(1);
    assertThat(bytes.getLong(56)).isEqualTo(1_795_162_112_345L);
    byte[] hash = new byte[32];
    bytes.get(64, hash);
    assertThat(HashCode.fromBytes(hash)).isEqualTo(HASH);
    assertZeroFrom(bytes, 96);
  }

  @Test
  void slotsAreContiguous() {
    assertThat(AREA.slotOffset(0)).isEqualTo(AREA.start());
    assertThat(AREA.slotOffset(1)).isEqualTo(AREA.start() + 4096 + (1 << 20));
    assertThat(AREA.labelOffset()).isEqualTo(RedoArea.labelOffsetFor(ARRAY_BYTES));
    assertThat(AREA.end()).isEqualTo(64L << 20);
  }

  @Test
  void recordsRoundTrip() {
    assertThat(RedoRecordCodec.decodeArea(label(), Samples.ARRAY, ARRAY_BYTES)).contains(AREA);
    assertThat(RedoRecordCodec.decodeEntry(entry(), 1, AREA, Samples.ARRAY)).contains(ENTRY);
  }

  /** An array that has been resized has no redo area until one is created at its new end. */
  @Test
  void aRecordThatBelongsElsewhereIsIgnored() {
    var other = new UUID(1, 2);

    assertThat(RedoRecordCodec.decodeArea(label(), other, ARRAY_BYTES)).isEmpty();
    assertThat(RedoRecordCodec.decodeArea(label(), Samples.ARRAY, ARRAY_BYTES + 4096)).isEmpty();
    assertThat(RedoRecordCodec.decodeEntry(entry(), 1, AREA, other)).isEmpty();
    assertThat(RedoRecordCodec.decodeEntry(entry(), 0, AREA, Samples.ARRAY)).isEmpty();
    var smaller = new RedoArea(81_920 + 8192, 2, 1 << 20);
    assertThat(RedoRecordCodec.decodeEntry(entry(), 1, smaller, Samples.ARRAY)).isEmpty();
  }

  @Test
  void anyChangedByteInvalidatesARecord() {
    for (int i = 0; i < RedoRecordCodec.BYTES; i++) {
      ByteBuffer label = label();
      label.put(i, (byte) (label.get(i) ^ 0x10));
      assertThat(RedoRecordCodec.decodeArea(label, Samples.ARRAY, ARRAY_BYTES))
          .as("byte %d", i)
          .isEmpty();
      ByteBuffer entry = entry();
      entry.put(i, (byte) (entry.get(i) ^ 0x10));
      Optional<RedoEntry> read = RedoRecordCodec.decodeEntry(entry, 1, AREA, Samples.ARRAY);
      assertThat(read).as("byte %d", i).isEmpty();
    }
  }
}
