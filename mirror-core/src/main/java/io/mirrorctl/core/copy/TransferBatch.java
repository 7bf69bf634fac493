package io.mirrorctl.core.copy;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.checksum.BlockChecksums;
import io.mirrorctl.core.checksum.ChecksumFunction;
import java.io.IOException;
import java.nio.BufferUnderflowException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.zip.DataFormatException;
import java.util.zip.Deflater;
import java.util.zip.Inflater;

/**
 * The encoding in which the changes of a snapshot travel to a replica; see
 * docs/protocols/replicas.md. A <em>batch</em> is a sequence of entries, which may be compressed.
 * The decoder treats its input as hostile.
 */
public final class TransferBatch {
  /** The limit for a batch, before and after compression. */
  public static final int MAX_BYTES = 3 << 19;

  /** The limit for the blocks of one entry. */
  static final int MAX_BLOCKS = 64;

  private static final int FULL_BYTES = 1 << 20;
  private static final int SAMPLE_BYTES = 1024;
  private static final int SAMPLES = 8;

  private static final byte PLAIN = 0;
  private static final byte DEFLATED = 1;

  private static final byte DATA = 1;
  private static final byte ZEROES = 2;
  private static final byte CHECKSUMS = 3;

  /** A run of whole blocks. */
  sealed interface Entry {
    long offset();

    int length();
  }

  /** Blocks that match the checksums with which they arrived. */
  record Data(long offset, ByteBuffer data) implements Entry {
    @Override
    public int length() {
      return data.limit();
    }
  }

  record Zeroes(long offset, int length) implements Entry {}

  /** A part of the snapshot's manifest. */
  record Checksums(long offset, int length, BlockChecksums values) implements Entry {}

  /** The receiver of encoded batches. */
  @FunctionalInterface
  public interface Sink {
    void accept(byte[] batch) throws IOException;
  }

  private TransferBatch() {}

  /** Collects entries, and passes each full batch on. Threading: one thread. */
  static final class Writer {
    private final Sink sink;
    private final int fullBytes;
    private final ByteBuffer entries = ByteBuffer.allocate(MAX_BYTES);

    /** Creates a writer whose batches have about the given size, or 1 MiB if that is less. */
    Writer(Sink sink, long preferredBytes) {
      this.sink = sink;
      this.fullBytes = Math.clamp(preferredBytes, 1, FULL_BYTES);
    }

    void data(long offset, ByteBuffer data, BlockChecksums checksums) throws IOException {
      putHeader(DATA, offset, data.remaining());
      putChecksums(offset, data.remaining(), checksums);
      entries.put(data.duplicate());
      flushIfFull();
    }

    void zeroes(long offset, int length) throws IOException {
      putHeader(ZEROES, offset, length);
      flushIfFull();
    }

    void checksums(long offset, int length, BlockChecksums checksums) throws IOException {
      putHeader(CHECKSUMS, offset, length);
      putChecksums(offset, length, checksums);
      flushIfFull();
    }

    private void putHeader(byte kind, long offset, int length) {
      entries.put(kind).putLong(offset / BLOCK_BYTES).put((byte) (length / BLOCK_BYTES));
    }

    private void putChecksums(long offset, int length, BlockChecksums checksums) {
      for (long at = offset; at < offset + length; at += BLOCK_BYTES) {
        entries.putInt(checksums.get(at / BLOCK_BYTES));
      }
    }

    private void flushIfFull() throws IOException {
      if (entries.position() >= fullBytes) {
        flush();
      }
    }

    void flush() throws IOException {
      if (entries.position() > 0) {
        byte[] batch = encode(entries.flip());
        entries.clear();
        sink.accept(batch);
      }
    }
  }

  private static byte[] encode(ByteBuffer entries) {
    ByteBuffer batch = ByteBuffer.allocate(1 + entries.limit());
    if (seemsCompressible(entries) && deflate(entries.duplicate(), batch.put(DEFLATED))) {
      return Arrays.copyOf(batch.array(), batch.position());
    }
    return batch.clear().put(PLAIN).put(entries).array();
  }

  /** Deflating encrypted or compressed data would limit a transfer to about 50 MB/s. */
  private static boolean seemsCompressible(ByteBuffer entries) {
    int step = entries.limit() / SAMPLES;
    if (step < SAMPLE_BYTES) {
      return true;
    }
    ByteBuffer sample = ByteBuffer.allocate(SAMPLES * SAMPLE_BYTES);
    for (int index = 0; index < SAMPLES; index++) {
      sample.put(entries.slice(index * step, SAMPLE_BYTES));
    }
    return deflate(sample.flip(), ByteBuffer.allocate(sample.limit() * 9 / 10));
  }

  /** Returns whether the result fits. */
  private static boolean deflate(ByteBuffer from, ByteBuffer into) {
    try (var deflater = new Deflater(Deflater.BEST_SPEED)) {
      deflater.setInput(from);
      deflater.finish();
      while (into.hasRemaining() && !deflater.finished()) {
        int _ = deflater.deflate(into);
      }
      return deflater.finished();
    }
  }

  /**
   * Decodes a batch, and verifies its data.
   *
   * @param from the offset before which no entry may begin
   * @param end the offset after which no entry may end
   * @return the entries, whose ranges ascend and do not overlap
   */
  static List<Entry> decode(byte[] batch, long from, long end) throws IOException {
    try {
      ByteBuffer in = ByteBuffer.wrap(batch);
      ByteBuffer bytes =
          switch (in.get()) {
            case PLAIN -> in;
            case DEFLATED -> inflate(in);
            default -> throw malformed("its compression is unknown");
          };
      List<Entry> entries = new ArrayList<>();
      for (long position = from; bytes.hasRemaining(); ) {
        Entry entry = decodeEntry(bytes, position, end);
        position = entry.offset() + entry.length();
        entries.add(entry);
      }
      return entries;
    } catch (BufferUnderflowException e) {
      throw new IOException("the source has sent a truncated batch", e);
    }
  }

  private static ByteBuffer inflate(ByteBuffer in) throws IOException {
    try (var inflater = new Inflater()) {
      ByteBuffer out = ByteBuffer.allocate(MAX_BYTES);
      inflater.setInput(in);
      int _ = inflater.inflate(out);
      if (!inflater.finished() || in.hasRemaining()) {
        throw malformed("it is too long, or its compressed data is incomplete");
      }
      return out.flip();
    } catch (DataFormatException e) {
      throw new IOException("the source has sent a batch that cannot be decompressed", e);
    }
  }

  private static Entry decodeEntry(ByteBuffer in, long from, long end) throws IOException {
    byte kind = in.get();
    long first = in.getLong();
    int blocks = in.get();
    if (blocks < 1
        || blocks > MAX_BLOCKS
        || first < from / BLOCK_BYTES
        || first > end / BLOCK_BYTES - blocks) {
      throw malformed("%d blocks at block %d are out of place".formatted(blocks, first));
    }
    long offset = first * BLOCK_BYTES;
    int length = blocks * BLOCK_BYTES;
    return switch (kind) {
      case DATA -> decodeData(in, offset, length);
      case ZEROES -> new Zeroes(offset, length);
      case CHECKSUMS -> new Checksums(offset, length, decodeChecksums(in, offset, length));
      default -> throw malformed("an entry has the unknown type " + kind);
    };
  }

  private static BlockChecksums decodeChecksums(ByteBuffer in, long offset, int length)
      throws IOException {
    BlockChecksums checksums = BlockChecksums.none(SectorRange.coveringBytes(offset, length));
    for (long block = checksums.firstBlock(); block < checksums.endBlock(); block++) {
      checksums.set(block, in.getInt());
    }
    if (!checksums.isComplete()) {
      throw malformed("a block has no checksum");
    }
    return checksums;
  }

  private static Data decodeData(ByteBuffer in, long offset, int length) throws IOException {
    BlockChecksums checksums = decodeChecksums(in, offset, length);
    if (in.remaining() < length) {
      throw malformed("it ends within a block");
    }
    ByteBuffer data = in.slice(in.position(), length);
    in.position(in.position() + length);
    for (int at = 0; at < length; at += BLOCK_BYTES) {
      long block = (offset + at) / BLOCK_BYTES;
      if (!ChecksumFunction.matches(checksums.get(block), data.slice(at, BLOCK_BYTES))) {
        throw malformed("block %d does not match its checksum".formatted(block));
      }
    }
    return new Data(offset, data);
  }

  static IOException malformed(String why) {
    return new IOException("the source has sent an invalid batch: " + why);
  }
}
