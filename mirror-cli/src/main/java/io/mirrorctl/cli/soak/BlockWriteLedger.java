package io.mirrorctl.cli.soak;

import com.google.common.primitives.ImmutableLongArray;
import java.nio.ByteBuffer;
import java.util.HexFormat;
import java.util.concurrent.atomic.AtomicLongArray;

/**
 * A record of what one client wrote to each block, which determines the data that a read is allowed
 * to return. Every write of a block carries a higher sequence number than the previous write, and
 * only one write of a block is in flight at a time. A read through any node must return the
 * sequence number of the last acknowledged write, or that of a later write that was sent. A read
 * must never return an older number than an earlier read returned.
 *
 * <p>The blocks of different clients are interleaved across the array, so that each chunk of the
 * bitmap contains blocks of several clients.
 *
 * <p>Threading: any thread.
 */
public final class BlockWriteLedger {
  /** The size of a block in bytes. */
  public static final int BLOCK = 4096;

  /** The number of adjacent blocks that belong to one client. */
  public static final int STRIPE_BLOCKS = 16;

  private static final int SECTOR = 512;
  private static final int SECTORS = BLOCK / SECTOR;
  private static final int TAG_BYTES = 32;
  private static final long MAGIC = 0x6e756d6265720a00L;

  private final int client;
  private final int clients;
  private final AtomicLongArray sent;
  private final AtomicLongArray acknowledged;
  private final AtomicLongArray seen;

  /**
   * Creates an empty ledger.
   *
   * @param client the index of the client that owns the blocks, counted from 0
   * @param clients the number of clients that have stripes in the array
   */
  public BlockWriteLedger(int client, int clients, int blocks) {
    if (blocks % STRIPE_BLOCKS != 0) {
      throw new IllegalArgumentException(
          "the block count is not a multiple of the stripe size: " + blocks);
    }
    this.client = client;
    this.clients = clients;
    sent = new AtomicLongArray(blocks);
    acknowledged = new AtomicLongArray(blocks);
    seen = new AtomicLongArray(blocks * SECTORS);
  }

  /** Returns the number of blocks that the client owns. */
  public int blocks() {
    return sent.length();
  }

  /** Returns the byte offset of a block in the array. */
  public long offset(int block) {
    long stripe = (long) (block / STRIPE_BLOCKS) * clients + client;
    return (stripe * STRIPE_BLOCKS + block % STRIPE_BLOCKS) * BLOCK;
  }

  /** A write of some blocks of one stripe, with the sequence number for each block. */
  public record Write(int first, ImmutableLongArray sequences) {}

  /** Assigns the sequence numbers for a write. Must be called before the write is sent. */
  public Write beginWrite(int first, int count) {
    long[] sequences = new long[count];
    for (int i = 0; i < count; i++) {
      sequences[i] = sent.incrementAndGet(first + i);
    }
    return new Write(first, ImmutableLongArray.copyOf(sequences));
  }

  /**
   * Returns the data to send. Each sector is filled with repetitions of its sector number and the
   * sequence number.
   */
  public byte[] data(Write write) {
    ByteBuffer data = ByteBuffer.allocate(write.sequences.length() * BLOCK);
    long start = offset(write.first) / SECTOR;
    while (data.hasRemaining()) {
      long number = write.sequences.get(data.position() / BLOCK);
      long sector = start + data.position() / SECTOR;
      data.putLong(MAGIC).putLong(number).putLong(sector).putLong(~number ^ sector);
    }
    return data.array();
  }

  /** Records that a node has acknowledged the write. */
  public void acknowledge(Write write) {
    for (int i = 0; i < write.sequences.length(); i++) {
      acknowledged.accumulateAndGet(write.first + i, write.sequences.get(i), Math::max);
    }
  }

  /** Returns the lowest valid sequence number of each sector for a read that starts now. */
  public Floor floor(int first, int count) {
    long[] sequences = new long[count * SECTORS];
    for (int i = 0; i < sequences.length; i++) {
      sequences[i] = Math.max(acknowledged.get(first + i / SECTORS), seen.get(first * SECTORS + i));
    }
    return new Floor(first, ImmutableLongArray.copyOf(sequences));
  }

  /** The lowest sequence number that a read is allowed to return for each sector. */
  public record Floor(int first, ImmutableLongArray sequences) {}

  /**
   * Verifies the data from a read.
   *
   * @param floor the oldest permitted sequence numbers, obtained before the read started
   * @param nodeName the node through which the data was read, for the error message
   * @throws GuaranteeViolation if the data is incorrect
   */
  public void check(Floor floor, byte[] found, String nodeName) {
    ByteBuffer data = ByteBuffer.wrap(found);
    for (int i = 0; i < floor.sequences.length(); i++) {
      int block = floor.first + i / SECTORS;
      long sector = offset(floor.first) / SECTOR + i;
      long number = decodeSequence(data.slice(i * SECTOR, SECTOR), sector, nodeName);
      if (number < floor.sequences.get(i) || number > sent.get(block)) {
        throw new GuaranteeViolation(
            "%s: sector %d holds write %d of block %d; write %d was already"
                + " acknowledged or read, and write %d was the last one sent",
            nodeName, sector, number, block, floor.sequences.get(i), sent.get(block));
      }
      seen.accumulateAndGet(floor.first * SECTORS + i, number, Math::max);
    }
  }

  private static long decodeSequence(ByteBuffer data, long sector, String nodeName) {
    long number = data.getLong(8);
    for (int at = 0; at < SECTOR; at += TAG_BYTES) {
      boolean valid =
          number == 0
              ? data.getLong(at) == 0
                  && data.getLong(at + 8) == 0
                  && data.getLong(at + 16) == 0
                  && data.getLong(at + 24) == 0
              : data.getLong(at) == MAGIC
                  && data.getLong(at + 8) == number
                  && data.getLong(at + 16) == sector
                  && data.getLong(at + 24) == (~number ^ sector);
      if (!valid) {
        byte[] bytes = new byte[TAG_BYTES];
        data.get(at, bytes);
        throw new GuaranteeViolation(
            "%s: sector %d does not hold a complete write; at byte %d %s",
            nodeName, sector, at, HexFormat.of().formatHex(bytes));
      }
    }
    return number;
  }
}
