package io.mirrorctl.it;

import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.atomic.AtomicLong;

/**
 * A record of what clients wrote to an array and which writes were acknowledged. It decides which
 * contents are valid after a crash.
 *
 * <p>A completed write is durable. If the node has its write cache on, that needs FUA, or a later
 * successful flush. A block may contain the data of any write that no durable write has superseded.
 * A write supersedes another if it was sent after the other had completed. Writes that were in
 * flight concurrently may take effect in either order, sector by sector.
 *
 * <p>Threading: may be used from any thread.
 */
final class WriteLedger {
  static final int SECTOR = 512;
  static final int BLOCK = 4096;
  private static final int SECTORS = BLOCK / SECTOR;
  private static final long MAGIC = 0x6c65646765720a00L;
  private static final int TAG_BYTES = 32;

  /** The content of a sector that has never been written or has been zeroed. */
  static final long ZERO = 0;

  private final List<List<Write>> writes = new ArrayList<>();
  private final long[] base;
  private final boolean writeCache;
  private final AtomicLong clock = new AtomicLong();
  private final AtomicLong sequence = new AtomicLong(ZERO);
  private final AtomicLong flushed = new AtomicLong();

  /** A write that is in flight or has completed. Times are on this ledger's own clock. */
  static final class Write {
    private final long content;
    private final int first;
    private final int blocks;
    private final long sent;
    private volatile long completed = Long.MAX_VALUE;
    private volatile boolean durable;

    private Write(long content, int first, int blocks, long sent) {
      this.content = content;
      this.first = first;
      this.blocks = blocks;
      this.sent = sent;
    }

    long offset() {
      return (long) first * BLOCK;
    }

    int length() {
      return blocks * BLOCK;
    }

    /**
     * Returns the data to send. Each sector contains the number of the write and its own sector
     * number, repeated.
     */
    byte[] data() {
      ByteBuffer data = ByteBuffer.allocate(length());
      while (data.hasRemaining()) {
        long sector = offset() / SECTOR + data.position() / SECTOR;
        data.putLong(MAGIC).putLong(content).putLong(sector).putLong(~content ^ sector);
      }
      return data.array();
    }
  }

  /** Creates a ledger for a node that has its default settings, and therefore writes through. */
  WriteLedger(long sizeBytes) {
    this(sizeBytes, false);
  }

  WriteLedger(long sizeBytes, boolean writeCache) {
    this.writeCache = writeCache;
    int blocks = Math.toIntExact(sizeBytes / BLOCK);
    for (int block = 0; block < blocks; block++) {
      writes.add(new ArrayList<>(0));
    }
    base = new long[blocks * SECTORS];
  }

  int blocks() {
    return writes.size();
  }

  /** Registers a write. Call this before the write is sent. */
  Write write(int first, int count) {
    return register(sequence.incrementAndGet(), first, count);
  }

  /** Registers a write of zeros. Call this before the request is sent. */
  Write zero(int first, int count) {
    return register(ZERO, first, count);
  }

  private Write register(long content, int first, int count) {
    Write write;
    synchronized (this) {
      write = new Write(content, first, count, clock.incrementAndGet());
      for (int block = first; block < first + count; block++) {
        writes.get(block).add(write);
      }
    }
    return write;
  }

  /** Records that a write has completed. Call this when the reply has arrived. */
  void completed(Write write, boolean fua) {
    write.durable = fua || !writeCache;
    write.completed = clock.incrementAndGet();
  }

  /** Returns the value to pass to {@link #flushed}. Call this before a flush is sent. */
  long beforeFlush() {
    return clock.incrementAndGet();
  }

  /** Records that a flush has completed. */
  void flushed(long since) {
    flushed.accumulateAndGet(since, Math::max);
  }

  /** Returns the number of durable writes that can now be verified. */
  synchronized long durableWrites() {
    return writes.stream().flatMap(List::stream).distinct().filter(this::isDurable).count();
  }

  /** Waits until there is a durable write, and fails after the time limit. */
  void awaitDurableWrite(Duration limit) throws InterruptedException {
    long end = System.nanoTime() + limit.toNanos();
    while (durableWrites() == 0) {
      if (System.nanoTime() - end > 0) {
        throw new AssertionError("no write was answered as durable within " + limit);
      }
      Thread.sleep(5);
    }
  }

  private boolean isDurable(Write write) {
    return write.completed != Long.MAX_VALUE && (write.durable || write.completed < flushed.get());
  }

  /**
   * Returns the errors in the content of the array as found after a crash, with one line for each
   * bad block and at most twenty lines.
   *
   * @param contents the content of each sector, as returned by {@link #contents}
   */
  synchronized List<String> violations(long[] contents) {
    var violations = new ArrayList<String>();
    for (int sector = 0; sector < contents.length && violations.size() < 20; sector++) {
      int block = sector / SECTORS;
      if (!isAcceptable(block, sector, contents[sector])) {
        violations.add(
            "sector %d holds write %d; was %d before; writes: %s"
                .formatted(sector, contents[sector], base[sector], history(block)));
        sector = (block + 1) * SECTORS - 1;
      }
    }
    return violations;
  }

  /** Returns the value to pass to {@link #readViolations}. Call this before a read is sent. */
  long beforeRead() {
    return clock.incrementAndGet();
  }

  /**
   * Returns the errors in the data of a read. Only blocks that were not written during the read are
   * checked. They must contain the last acknowledged write, whether or not it is durable.
   */
  synchronized List<String> readViolations(long since, int first, byte[] data) {
    var wrong = new ArrayList<String>();
    for (int at = 0; at < data.length / BLOCK; at++) {
      int block = first + at;
      if (writes.get(block).stream().allMatch(write -> write.completed < since)) {
        byte[] found = Arrays.copyOfRange(data, at * BLOCK, (at + 1) * BLOCK);
        long[] contents = contents(found, (long) block * SECTORS);
        for (int i = 0; i < SECTORS; i++) {
          if (!isLast(block, block * SECTORS + i, contents[i])) {
            wrong.add(
                "sector %d of block %d was read as write %d, after %d; writes: %s"
                    .formatted(i, block, contents[i], since, history(block)));
          }
        }
      }
    }
    return wrong;
  }

  private boolean isLast(int block, int sector, long content) {
    List<Write> blockWrites = writes.get(block);
    return blockWrites.isEmpty()
        ? content == base[sector]
        : blockWrites.stream()
            .filter(write -> write.content == content)
            .anyMatch(
                write -> blockWrites.stream().noneMatch(other -> write.completed < other.sent));
  }

  private boolean isAcceptable(int block, int sector, long content) {
    List<Write> blockWrites = writes.get(block);
    boolean asBefore = content == base[sector] && blockWrites.stream().noneMatch(this::isDurable);
    return asBefore
        || blockWrites.stream()
            .filter(write -> write.content == content)
            .anyMatch(write ->
                blockWrites.stream().noneMatch(w -> isDurable(w) && write.completed < w.sent));
  }

  private List<String> history(int block) {
    return writes.get(block).stream()
        .map(w ->
            "%d (sent %d, completed %s%s)"
                .formatted(
                    w.content,
                    w.sent,
                    w.completed == Long.MAX_VALUE ? "never" : w.completed,
                    isDurable(w) ? ", durable" : ""))
        .toList();
  }

  /** Accepts the given content as the durable baseline, and discards earlier writes. */
  synchronized void resetBaseline(long[] contents) {
    System.arraycopy(contents, 0, base, 0, base.length);
    writes.forEach(List::clear);
  }

  /**
   * Returns the number of the write that each sector contains.
   *
   * @throws AssertionError if a sector contains anything other than one complete write or zeros
   */
  static long[] contents(byte[] array, long firstSector) {
    ByteBuffer data = ByteBuffer.wrap(array);
    long[] contents = new long[array.length / SECTOR];
    for (int i = 0; i < contents.length; i++) {
      ByteBuffer sector = data.slice(i * SECTOR, SECTOR);
      long content = sector.getLong(8);
      long number = firstSector + i;
      boolean whole = true;
      for (int at = 0; at < SECTOR; at += TAG_BYTES) {
        whole &= isTag(sector, at, content, number);
      }
      if (!whole) {
        byte[] bytes = new byte[TAG_BYTES];
        sector.get(0, bytes);
        throw new AssertionError(
            "sector %d holds no whole write; it begins with %s"
                .formatted(number, java.util.HexFormat.of().formatHex(bytes)));
      }
      contents[i] = content;
    }
    return contents;
  }

  private static boolean isTag(ByteBuffer sector, int at, long content, long number) {
    return content == ZERO
        ? sector.getLong(at) == 0
            && sector.getLong(at + 8) == 0
            && sector.getLong(at + 16) == 0
            && sector.getLong(at + 24) == 0
        : sector.getLong(at) == MAGIC
            && sector.getLong(at + 8) == content
            && sector.getLong(at + 16) == number
            && sector.getLong(at + 24) == (~content ^ number);
  }
}
