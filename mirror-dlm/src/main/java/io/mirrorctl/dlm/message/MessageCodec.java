package io.mirrorctl.dlm.message;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.core.block.LostSession;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.dlm.message.ClusterMessage.Abort;
import io.mirrorctl.dlm.message.ClusterMessage.Application;
import io.mirrorctl.dlm.message.ClusterMessage.BitmapNeedsSync;
import io.mirrorctl.dlm.message.ClusterMessage.BitmapResize;
import io.mirrorctl.dlm.message.ClusterMessage.Change;
import io.mirrorctl.dlm.message.ClusterMessage.ChangeCapacity;
import io.mirrorctl.dlm.message.ClusterMessage.Cut;
import io.mirrorctl.dlm.message.ClusterMessage.DiskName;
import io.mirrorctl.dlm.message.ClusterMessage.Hold;
import io.mirrorctl.dlm.message.ClusterMessage.MetadataUpdated;
import io.mirrorctl.dlm.message.ClusterMessage.NewDisk;
import io.mirrorctl.dlm.message.ClusterMessage.Probe;
import io.mirrorctl.dlm.message.ClusterMessage.Remove;
import io.mirrorctl.dlm.message.ClusterMessage.Resume;
import io.mirrorctl.dlm.message.ClusterMessage.ResyncFinished;
import io.mirrorctl.dlm.message.ClusterMessage.ResyncStart;
import io.mirrorctl.dlm.message.ClusterMessage.Resyncing;
import io.mirrorctl.dlm.message.ClusterMessage.Rewrite;
import io.mirrorctl.dlm.store.Bytes;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.ArrayList;
import java.util.List;
import java.util.UUID;

/**
 * The encoder and decoder for messages. Each message fills the 64-byte value block of a cluster
 * lock. The layout is defined in docs/reference/formats.md.
 *
 * <p>The first eight bytes have the same meaning in every version, so that a node can answer a
 * message that it does not understand.
 */
public final class MessageCodec {
  /** The size of an encoded message, in bytes. */
  public static final int BYTES = 64;

  static final int VERSION = 1;

  static final int VERSION_OFFSET = 0;
  static final int KIND_OFFSET = 1;
  static final int SENDER_OFFSET = 2;
  static final int SEQUENCE_OFFSET = 4;

  /**
   * The lowest type code of the messages that receivers cannot refuse ({@link
   * ClusterMessage.Fact}).
   */
  static final int MIN_FACT_KIND = 0x80;

  // Numbers are never reused. 0x03 was ReAdd, which NewDisk replaces.
  static final int NEW_DISK = 0x01;
  static final int REMOVE = 0x02;
  static final int BITMAP_RESIZE = 0x04;
  static final int RESYNC_START = 0x05;
  static final int PROBE = 0x06;
  static final int DISK_NAME = 0x07;
  static final int APPLICATION = 0x08;
  static final int CUT = 0x09;
  static final int HOLD = 0x81;
  static final int METADATA_UPDATED = 0x82;
  static final int RESUME = 0x83;
  static final int ABORT = 0x84;
  static final int RESYNCING = 0x85;
  static final int RESYNC_FINISHED = 0x86;
  static final int BITMAP_NEEDS_SYNC = 0x87;
  static final int CHANGE_CAPACITY = 0x88;
  static final int REWRITE = 0x89;

  private static final List<Change> CHANGES =
      List.of(Change.FAILED, Change.OTHER, Change.REGROUPED);

  private static final int RANGES_OFFSET = 8;
  private static final int RANGE_BYTES = 12;
  private static final int MASK_OFFSET = 32;
  private static final int TEXT_OFFSET = 16;
  private static final int CONTENT_OFFSET = 9;

  private MessageCodec() {}

  /** Encodes a message into 64 bytes. */
  public static Bytes encode(Envelope envelope) {
    ByteBuffer b = ByteBuffer.allocate(BYTES).order(ByteOrder.LITTLE_ENDIAN);
    b.put(VERSION_OFFSET, (byte) VERSION);
    b.put(KIND_OFFSET, (byte) kind(envelope.message()));
    b.putShort(SENDER_OFFSET, (short) envelope.sender());
    b.putInt(SEQUENCE_OFFSET, envelope.sequence());
    encodeBody(b, envelope.message());
    return Bytes.of(b);
  }

  /**
   * Decodes a message. This method returns a {@link DecodeResult} for any input, regardless of its
   * content and length.
   */
  public static DecodeResult decode(Bytes bytes) {
    if (bytes.size() != BYTES) {
      return new DecodeResult.Unreadable(
          0, 0, true, "message of %d bytes, not 64".formatted(bytes.size()));
    }
    ByteBuffer b = bytes.buffer().order(ByteOrder.LITTLE_ENDIAN);
    if (bytes.equals(Bytes.of(new byte[BYTES]))) {
      return new DecodeResult.None();
    }
    int version = Byte.toUnsignedInt(b.get(VERSION_OFFSET));
    int kind = Byte.toUnsignedInt(b.get(KIND_OFFSET));
    int sender = Short.toUnsignedInt(b.getShort(SENDER_OFFSET));
    int sequence = b.getInt(SEQUENCE_OFFSET);
    String reason;
    if (version == VERSION) {
      try {
        var envelope = new Envelope(sender, sequence, decodeBody(b, kind));
        int mismatchOffset = encode(envelope).buffer().mismatch(bytes.buffer());
        if (mismatchOffset < 0) {
          return new DecodeResult.Valid(envelope);
        }
        reason = "kind 0x%02x: byte %d should be 0".formatted(kind, mismatchOffset);
      } catch (IllegalArgumentException e) {
        reason = e.getMessage();
      }
    } else {
      reason = "message version %d, not %d".formatted(version, VERSION);
    }
    return new DecodeResult.Unreadable(sender, sequence, kind >= MIN_FACT_KIND, reason);
  }

  private static int kind(ClusterMessage message) {
    return switch (message) {
      case NewDisk _ -> NEW_DISK;
      case Remove _ -> REMOVE;
      case BitmapResize _ -> BITMAP_RESIZE;
      case ResyncStart _ -> RESYNC_START;
      case Probe _ -> PROBE;
      case Cut _ -> CUT;
      case DiskName _ -> DISK_NAME;
      case Application _ -> APPLICATION;
      case Hold _ -> HOLD;
      case MetadataUpdated _ -> METADATA_UPDATED;
      case Resume _ -> RESUME;
      case Abort _ -> ABORT;
      case Resyncing _ -> RESYNCING;
      case ResyncFinished _ -> RESYNC_FINISHED;
      case BitmapNeedsSync _ -> BITMAP_NEEDS_SYNC;
      case ChangeCapacity _ -> CHANGE_CAPACITY;
      case Rewrite _ -> REWRITE;
    };
  }

  private static void encodeBody(ByteBuffer b, ClusterMessage message) {
    switch (message) {
      case NewDisk(var device, int number) ->
          b.putShort(8, (short) number).put(16, MdUuid.toBytes(device));
      case Remove(int number) -> b.putShort(8, (short) number);
      case BitmapResize(long sectors, long chunkSectors) ->
          b.putLong(8, sectors).putInt(16, (int) chunkSectors);
      case ResyncStart() -> {}
      case Probe(int number) -> b.putShort(8, (short) number);
      case Cut(int number, LostSession(var storage, var device, long session)) ->
          b.putShort(8, (short) number)
              .put(16, MdUuid.toBytes(storage))
              .put(32, MdUuid.toBytes(device))
              .putLong(48, session);
      case DiskName(int part, int parts, var text) ->
          b.putShort(8, (short) part).putShort(10, (short) parts).put(TEXT_OFFSET, text.toArray());
      case Application(var content) ->
          b.put(8, (byte) content.size()).put(CONTENT_OFFSET, content.toArray());
      case Hold(var change, long events, var failing) -> {
        b.put(8, (byte) (CHANGES.indexOf(change) + 1)).putLong(16, events);
        putBits(b, MASK_OFFSET, failing);
      }
      case MetadataUpdated(long events, int source) ->
          b.putShort(8, (short) source).putLong(16, events);
      case Resume(long events) -> b.putLong(16, events);
      case Abort(int sequence) -> b.putInt(8, sequence);
      case Resyncing(var windows) -> putWindows(b, windows);
      case ResyncFinished() -> {}
      case BitmapNeedsSync(int slot) -> b.putShort(8, (short) slot);
      case ChangeCapacity(long sectors) -> b.putLong(8, sectors);
      case Rewrite(int slot) -> b.putShort(8, (short) slot);
    }
  }

  /**
   * Decodes the body of a message. If a field has an invalid value, this method propagates the
   * exception that the message's constructor throws.
   */
  private static ClusterMessage decodeBody(ByteBuffer b, int kind) {
    return switch (kind) {
      case NEW_DISK -> new NewDisk(uuid(b, 16), number(b));
      case REMOVE -> new Remove(number(b));
      case BITMAP_RESIZE -> new BitmapResize(b.getLong(8), Integer.toUnsignedLong(b.getInt(16)));
      case RESYNC_START -> new ResyncStart();
      case PROBE -> new Probe(number(b));
      case CUT -> new Cut(number(b), new LostSession(uuid(b, 16), uuid(b, 32), b.getLong(48)));
      case DISK_NAME -> new DiskName(number(b), Short.toUnsignedInt(b.getShort(10)), text(b));
      case APPLICATION -> {
        int size = Byte.toUnsignedInt(b.get(8));
        checkArgument(size <= Application.MAX_BYTES, "an application's message of %s bytes", size);
        yield new Application(Bytes.of(b.slice(CONTENT_OFFSET, size)));
      }
      case HOLD -> {
        int change = Byte.toUnsignedInt(b.get(8));
        checkArgument(change >= 1 && change <= CHANGES.size(), "hold: unknown change %s", change);
        yield new Hold(CHANGES.get(change - 1), b.getLong(16), getBits(b, MASK_OFFSET));
      }
      case METADATA_UPDATED -> new MetadataUpdated(b.getLong(16), number(b));
      case RESUME -> new Resume(b.getLong(16));
      case ABORT -> new Abort(b.getInt(8));
      case RESYNCING -> new Resyncing(windows(b));
      case RESYNC_FINISHED -> new ResyncFinished();
      case BITMAP_NEEDS_SYNC -> new BitmapNeedsSync(number(b));
      case CHANGE_CAPACITY -> new ChangeCapacity(b.getLong(8));
      case REWRITE -> new Rewrite(number(b));
      default -> throw new IllegalArgumentException("unknown message kind 0x%02x".formatted(kind));
    };
  }

  /** Returns the text up to the first zero byte. */
  private static Bytes text(ByteBuffer b) {
    int end = TEXT_OFFSET;
    while (end < BYTES && b.get(end) != 0) {
      end++;
    }
    return Bytes.of(b.slice(TEXT_OFFSET, end - TEXT_OFFSET));
  }

  private static UUID uuid(ByteBuffer b, int at) {
    byte[] bytes = new byte[16];
    b.get(at, bytes);
    return MdUuid.fromBytes(bytes);
  }

  private static int number(ByteBuffer b) {
    return Short.toUnsignedInt(b.getShort(8));
  }

  private static void putWindows(ByteBuffer b, ResyncWindows windows) {
    int at = RANGES_OFFSET;
    for (SectorRange range : windows.ranges()) {
      b.putLong(at, range.start()).putInt(at + Long.BYTES, (int) range.length());
      at += RANGE_BYTES;
    }
    putBits(b, MASK_OFFSET, windows.mask());
  }

  private static ResyncWindows windows(ByteBuffer b) {
    var ranges = new ArrayList<SectorRange>();
    for (int i = 0; i < ResyncWindows.MAX_RANGES; i++) {
      int at = RANGES_OFFSET + i * RANGE_BYTES;
      long start = b.getLong(at);
      long length = Integer.toUnsignedLong(b.getInt(at + Long.BYTES));
      checkArgument(
          start >= 0 && start <= Long.MAX_VALUE - length, "window starts at sector %s", start);
      if (i == 0 || length != 0) {
        ranges.add(SectorRange.ofLength(start, length));
      }
    }
    return new ResyncWindows(ranges, getBits(b, MASK_OFFSET));
  }

  static void putBits(ByteBuffer b, int at, Bits256 bits) {
    for (int i = 0; i < 4; i++) {
      b.putLong(at + i * Long.BYTES, bits.word(i));
    }
  }

  static Bits256 getBits(ByteBuffer b, int at) {
    return new Bits256(b.getLong(at), b.getLong(at + 8), b.getLong(at + 16), b.getLong(at + 24));
  }

  /** The result of decoding the value block of the {@code message} resource. */
  public sealed interface DecodeResult {

    /** A valid message. */
    record Valid(Envelope envelope) implements DecodeResult {}

    /** The result of decoding a value block to which no message has been written yet. */
    record None() implements DecodeResult {}

    /**
     * A message that this version of the program cannot decode.
     *
     * @param sender the slot of the sender
     * @param sequence the sequence number of the message
     * @param fact whether the message is a {@link ClusterMessage.Fact}, which cannot be refused
     * @param reason why the message cannot be decoded
     */
    record Unreadable(int sender, int sequence, boolean fact, String reason)
        implements DecodeResult {}
  }
}
