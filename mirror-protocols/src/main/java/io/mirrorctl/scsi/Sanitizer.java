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
import io.mirrorctl.scsi.protocol.Refusal;
import io.mirrorctl.scsi.state.LunRecord;
import io.mirrorctl.scsi.state.Sanitizing;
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
 * Wipes a unit as its record says, on a thread of its own: the initiator that asked for it may be
 * gone. It is the only one that uses the device then, as the record keeps all others out, and as of
 * several heads the master does it. What it did is durable before the record counts it, so that
 * another head, or another life of this one, goes on from there.
 *
 * <p>Limits: blocks that are erased lose their storage and read as zeroes, but disks may keep what
 * they held. Only an overwrite writes over that, and not on a disk that never writes in place.
 *
 * <p>Threading: safe from any thread.
 */
final class Sanitizer {
  private static final System.Logger LOG = System.getLogger(Sanitizer.class.getName());

  /** How a device fails that this node does not use now, or has not used all the time. */
  private static final Set<IoFailure> AWAY =
      Sets.immutableEnumSet(
          IoFailure.CLOSED, IoFailure.BUSY, IoFailure.GONE, IoFailure.VOLATILE_LOSS);

  /** The record is changed after so much work. */
  private static final long STEP = TimeUnit.SECONDS.toNanos(2);

  /** No overwrite is over sooner, so that initiators can see that it runs. */
  private static final long SHORTEST_OVERWRITE = TimeUnit.SECONDS.toNanos(8);

  private static final int WRITTEN_BYTES = 1 << 20;
  private static final int ERASED_BYTES = 32 << 20;

  /** So often a command that waits for the end looks whether it still may. */
  private static final long LOOK = TimeUnit.MILLISECONDS.toNanos(100);

  private final LogicalUnit unit;
  private final Env env;
  private final ReentrantLock lock = new ReentrantLock();
  private final Condition ended = lock.newCondition();
  private boolean running;

  Sanitizer(LogicalUnit unit, Env env) {
    this.unit = unit;
    this.env = env;
  }

  /** Goes on with what the record says, if nobody does. */
  void goOn() {
    lock.lock();
    try {
      if (!running && isOurs()) {
        running = true;
        env.ioWhenPossible(this::run);
      }
    } finally {
      lock.unlock();
    }
  }

  private Optional<Sanitizing> underWay() {
    return unit.state().record().sanitizing().filter(one -> !one.failed());
  }

  private boolean isOurs() {
    return underWay().isPresent() && unit.groups().isMaster(unit.state().record());
  }

  /** A part of the work; returns how many blocks it has done. */
  @FunctionalInterface
  private interface Piece {
    long run() throws IOException;
  }

  /**
   * Runs a piece inside the unit, so that no other head takes over meanwhile; returns 0, and does
   * nothing, if one has.
   */
  private long inside(Sanitizing now, Piece piece)
      throws IOException, InterruptedException, Refusal {
    LunRecord record = unit.state().enter();
    try {
      boolean goesOn =
          record.sanitizing().equals(Optional.of(now)) && unit.groups().isMaster(record);
      return goesOn ? piece.run() : 0;
    } finally {
      unit.state().leave();
    }
  }

  /** Waits for the end of a wipe, as long as the command that waits for it goes on. */
  void await(ScsiTask task) throws Refusal {
    lock.lock();
    try {
      while (underWay().isPresent()) {
        task.checkGoesOn();
        goOn();
        env.await(lock, ended, LOOK);
      }
    } catch (InterruptedException e) {
      throw Refusal.interrupted();
    } finally {
      lock.unlock();
    }
  }

  private void run() {
    boolean goesOn = true;
    while (goesOn) {
      Optional<Sanitizing> now = underWay();
      goesOn = now.isPresent() && step(now.get());
      lock.lock();
      try {
        // a new one is in the record before it is asked for here
        goesOn &= isOurs();
        running = goesOn;
        ended.signalAll();
      } finally {
        lock.unlock();
      }
    }
  }

  /** Returns whether it can go on. */
  private boolean step(Sanitizing now) {
    try {
      long done = wipe(now);
      unit.device().flush();
      return keep(now, done < now.total() ? Optional.of(now.at(done)) : Optional.empty());
    } catch (InterruptedIOException | InterruptedException | Refusal e) {
      return false;
    } catch (IOException e) {
      if (AWAY.contains(DeviceException.kindOf(e))) {
        return false; // the next command asks again
      }
      LOG.log(Level.ERROR, "{0}: SANITIZE has failed: {1}", unit, e.getMessage());
      return keep(now, Optional.of(now.asFailed()));
    }
  }

  private boolean keep(Sanitizing before, Optional<Sanitizing> next) {
    try {
      LunRecord _ =
          unit.state()
              .change(
                  new LunRecord.Change(LunRecord.Cause.SANITIZE, Optional.empty()),
                  record ->
                      record.sanitizing().equals(Optional.of(before)) ? record.with(next) : record);
      return true;
    } catch (Refusal e) {
      LOG.log(Level.WARNING, "{0}: cannot record the progress of SANITIZE: {1}", unit, e);
      return false;
    } catch (InterruptedException e) {
      return false;
    }
  }

  /** Does a step's work, which is of one pass; returns how many blocks are done in all. */
  private long wipe(Sanitizing now) throws IOException, InterruptedException, Refusal {
    long begun = env.ticker().read();
    if (now.done() == 0 && unit.device().features().contains(DeviceFeature.ATOMIC_WRITES)) {
      wipeLastAtomicWrite();
    }
    boolean overwrite = now.action() == Sanitizing.OVERWRITE;
    ByteBuffer pattern = overwrite ? pattern(now) : ByteBuffer.allocate(0);
    try {
      long done = now.done();
      long end = (done / now.blocks() + 1) * now.blocks();
      while (done < end && env.ticker().read() - begun < STEP) {
        long left = end - done;
        long first = now.blocks() - left;
        long more = inside(now, () -> overwrite ? write(first, left, pattern) : erase(first, left));
        if (more == 0) {
          return done;
        }
        done += more;
        if (overwrite) {
          pause(begun + (long) ((double) (done - now.done()) / now.total() * SHORTEST_OVERWRITE));
        }
      }
      return done;
    } finally {
      if (overwrite) {
        AlignedBuffers.shared().release(pattern);
      }
    }
  }

  /** Past its last block the device keeps what was last written atomically, until the next one. */
  private void wipeLastAtomicWrite() throws IOException {
    int most = BlockLimits.ATOMIC * UnitShape.LARGEST_BLOCK;
    int bytes = (int) Math.min(most, unit.device().sizeBytes());
    ByteBuffer zeroes = AlignedBuffers.shared().acquire(bytes);
    try {
      unit.device().writeAtomically(0, zeroes.put(0, new byte[bytes]));
    } finally {
      AlignedBuffers.shared().release(zeroes);
    }
  }

  /** Of many blocks; each begins with the pattern. */
  private ByteBuffer pattern(Sanitizing now) {
    byte[] pattern = HexFormat.of().parseHex(now.pattern());
    boolean inverted = now.invert() && now.done() / now.blocks() % 2 == 1;
    int bytes = Math.min(WRITTEN_BYTES, unit.device().blockSizes().maximum());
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
    long count = Math.min(left, ERASED_BYTES / size);
    BlockDevice device = unit.device();
    device.writeZeroes(
        first * size,
        count * size,
        unit.shape().thin() ? WriteOption.NONE : EnumSet.of(WriteOption.KEEP_ALLOCATED));
    return count;
  }

  private void pause(long until) throws InterruptedException {
    long left = until - env.ticker().read();
    if (left > 0) {
      env.sleep(Duration.ofNanos(left));
    }
  }
}
