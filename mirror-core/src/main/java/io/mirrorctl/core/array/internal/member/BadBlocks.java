package io.mirrorctl.core.array.internal.member;

import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.format.Superblock;
import java.util.concurrent.atomic.AtomicReference;

/**
 * Sectors of one member that hold no good data although the member is in sync. They are read from
 * other members.
 *
 * <p>On an array that is not clustered the log is that of Linux. A member that is filled has there
 * what no other one could read, and a write over it makes it good. One that cannot take a write is
 * failed.
 *
 * <p>On a clustered array the log has those sectors too, and places that its member cannot write;
 * see {@link io.mirrorctl.core.format.BadBlockPlaces} for which members have one. It changes with
 * the set of members, while I/O is held on all nodes, and only then. A write over a logged place
 * takes it out by such a change before it is acknowledged. But as in Linux, a node that has seen
 * the member refuse a write leaves logged places out, until a repair has mended them. A write is
 * done when each of its sectors is on some member in sync.
 *
 * <p>Units: sectors of the member device, data_offset included. Threading: any thread.
 */
public final class BadBlocks {
  /** Sectors are found bad, and mended, in pieces of this many bytes: good ones are left alone. */
  public static final int PIECE_BYTES = 4096;

  public static final long PIECE_SECTORS = PIECE_BYTES / SectorRange.SECTOR_BYTES;

  private final AtomicReference<BadBlockLog> log;
  private volatile BadBlockLog onDisk;

  /** The last one that there was room for, and all of {@link #log}. */
  private volatile BadBlockLog fitting;

  /** What all nodes have gone by since the last change of the members. */
  private volatile BadBlockLog agreed;

  /** Good again, by a write or repair that other nodes have not heard of. */
  private final AtomicReference<BadBlockLog> repaired = new AtomicReference<>(BadBlockLog.EMPTY);

  public BadBlocks(BadBlockLog onDisk) {
    this.onDisk = onDisk;
    this.fitting = onDisk;
    this.agreed = onDisk;
    this.log = new AtomicReference<>(onDisk);
  }

  public boolean isEmpty() {
    return log.get().isEmpty();
  }

  public boolean overlap(SectorRange range) {
    return log.get().overlaps(range);
  }

  /** As the log on disk has it, which a restart goes by. */
  boolean overlapStored(SectorRange range) {
    return onDisk.overlaps(range);
  }

  /** The range was written: its sectors are good again. */
  public void written(SectorRange range) {
    if (overlap(range)) {
      log.updateAndGet(current -> current.without(range));
    }
  }

  public BadBlockLog log() {
    return log.get();
  }

  /** What the log on disk says, which is more if some were written since. */
  public BadBlockLog onDisk() {
    return onDisk;
  }

  public void stored(BadBlockLog written) {
    onDisk = written;
  }

  /** Another node has made a change, and this is what it left. */
  public void follow(BadBlockLog read) {
    onDisk = read;
    fitting = read;
    log.set(read);
  }

  /**
   * A change of the members begins, or begins again: the log is as it was agreed, without what a
   * repair has made good.
   *
   * @param own of the member; its log may have no room for two ranges in place of one
   */
  public void begin(Superblock own) {
    BadBlockLog rest = agreed.without(repaired.get());
    BadBlockLog next = rest.fits(own.bblogShift(), own.bblogSize()) ? rest : agreed;
    log.set(next);
    fitting = next;
  }

  /** With the change that has begun these are bad too. */
  void add(BadBlockLog bad) {
    fitting = log.updateAndGet(current -> current.with(bad));
  }

  /** The same at any time; false, and nothing is added, if the member's log has no room for it. */
  public synchronized boolean addIfFits(BadBlockLog bad, Superblock own) {
    BadBlockLog after =
        log.updateAndGet(current -> {
          BadBlockLog more = current.with(bad);
          return more.fits(own.bblogShift(), own.bblogSize()) ? more : current;
        });
    if (after.fits(own.bblogShift(), own.bblogSize())) {
      fitting = after;
    }
    return bad.without(after).isEmpty();
  }

  /** Whether the log on disk may call bad what is good now. */
  boolean isOutdated() {
    return !onDisk.isEmpty() && !onDisk.equals(log.get());
  }

  /**
   * What the log on disk is to say: if a write in the middle of a range has made two of it, and
   * there is no room for both, still that range.
   */
  public synchronized BadBlockLog toStore(Superblock own) {
    BadBlockLog now = log.get();
    if (now.fits(own.bblogShift(), own.bblogSize())) {
      fitting = now;
    }
    return fitting;
  }

  /** The change is made; answers whether it made the log another one. */
  public boolean settle() {
    BadBlockLog before = agreed;
    agreed = log.get();
    return !agreed.equals(before);
  }

  /** Changes of the members take these out; no write comes there meanwhile. */
  public void repaired(BadBlockLog good) {
    repaired.updateAndGet(current -> current.with(good));
  }

  /** From now on writes may come there again, and fail. */
  public void forgetRepaired(BadBlockLog good) {
    repaired.updateAndGet(current -> current.without(good));
  }
}
