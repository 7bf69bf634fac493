package io.mirrorctl.cli.soak;

import com.google.common.primitives.ImmutableLongArray;
import java.nio.ByteBuffer;
import java.util.HexFormat;
import java.util.concurrent.atomic.AtomicLongArray;

/**
 * A record of what one client wrote to each block, and of what a read may return. Every write of a
 * block carries a higher sequence number than the previous write, and only one write of a block is
 * in flight at a time. A read through any node must return the last acknowledged sequence number or
 * a newer number that was sent. A read must never return an older number than an earlier read
 * returned.
 *
 * <p>The blocks are striped across the array, so that each chunk of the bitmap contains blocks of
 * several clients.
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
  public record Write(int first, ImmutableLongArray numbers) {}

  /** Assigns the sequence numbers for a write. Must be called before the write is sent. */
  public Write write(int first, int count) {
    long[] numbers = new long[count];
    for (int i = 0; i < count; i++) {
      numbers[i] = sent.incrementAndGet(first + i);
    }
    return new Write(first, ImmutableLongArray.copyOf(numbers));
  }

  /**
   * Returns the data to send. Each sector is filled with repetitions of its sector number and the
   * sequence number.
   */
  public byte[] data(Write write) {
    ByteBuffer data = ByteBuffer.allocate(write.numbers.length() * BLOCK);
    long start = offset(write.first) / SECTOR;
    while (data.hasRemaining()) {
      long number = write.numbers.get(data.position() / BLOCK);
      long sector = start + data.position() / SECTOR;
      data.putLong(MAGIC).putLong(number).putLong(sector).putLong(~number ^ sector);
    }
    return data.array();
  }

  /** Records that a node has acknowledged the write. */
  public void acknowledged(Write write) {
    for (int i = 0; i < write.numbers.length(); i++) {
      acknowledged.accumulateAndGet(write.first + i, write.numbers.get(i), Math::max);
    }
  }

  /**
   * Returns, for each sector, the oldest write (by sequence number) that a read may return if it
   * starts now.
   */
  public Floor floor(int first, int count) {
    long[] numbers = new long[count * SECTORS];
    for (int i = 0; i < numbers.length; i++) {
      numbers[i] = Math.max(acknowledged.get(first + i / SECTORS), seen.get(first * SECTORS + i));
    }
    return new Floor(first, ImmutableLongArray.copyOf(numbers));
  }

  /** The oldest sequence number that each sector may hold. */
  public record Floor(int first, ImmutableLongArray numbers) {}

  /**
   * Verifies the data from a read.
   *
   * @param floor the oldest permitted sequence numbers, obtained before the read started
   * @param through the node through which the data was read, for the error message
   * @throws GuaranteeViolation if the data is incorrect
   */
  public void check(Floor floor, byte[] found, String through) {
    ByteBuffer data = ByteBuffer.wrap(found);
    for (int i = 0; i < floor.numbers.length(); i++) {
      int block = floor.first + i / SECTORS;
      long sector = offset(floor.first) / SECTOR + i;
      long number = number(data.slice(i * SECTOR, SECTOR), sector, through);
      if (number < floor.numbers.get(i) || number > sent.get(block)) {
        throw new GuaranteeViolation(
            "%s: sector %d holds write %d of block %d; write %d was already"
                + " acknowledged or read, and write %d was the last one sent",
            through, sector, number, block, floor.numbers.get(i), sent.get(block));
      }
      seen.accumulateAndGet(floor.first * SECTORS + i, number, Math::max);
    }
  }

  private static long number(ByteBuffer data, long sector, String through) {
    long number = data.getLong(8);
    for (int at = 0; at < SECTOR; at += TAG_BYTES) {
      boolean tag =
          number == 0
              ? data.getLong(at) == 0
                  && data.getLong(at + 8) == 0
                  && data.getLong(at + 16) == 0
                  && data.getLong(at + 24) == 0
              : data.getLong(at) == MAGIC
                  && data.getLong(at + 8) == number
                  && data.getLong(at + 16) == sector
                  && data.getLong(at + 24) == (~number ^ sector);
      if (!tag) {
        byte[] bytes = new byte[TAG_BYTES];
        data.get(at, bytes);
        throw new GuaranteeViolation(
            "%s: sector %d does not hold a complete write; at byte %d %s",
            through, sector, at, HexFormat.of().formatHex(bytes));
      }
    }
    return number;
  }
}
