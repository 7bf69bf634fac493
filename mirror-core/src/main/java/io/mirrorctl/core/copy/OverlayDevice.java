package io.mirrorctl.core.copy;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.BlockSizes;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.pool.SnapshotDescription;
import java.io.IOException;
import java.io.RandomAccessFile;
import java.lang.System.Logger.Level;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;

/**
 * A writable view of an image that never changes. Written blocks go to an <em>overlay</em>, which
 * is an unlinked file that disappears with this device. A file system can therefore replay its
 * journal on a snapshot.
 *
 * <p>Every failure is reported as {@link IoFailure#MEDIUM}, even a full overlay, because an
 * attachment would wait for a lack of space or an outage to end.
 */
public final class OverlayDevice implements BlockDevice {
  private static final System.Logger LOG = System.getLogger(OverlayDevice.class.getName());

  /** The size of the largest XFS log, and twice that of the largest default ext4 journal. */
  public static final long MAX_OVERLAY_BYTES = 2L << 30;

  private static final int MAX_REQUEST_BYTES = 32 << 20;
  private static final int ZEROING_BYTES = 256 << 10;

  /** The image below the overlay. Several threads read it concurrently. */
  public interface Image {
    /** Fills the remaining bytes of a buffer. */
    void read(long offset, ByteBuffer into) throws IOException;
  }

  private final SnapshotDescription snapshot;
  private final Image image;
  private final Path directory;
  private final long maxBytes;

  /** Unlike a channel, this file stays open when a thread is interrupted. */
  @GuardedBy("this")
  private final RandomAccessFile file;

  /** The index in the file of each block that has been written. No entry is ever removed. */
  @GuardedBy("this")
  private final Map<Long, Integer> slots = new HashMap<>();

  @GuardedBy("this")
  private final byte[] scratch = new byte[BLOCK_BYTES];

  /** The operations whose first failure has been logged. Programs see only an I/O error. */
  private final Set<String> logged = ConcurrentHashMap.newKeySet();

  private volatile boolean closed;

  /**
   * Creates an empty overlay in a directory. The overlay grows up to the given size, but always
   * leaves at least as much space free as it uses.
   */
  public OverlayDevice(SnapshotDescription snapshot, Image image, Path directory, long maxBytes)
      throws IOException {
    this.snapshot = snapshot;
    this.image = image;
    this.directory = directory;
    this.maxBytes = maxBytes;
    Path path = Files.createTempFile(directory, "overlay", null);
    try {
      file = new RandomAccessFile(path.toFile(), "rw");
    } finally {
      Files.delete(path);
    }
  }

  @Override
  public String name() {
    return snapshot.id().label();
  }

  @Override
  public long sizeBytes() {
    return snapshot.sizeBytes();
  }

  @Override
  public BlockSizes blockSizes() {
    return new BlockSizes(snapshot.sectorBytes(), BLOCK_BYTES, MAX_REQUEST_BYTES);
  }

  @Override
  public Set<DeviceFeature> features() {
    return Set.of();
  }

  @Override
  public void read(long offset, ByteBuffer into) throws IOException {
    check(offset, into.remaining(), MAX_REQUEST_BYTES);
    long end = offset + into.remaining();
    try {
      while (into.hasRemaining()) {
        long position = end - into.remaining();
        int unwritten = unwrittenBytes(position, end);
        if (unwritten > 0) {
          image.read(position, into.slice(into.position(), unwritten));
          into.position(into.position() + unwritten);
        } else {
          readWithinBlock(position, into);
        }
      }
    } catch (IOException e) {
      throw failure("read", e);
    }
  }

  /** Returns the length of the part of a range that precedes its first written block. */
  private synchronized int unwrittenBytes(long offset, long end) {
    long block = offset / BLOCK_BYTES;
    while (block * BLOCK_BYTES < end && !slots.containsKey(block)) {
      block++;
    }
    return (int) (Math.clamp(block * BLOCK_BYTES, offset, end) - offset);
  }

  private synchronized void readWithinBlock(long offset, ByteBuffer into) throws IOException {
    int start = (int) (offset % BLOCK_BYTES);
    load(offset / BLOCK_BYTES);
    into.put(scratch, start, Math.min(into.remaining(), BLOCK_BYTES - start));
  }

  @GuardedBy("this")
  private void load(long block) throws IOException {
    Integer slot = slots.get(block);
    if (slot == null) {
      image.read(block * BLOCK_BYTES, ByteBuffer.wrap(scratch));
    } else {
      file.seek((long) slot * BLOCK_BYTES);
      file.readFully(scratch);
    }
  }

  @Override
  public synchronized void write(long offset, ByteBuffer from, Set<WriteOption> options)
      throws IOException {
    check(offset, from.remaining(), MAX_REQUEST_BYTES);
    long end = offset + from.remaining();
    long limit = Math.min(maxBytes, (usedBytes() + directory.toFile().getUsableSpace()) / 2);
    try {
      while (from.hasRemaining()) {
        writeWithinBlock(end - from.remaining(), from, limit);
      }
    } catch (IOException e) {
      throw failure("write", e);
    }
  }

  @GuardedBy("this")
  private void writeWithinBlock(long offset, ByteBuffer from, long limit) throws IOException {
    long block = offset / BLOCK_BYTES;
    if (!slots.containsKey(block) && usedBytes() + BLOCK_BYTES > limit) {
      throw new IOException(
          "its temporary overlay is full at %d bytes; %screate a writable copy with mirrorctl create NAME --from %s"
              .formatted(
                  usedBytes(),
                  limit < maxBytes ? "free space in " + directory + ", or " : "",
                  name()));
    }
    int start = (int) (offset % BLOCK_BYTES);
    int length = Math.min(from.remaining(), BLOCK_BYTES - start);
    if (length < BLOCK_BYTES) {
      load(block);
    }
    from.get(scratch, start, length);
    int slot = slots.getOrDefault(block, slots.size());
    file.seek((long) slot * BLOCK_BYTES);
    file.write(scratch);
    slots.put(block, slot);
  }

  @GuardedBy("this")
  private long usedBytes() {
    return (long) slots.size() * BLOCK_BYTES;
  }

  @Override
  public void writeZeroes(long offset, long length, Set<WriteOption> options) throws IOException {
    check(offset, length, Long.MAX_VALUE);
    ByteBuffer zeroes = ByteBuffer.allocate((int) Math.min(length, ZEROING_BYTES));
    for (long done = 0; done < length; done += ZEROING_BYTES) {
      write(offset + done, zeroes.slice(0, (int) Math.min(length - done, ZEROING_BYTES)));
    }
  }

  @Override
  public void discard(long offset, long length, Set<WriteOption> options) throws IOException {
    check(offset, length, Long.MAX_VALUE);
  }

  /** Syncs nothing, because the overlay does not outlive this process. */
  @Override
  public void flush() throws IOException {
    check(0, 0, 0);
  }

  private void check(long offset, long length, long maxLength) throws DeviceException {
    if (closed) {
      throw new DeviceException(IoFailure.CLOSED, name() + " has been detached");
    }
    if (offset < 0
        || length < 0
        || length > Math.min(maxLength, sizeBytes() - offset)
        || (offset | length) % snapshot.sectorBytes() != 0) {
      throw new DeviceException(
          IoFailure.INVALID,
          "%s: the request for %d bytes at %d is unaligned, too long or outside the device"
              .formatted(name(), length, offset));
    }
  }

  private DeviceException failure(String operation, IOException cause) {
    if (logged.add(operation)) {
      LOG.log(
          Level.WARNING,
          "{0}: a {1} of the attached snapshot has failed: {2}",
          name(),
          operation,
          cause.getMessage());
    }
    return new DeviceException(IoFailure.MEDIUM, name() + ": " + cause.getMessage(), cause)
        .selfExplanatory();
  }

  /** Discards the overlay. The image stays open. */
  @Override
  public synchronized void close() throws IOException {
    closed = true;
    file.close();
  }
}
