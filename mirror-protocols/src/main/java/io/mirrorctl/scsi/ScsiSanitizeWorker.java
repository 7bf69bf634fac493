package io.mirrorctl.scsi;

import com.google.common.collect.Sets;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.scsi.protocol.BlockLimits;
import io.mirrorctl.scsi.protocol.ScsiStatusException;
import io.mirrorctl.scsi.state.LunRecord;
import io.mirrorctl.scsi.state.SanitizeState;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.lang.System.Logger.Level;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.EnumSet;
import java.util.HexFormat;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;

/**
 * The background worker that wipes a logical unit for the SANITIZE command. The LUN record
 * specifies the wipe to perform. The worker has its own thread, because the initiator that
 * requested the wipe can disconnect before the wipe ends. Nothing else uses the device during the
 * wipe, because the LUN record blocks all other access and only the master head wipes. The worker
 * flushes the wiped blocks before storing the progress in the LUN record. The stored progress
 * allows the wipe to resume on another head, or on this head after a restart.
 *
 * <p>Limits: erased blocks are deallocated and read as zeroes, but the disks may retain the old
 * data. Only an overwrite destroys the old data, and only on disks that write in place.
 *
 * <p>Threading: thread-safe.
 */
final class ScsiSanitizeWorker {
  private static final System.Logger LOG = System.getLogger(ScsiSanitizeWorker.class.getName());

  /** The I/O failures that indicate a current or past outage of the device on this node. */
  private static final Set<IoFailure> UNAVAILABLE_FAILURES =
      Sets.immutableEnumSet(
          IoFailure.CLOSED, IoFailure.BUSY, IoFailure.GONE, IoFailure.VOLATILE_LOSS);

  /** The interval at which the progress of the wipe is stored in the LUN record. */
  private static final long CHECKPOINT_INTERVAL_NANOS = TimeUnit.SECONDS.toNanos(2);

  /** The minimum duration of an overwrite, so that initiators can observe it in progress. */
  private static final long MIN_OVERWRITE_NANOS = TimeUnit.SECONDS.toNanos(8);

  private static final int OVERWRITE_PIECE_BYTES = 1 << 20;
  private static final int ERASE_PIECE_BYTES = 32 << 20;

  /**
   * The polling interval of a command that is waiting for the wipe. At each poll, the command
   * checks for an abort.
   */
  private static final long POLL_INTERVAL_NANOS = TimeUnit.MILLISECONDS.toNanos(100);

  private final LogicalUnit unit;
  private final Env env;
  private final ReentrantLock lock = new ReentrantLock();
  private final Condition stepEnded = lock.newCondition();
  private boolean running;

  ScsiSanitizeWorker(LogicalUnit unit, Env env) {
    this.unit = unit;
    this.env = env;
  }

  /**
   * Starts or resumes the wipe that the LUN record specifies. Does nothing if this head is not the
   * master or the wipe is already running.
   */
  void resume() {
    lock.lock();
    try {
      if (!running && shouldRunHere()) {
        running = true;
        env.ioWhenPossible(this::run);
      }
    } finally {
      lock.unlock();
    }
  }

  private Optional<SanitizeState> inProgress() {
    return unit.state().record().sanitizing().filter(one -> !one.failed());
  }

  private boolean shouldRunHere() {
    return inProgress().isPresent() && unit.groups().isMaster(unit.state().record());
  }

  /** An operation that wipes one range of blocks and returns the number of processed blocks. */
  @FunctionalInterface
  private interface Piece {
    long run() throws IOException;
  }

  /**
   * Wipes one range of blocks. The method locks the LUN record against changes, so that no other
   * head can become the master in the meantime. Does nothing and returns 0 if another head has
   * taken over the wipe.
   */
  private long runInsideGate(SanitizeState progress, Piece piece)
      throws IOException, InterruptedException, ScsiStatusException {
    LunRecord record = unit.state().enter();
    try {
      boolean proceed =
          record.sanitizing().equals(Optional.of(progress)) && unit.groups().isMaster(record);
      return proceed ? piece.run() : 0;
    } finally {
      unit.state().leave();
    }
  }

  /** Waits until the wipe has ended or the waiting command is aborted. */
  void await(ScsiTask task) throws ScsiStatusException {
    lock.lock();
    try {
      while (inProgress().isPresent()) {
        task.checkNotAborted();
        resume();
        env.await(lock, stepEnded, POLL_INTERVAL_NANOS);
      }
    } catch (InterruptedException e) {
      throw ScsiStatusException.interrupted();
    } finally {
      lock.unlock();
    }
  }

  private void run() {
    boolean proceed = true;
    while (proceed) {
      Optional<SanitizeState> progress = inProgress();
      proceed = progress.isPresent() && step(progress.get());
      lock.lock();
      try {
        // Check the record again, because a new wipe is stored there before this worker is asked to
        // run it.
        proceed &= shouldRunHere();
        running = proceed;
        stepEnded.signalAll();
      } finally {
        lock.unlock();
      }
    }
  }

  /** Performs one step of the wipe and returns whether the wipe can continue. */
  private boolean step(SanitizeState progress) {
    try {
      long done = wipe(progress);
      unit.device().flush();
      return recordProgress(
          progress,
          done < progress.totalBlocks()
              ? Optional.of(progress.withProgress(done))
              : Optional.empty());
    } catch (InterruptedIOException | InterruptedException | ScsiStatusException e) {
      return false;
    } catch (IOException e) {
      if (UNAVAILABLE_FAILURES.contains(DeviceException.kindOf(e))) {
        return false; // The next command resumes the wipe.
      }
      LOG.log(Level.ERROR, "{0}: SANITIZE has failed: {1}", unit, e.getMessage());
      return recordProgress(progress, Optional.of(progress.asFailed()));
    }
  }

  private boolean recordProgress(SanitizeState before, Optional<SanitizeState> next) {
    try {
      LunRecord _ =
          unit.state()
              .change(
                  new LunRecord.Change(LunRecord.Cause.SANITIZE, Optional.empty()),
                  record ->
                      record.sanitizing().equals(Optional.of(before)) ? record.with(next) : record);
      return true;
    } catch (ScsiStatusException e) {
      LOG.log(Level.WARNING, "{0}: cannot record the progress of SANITIZE: {1}", unit, e);
      return false;
    } catch (InterruptedException e) {
      return false;
    }
  }

  /**
   * Wipes the next group of blocks. A group never extends past the end of the unit, even if the
   * wipe has further passes. Returns the total number of blocks processed so far.
   */
  private long wipe(SanitizeState progress)
      throws IOException, InterruptedException, ScsiStatusException {
    long startNanos = env.ticker().read();
    if (progress.wipedBlocks() == 0
        && unit.device().features().contains(DeviceFeature.ATOMIC_WRITES)) {
      wipeLastAtomicWrite();
    }
    boolean overwrite = progress.action() == SanitizeState.OVERWRITE;
    ByteBuffer pattern = overwrite ? pattern(progress) : ByteBuffer.allocate(0);
    try {
      long done = progress.wipedBlocks();
      long end = (done / progress.blocks() + 1) * progress.blocks();
      while (done < end && env.ticker().read() - startNanos < CHECKPOINT_INTERVAL_NANOS) {
        long left = end - done;
        long first = progress.blocks() - left;
        long wiped =
            runInsideGate(
                progress, () -> overwrite ? write(first, left, pattern) : erase(first, left));
        if (wiped == 0) {
          return done;
        }
        done += wiped;
        if (overwrite) {
          sleepUntil(
              startNanos
                  + (long)
                      ((double) (done - progress.wipedBlocks())
                          / progress.totalBlocks()
                          * MIN_OVERWRITE_NANOS));
        }
      }
      return done;
    } finally {
      if (overwrite) {
        AlignedBuffers.shared().release(pattern);
      }
    }
  }

  /**
   * Erases the data of the last atomic write from the device's redo area. The redo area is located
   * after the device's last block, and keeps a copy of each atomic write until the next atomic
   * write.
   */
  private void wipeLastAtomicWrite() throws IOException {
    int maxBytes = BlockLimits.MAX_ATOMIC_BLOCKS * LogicalUnitProperties.MAX_BLOCK_SIZE;
    int bytes = (int) Math.min(maxBytes, unit.device().sizeBytes());
    ByteBuffer zeroes = AlignedBuffers.shared().acquire(bytes);
    try {
      unit.device().writeAtomically(0, zeroes.put(0, new byte[bytes]));
    } finally {
      AlignedBuffers.shared().release(zeroes);
    }
  }

  /** Returns a buffer of many blocks, each of which begins with the pattern. */
  private ByteBuffer pattern(SanitizeState progress) {
    byte[] pattern = HexFormat.of().parseHex(progress.pattern());
    boolean inverted = progress.invert() && progress.wipedBlocks() / progress.blocks() % 2 == 1;
    int bytes = Math.min(OVERWRITE_PIECE_BYTES, unit.device().blockSizes().maximum());
    ByteBuffer blocks = AlignedBuffers.shared().acquire(bytes);
    for (int i = 0; i < bytes; i++) {
      byte next = pattern[i % unit.blockSize() % pattern.length];
      blocks.put(i, inverted ? (byte) ~next : next);
    }
    return blocks;
  }

  private long write(long first, long left, ByteBuffer pattern) throws IOException {
    int size = unit.blockSize();
    int count = (int) Math.min(left, pattern.limit() / size);
    unit.device().write(first * size, pattern.duplicate().limit(count * size));
    return count;
  }

  private long erase(long first, long left) throws IOException {
    int size = unit.blockSize();
    long count = Math.min(left, ERASE_PIECE_BYTES / size);
    BlockDevice device = unit.device();
    device.writeZeroes(
        first * size,
        count * size,
        unit.properties().thin() ? WriteOption.NONE : EnumSet.of(WriteOption.KEEP_ALLOCATED));
    return count;
  }

  private void sleepUntil(long until) throws InterruptedException {
    long left = until - env.ticker().read();
    if (left > 0) {
      env.sleep(Duration.ofNanos(left));
    }
  }
}
