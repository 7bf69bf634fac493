package io.mirrorctl.core.pool;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;
import static io.mirrorctl.core.pool.PieceScheduler.PIECE_BYTES;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.Holes;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.checksum.BlockChecksums;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.PoolException.Reason;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.time.Instant;
import java.util.Optional;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;
import org.jspecify.annotations.Nullable;

/**
 * One snapshot of one member, from its preparation until its files are kept or discarded. The
 * thread in {@link #run} does all I/O of the snapshot, so that no failure or delay reaches a
 * client's request: the snapshot is abandoned instead.
 *
 * <p>Threading: thread-safe.
 */
final class ImageBuilder {
  private static final System.Logger LOG = System.getLogger(ImageBuilder.class.getName());

  /** The longest time for which a snapshot delays a request. */
  static final Duration MAX_DELAY = Duration.ofSeconds(5);

  /** The time without requests after which the node that takes the snapshot counts as lost. */
  static final Duration EXPIRY = Duration.ofMinutes(5);

  /** The time of a clone also grows with the extents of the files that share its blocks. */
  static final int MAX_CLONED_PIECES = 256;

  private enum State {
    PREPARED,
    ACTIVE,
    COMPLETE,
    KEPT,
    ABANDONED
  }

  private final SnapshotId id;
  private final PreservingDevice member;
  private final long memberBytes;
  private final PreservedMetadata.Geometry geometry;
  private final int sectorBytes;
  private final ImageStorage storage;
  private final Env env;
  private final PieceScheduler pieces;
  private final ReentrantLock lock = new ReentrantLock();
  private final Condition changed = lock.newCondition();

  /** The state, which changes only under the lock. */
  private volatile State state = State.PREPARED;

  private volatile Instant time = Instant.EPOCH;
  private volatile long lastRequestNanos;
  private volatile long checksummedBytes;
  private volatile boolean checksumming;

  @GuardedBy("lock")
  private Optional<String> digest = Optional.empty();

  @GuardedBy("lock")
  private @Nullable PoolException failure;

  /** Whether the files have been closed, and removed unless they are kept. */
  @GuardedBy("lock")
  private boolean released;

  ImageBuilder(
      SnapshotId id,
      PreservingDevice member,
      PreservedMetadata.Geometry geometry,
      int sectorBytes,
      ImageStorage storage,
      Env env) {
    this.id = id;
    this.member = member;
    this.memberBytes = storage.scratch().sizeBytes();
    this.geometry = geometry;
    this.sectorBytes = sectorBytes;
    this.storage = storage;
    this.env = env;
    this.pieces = new PieceScheduler(memberBytes, env);
    this.lastRequestNanos = env.ticker().read();
  }

  SnapshotId id() {
    return id;
  }

  boolean isOf(PreservingDevice device) {
    return member.equals(device);
  }

  /** Builds the image, waits until it is kept or abandoned, and then runs {@code onReleased}. */
  void run(Runnable onReleased) {
    try {
      awaitEndOf(State.PREPARED);
      var metadata = new PreservedMetadata(geometry, storage.scratch());
      for (int piece = pieces.next(); piece != PieceScheduler.NONE; piece = pieces.next()) {
        checkActive();
        pieces.preserved(piece, preserve(piece, metadata));
      }
      checkActive();
      checksumming = true;
      storage.image().flush();
      complete(writeManifest(metadata.validChecksums()));
      awaitEndOf(State.COMPLETE);
    } catch (IOException e) {
      boolean isFull = DeviceException.kindOf(e) == IoFailure.NO_SPACE;
      abandon(isFull ? Reason.NO_SPACE : Reason.FAILED, String.valueOf(e.getMessage()));
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    } finally {
      abandon(Reason.FAILED, "its thread has stopped; see the log of the pool's host");
      release(onReleased);
    }
  }

  /** Preserves at least one piece, and returns the number of the piece after the preserved ones. */
  private int preserve(int piece, PreservedMetadata metadata) throws IOException {
    long start = (long) piece * PIECE_BYTES;
    long end = Math.min(memberBytes, start + PIECE_BYTES);
    // A piece that has changed since the activation is preserved already, so the hole is old
    // enough.
    long data = Math.min(memberBytes, Holes.nextData(member.file(), start));
    if (data >= end) {
      return Math.max(piece + 1, (int) (data / PIECE_BYTES));
    }
    if (start >= geometry.dataOffset() && end < geometry.dataEnd()) {
      // Every clone waits for the member's I/O in flight, so few large ones are much faster.
      long unchanged = (long) pieces.unpreservedFrom(piece, MAX_CLONED_PIECES) * PIECE_BYTES;
      long quick = storage.quickToClone(start, Math.min(unchanged, geometry.dataEnd() - start));
      end = Math.max(end, start + quick - quick % PIECE_BYTES);
    }
    long from = Math.clamp(geometry.dataOffset(), start, end);
    long to = Math.clamp(geometry.dataEnd(), start, end);
    if (start < from) {
      metadata.copy(member.file(), start, (int) (from - start));
    }
    if (from < to) {
      storage.cloneRange(from, from - geometry.dataOffset(), to - from);
    }
    if (to < end) {
      metadata.copy(member.file(), to, (int) (end - to));
    }
    return (int) Math.ceilDiv(end, PIECE_BYTES);
  }

  private String writeManifest(PreservedMetadata.ValidChecksums valid) throws IOException {
    var manifest =
        new ManifestWriter(
            storage.manifest(),
            new SnapshotDescription(id, geometry.array(), time, geometry.sizeBytes(), sectorBytes),
            valid.kind());
    var checksummer = new ImageChecksummer(storage.image(), valid.kind());
    for (int page = 0; page < valid.area().pages(); page++) {
      checkActive();
      SectorRange range = valid.area().rangeOf(page);
      if (valid.permitsZeroes(page)
          && checksummer.isHole(range.startBytes(), range.lengthBytes())) {
        manifest.appendZeroes(range.lengthBytes() / BLOCK_BYTES);
      } else {
        BlockChecksums checksums = valid.of(page);
        checksummer.complete(checksums);
        manifest.append(checksums);
      }
      checksummedBytes = range.startBytes() + range.lengthBytes();
    }
    return manifest.finish();
  }

  private void checkActive() throws IOException {
    if (nanosUntilExpiry() <= 0 || state != State.ACTIVE) {
      throw expired();
    }
  }

  private long nanosUntilExpiry() {
    return lastRequestNanos + EXPIRY.toNanos() - env.ticker().read();
  }

  private static IOException expired() {
    return new IOException(
        "no node has asked about it for %d minutes; try again".formatted(EXPIRY.toMinutes()));
  }

  private void awaitEndOf(State current) throws IOException, InterruptedException {
    lock.lock();
    try {
      while (state == current) {
        long left = nanosUntilExpiry();
        if (left <= 0) {
          throw expired();
        }
        env.await(lock, changed, left);
      }
    } finally {
      lock.unlock();
    }
  }

  private void complete(String result) {
    lock.lock();
    try {
      if (state == State.ACTIVE) {
        digest = Optional.of(result);
        enter(State.COMPLETE);
      }
    } finally {
      lock.unlock();
    }
  }

  @GuardedBy("lock")
  private void enter(State next) {
    state = next;
    changed.signalAll();
  }

  private void release(Runnable onReleased) {
    try {
      if (state == State.KEPT) {
        storage.close();
      } else {
        storage.discard();
      }
    } catch (IOException e) {
      LOG.log(
          Level.WARNING,
          "cannot release the files of snapshot {0}: {1}",
          id.label(),
          e.getMessage());
    } finally {
      onReleased.run();
      lock.lock();
      try {
        released = true;
        changed.signalAll();
      } finally {
        lock.unlock();
      }
    }
  }

  /** Implements {@link PoolImages#activate}. */
  void activate(Instant now) throws PoolException {
    lock.lock();
    try {
      if (state == State.PREPARED) {
        time = now;
        enter(State.ACTIVE);
      } else if (!time.equals(now)) {
        abandon(Reason.FAILED, "it was activated at two different times; try again");
      }
      onRequest();
    } finally {
      lock.unlock();
    }
  }

  /** Implements {@link PoolImages#progress}. */
  ImageProgress progress() throws PoolException {
    lock.lock();
    try {
      onRequest();
      return new ImageProgress(
          pieces.preservedBytes() + checksummedBytes, memberBytes + geometry.sizeBytes(), digest);
    } finally {
      lock.unlock();
    }
  }

  /** Exempts a complete image from being abandoned. */
  void keep() throws PoolException {
    lock.lock();
    try {
      onRequest();
      if (digest.isEmpty()) {
        throw new PoolException(
            Reason.INVALID,
            "snapshot %s of %s is not complete".formatted(id.label(), member.name()));
      }
      enter(State.KEPT);
    } finally {
      lock.unlock();
    }
  }

  @GuardedBy("lock")
  private void onRequest() throws PoolException {
    lastRequestNanos = env.ticker().read();
    if (failure != null) {
      throw new PoolException(failure.reason(), String.valueOf(failure.getMessage()));
    }
  }

  /** Gives up the snapshot unless it is kept, and lets all requests proceed. Does not block. */
  void abandon(Reason reason, String why) {
    String message =
        "snapshot %s of %s was abandoned: %s".formatted(id.label(), member.name(), why);
    lock.lock();
    try {
      if (state == State.KEPT || state == State.ABANDONED) {
        return;
      }
      failure = new PoolException(reason, message);
      enter(State.ABANDONED);
      pieces.stop();
    } finally {
      lock.unlock();
    }
    LOG.log(Level.INFO, "{0}", message);
  }

  /**
   * Waits for at most {@link #MAX_DELAY} until the files are released, and returns whether they
   * are.
   */
  boolean awaitReleased() throws InterruptedIOException {
    long deadline = env.ticker().read() + MAX_DELAY.toNanos();
    lock.lock();
    try {
      while (!released && deadline - env.ticker().read() > 0) {
        env.await(lock, changed, deadline - env.ticker().read());
      }
      return released;
    } catch (InterruptedException e) {
      throw interrupted();
    } finally {
      lock.unlock();
    }
  }

  /** Returns whether the member has been cloned, and the manifest is being written. */
  boolean isChecksumming() {
    return state == State.ACTIVE && checksumming;
  }

  /** Notes a client's request to the member, so that the sweep yields. */
  void onClientRequest() {
    pieces.onClientRequest();
  }

  /** Returns whether a range of the member may be changed without {@link #beforeChange}. */
  boolean mayChange(long offset, long length) {
    return state == State.PREPARED || pieces.isPreserved(offset, length);
  }

  /** Returns when a range of the member has been preserved, or the snapshot has been abandoned. */
  void beforeChange(long offset, long length) throws InterruptedIOException {
    try {
      if (state != State.PREPARED && !pieces.await(offset, length, MAX_DELAY)) {
        abandon(
            Reason.FAILED,
            "it delayed a write for %d s; try again when the disk is less busy"
                .formatted(MAX_DELAY.toSeconds()));
      }
    } catch (InterruptedException e) {
      throw interrupted();
    }
  }

  private InterruptedIOException interrupted() {
    Thread.currentThread().interrupt();
    return new InterruptedIOException("interrupted while waiting for snapshot " + id.label());
  }
}
