package io.mirrorctl.core.array.internal.atomic;

import static io.mirrorctl.core.array.internal.member.IoTask.uninterruptibly;

import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.internal.io.ArrayIoHalter;
import io.mirrorctl.core.array.internal.io.ArrayIoPath;
import io.mirrorctl.core.array.internal.io.AtomicWriteExecutor;
import io.mirrorctl.core.array.internal.io.DamagedDataException;
import io.mirrorctl.core.array.internal.io.RangeLock;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.ClientLivenessCheck;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.UnfinishedWriteException;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.RedoArea;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.ByteBuffer;
import java.util.Optional;

/**
 * The implementation of atomic writes. An atomic write takes effect completely or not at all. This
 * guarantee holds for every reader, on every member, and after a power failure.
 *
 * <p>An atomic write stores the data in the array's {@link RedoArea}, writes the data in place, and
 * then clears the redo record. Each step is durable before the next one begins. The range stays
 * locked until the record is cleared, because a replay of the write could otherwise overwrite newer
 * data.
 *
 * <p>An atomic write first reads the old content of its range, so that the old content can be
 * restored after a failure. The write therefore fails if a block in its range is unreadable on all
 * members. An ordinary write to the unreadable block makes atomic writes possible again.
 */
public final class AtomicWrites implements AtomicWriteExecutor {
  private static final System.Logger LOG = System.getLogger(AtomicWrites.class.getName());

  /**
   * A client liveness check that always passes. With this check, an atomic write that has started
   * completes even if its client disconnects.
   */
  private static final ClientLivenessCheck ALWAYS_LIVE = new ClientLivenessCheck(() -> true);

  private final RedoAreaReservation redo;
  private final String name;
  private final RangeLock rangeLock;
  private final ArrayIoHalter halter;
  private final ClusterPort cluster;
  private final Env env;
  private final ArrayIoPath ioPath;
  private final AlignedBuffers buffers = AlignedBuffers.shared();
  private final int ownSlot;

  public AtomicWrites(
      RedoAreaReservation redo,
      String name,
      RangeLock rangeLock,
      ArrayIoHalter halter,
      ClusterPort cluster,
      Env env,
      ArrayIoPath ioPath) {
    this.redo = redo;
    this.name = name;
    this.rangeLock = rangeLock;
    this.halter = halter;
    this.cluster = cluster;
    this.env = env;
    this.ioPath = ioPath;
    this.ownSlot = cluster.slot();
  }

  @Override
  public boolean isSupported() {
    return redo.usableArea().isPresent();
  }

  /** See {@link io.mirrorctl.core.block.BlockDevice#writeAtomically}. */
  @Override
  public void write(long offset, ByteBuffer from) throws IOException {
    int length = from.remaining();
    ioPath.checkRequest(offset, length);
    RedoArea area = redo.usableArea().orElseThrow(this::noRedoAreaError);
    if (length == 0) {
      return;
    }
    ioPath.readIntegrity().verifyBeforeWrite(offset, length);
    while (!write(offset, from, area)) {
      // A member with larger sectors has been added, so the write is retried.
    }
    ioPath.afterWrite(offset, length);
    from.position(from.limit());
  }

  /**
   * Attempts the write. Returns false and writes nothing if the range is no longer aligned to whole
   * sectors.
   */
  private boolean write(long offset, ByteBuffer from, RedoArea area) throws IOException {
    int length = from.remaining();
    long start = ioPath.alignDown(offset);
    int span = (int) (ioPath.alignUp(offset + length) - start);
    if (span > area.maxWriteBytes()) {
      throw new DeviceException(
          IoFailure.INVALID,
          "%s: an atomic write of %d bytes is too large; the maximum is %d bytes"
              .formatted(name, length, area.maxWriteBytes()));
    }
    RedoSlot redoSlot = redo.slot(area, ownSlot);
    try (var _ =
        rangeLock.acquire(ioPath.readIntegrity().rangeToLock(start, span), redoSlot.range())) {
      ioPath.checkNotStopping();
      // The redo area was released and may now be at a different location.
      if (!redo.usableArea().equals(Optional.of(area))) {
        throw noRedoAreaError();
      }
      if (!ioPath.isAligned(start, span)) {
        return false;
      }
      writeLocked(redoSlot, start, span, (int) (offset - start), from);
      return true;
    }
  }

  /**
   * Performs the write. The caller must hold the range locks. Buffers are allocated only in this
   * method, so writes that wait for the locks use no memory.
   *
   * @param skip the number of unchanged bytes between the start of the span and the new data
   */
  private void writeLocked(RedoSlot redoSlot, long start, int span, int skip, ByteBuffer from)
      throws IOException {
    ByteBuffer old = buffers.acquire(span);
    ByteBuffer block = buffers.acquire(RedoArea.BLOCK_BYTES + span);
    try {
      Optional<ByteBuffer> previous = readOld(start, old, from.remaining() == span);
      previous.ifPresent(data -> block.put(RedoArea.BLOCK_BYTES, data, 0, span));
      block.put(RedoArea.BLOCK_BYTES + skip, from, from.position(), from.remaining());
      ClientLivenessCheck.check();
      Void _ =
          ALWAYS_LIVE.run(() -> {
            write(redoSlot, start, block, previous);
            return null;
          });
    } finally {
      buffers.release(block);
      buffers.release(old);
    }
  }

  /** Returns the content of a range, or empty if it is damaged and the write replaces it all. */
  private Optional<ByteBuffer> readOld(long start, ByteBuffer into, boolean isReplaced)
      throws IOException {
    try {
      ioPath.read(start, into, true);
      return Optional.of(into.flip());
    } catch (DamagedDataException e) {
      if (!isReplaced) {
        throw e;
      }
      return Optional.empty();
    }
  }

  private DeviceException noRedoAreaError() {
    return new DeviceException(
        IoFailure.NOT_SUPPORTED, name + " has no redo area for atomic writes");
  }

  /**
   * Writes all of the data or none of it.
   *
   * @param block the buffer in the form that {@link RedoSlot#put} expects
   * @param old the previous content of the range, unless it is damaged. Writing damaged data back
   *     would give it a valid checksum
   */
  private void write(RedoSlot redoSlot, long start, ByteBuffer block, Optional<ByteBuffer> old)
      throws IOException {
    int span = block.limit() - RedoArea.BLOCK_BYTES;
    boolean journaled = false;
    try {
      uninterruptibly(() -> redoSlot.put(block, start, env.wallClock().millis()));
      journaled = true;
      ByteBuffer written = block.slice(RedoArea.BLOCK_BYTES, span);
      uninterruptibly(() -> ioPath.continueWrite(start, written));
    } catch (IOException e) {
      if (journaled && old.isEmpty()) {
        halt("an atomic write over damaged sectors could not be completed", e);
      } else if (journaled) {
        rollBack(start, old.get());
      }
      clearRecord(redoSlot);
      throw e;
    }
    clearRecord(redoSlot);
  }

  /** Rolls back a write that no in-sync member could complete. */
  private void rollBack(long start, ByteBuffer old) throws IOException {
    try {
      uninterruptibly(() -> ioPath.continueWrite(start, old));
    } catch (IOException e) {
      int half = (int) ioPath.alignDown(old.limit() / 2);
      if (half > 0) {
        rollBack(start, old.slice(0, half));
        rollBack(start + half, old.slice(half, old.limit() - half));
      } else if (!hasOldContent(start, old)) {
        halt("an atomic write could be neither completed nor rolled back", e);
      }
    }
  }

  /**
   * Returns whether the range still has its old content. A write that failed on an unwritable
   * sector might have changed nothing at all.
   */
  private boolean hasOldContent(long start, ByteBuffer old) {
    ByteBuffer onDisk = ByteBuffer.allocate(old.limit());
    try {
      uninterruptibly(() -> ioPath.read(start, onDisk.clear(), true));
      return onDisk.flip().equals(old);
    } catch (IOException e) {
      return false;
    }
  }

  /**
   * Clears the redo record so that no node replays the write. If the record cannot be cleared
   * reliably, this method halts the array to prevent further writes to the range.
   */
  private void clearRecord(RedoSlot redoSlot) throws IOException {
    try {
      uninterruptibly(redoSlot::clear);
    } catch (IOException e) {
      if (cluster.isShared()) {
        halt("the end of an atomic write could not be recorded on any disk", e);
      }
      LOG.log(
          Level.WARNING,
          "{0}: atomic writes are disabled until its LUN is unmapped and mapped again: {1}",
          name,
          e.getMessage());
      try {
        uninterruptibly(() -> redo.setValid(false));
      } catch (IOException disableFailure) {
        halt("the end of an atomic write could not be recorded on any disk", disableFailure);
      }
    }
  }

  private void halt(String reason, IOException cause) throws IOException {
    redo.suspendUse();
    String text = "%s: %s".formatted(reason, cause.getMessage());
    halter.halt(text + "; stop the array and assemble it again");
    throw cluster.isShared() ? new UnfinishedWriteException(text, cause) : cause;
  }
}
