package io.mirrorctl.core.array.internal.member;

import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.format.Superblock;
import java.util.concurrent.atomic.AtomicReference;

/**
 * The in-memory bad-block log of one member. The log lists the sectors where an in-sync member has
 * no valid data. Reads of the listed sectors go to other members.
 *
 * <p>On an array that is not clustered, the log works as in Linux md. A member that is being
 * rebuilt logs the sectors that no other member could read. Writing to a bad sector removes it from
 * the log. If a member cannot complete a write, the array fails the member.
 *
 * <p>On a clustered array, the log also lists the sectors that the member cannot write. The class
 * {@link io.mirrorctl.core.format.BadBlockLogLayout} describes which members have a log. On a
 * clustered array, the log is updated through a membership change, the procedure that also adds and
 * removes disks. A membership change pauses I/O on all nodes. Writing to a bad sector triggers such
 * a change, which removes the sector from the log before the write is acknowledged. However, a node
 * that has seen a write error on the member stops writing to the member's bad sectors, as Linux
 * does. The node keeps skipping the bad sectors until a repair has fixed them. A write succeeds
 * when each of its sectors has reached at least one in-sync member.
 *
 * <p>Sector numbers are relative to the start of the member device, so they include data_offset.
 * Threading: any thread.
 */
public final class BadBlocks {
  /**
   * The granularity in bytes at which bad sectors are detected and repaired. The unit is small so
   * that good sectors nearby are not affected.
   */
  public static final int PIECE_BYTES = 4096;

  public static final long PIECE_SECTORS = PIECE_BYTES / SectorRange.SECTOR_BYTES;

  private final AtomicReference<BadBlockLog> log;
  private volatile BadBlockLog onDisk;

  /**
   * The newest version of the bad-block log that was small enough to store on disk. Every sector
   * that {@link #log} lists as bad is also listed in this version.
   */
  private volatile BadBlockLog lastStorable;

  /** The bad-block log that all nodes agreed on when the array's members last changed. */
  private volatile BadBlockLog agreed;

  /**
   * The bad sectors that a write or repair has made valid again. Other nodes still consider these
   * sectors bad.
   */
  private final AtomicReference<BadBlockLog> repaired = new AtomicReference<>(BadBlockLog.EMPTY);

  public BadBlocks(BadBlockLog onDisk) {
    this.onDisk = onDisk;
    this.lastStorable = onDisk;
    this.agreed = onDisk;
    this.log = new AtomicReference<>(onDisk);
  }

  public boolean isEmpty() {
    return log.get().isEmpty();
  }

  public boolean overlaps(SectorRange range) {
    return log.get().overlaps(range);
  }

  /**
   * Returns whether the range overlaps an entry in the on-disk bad-block log. After a restart, the
   * array would use that version of the log.
   */
  boolean overlapsStored(SectorRange range) {
    return onDisk.overlaps(range);
  }

  /** Removes a successfully written range from the log. */
  public void recordWrite(SectorRange range) {
    if (overlaps(range)) {
      log.updateAndGet(current -> current.without(range));
    }
  }

  public BadBlockLog log() {
    return log.get();
  }

  /**
   * Returns the on-disk log. Some listed sectors may have been rewritten since the log was stored.
   */
  public BadBlockLog onDisk() {
    return onDisk;
  }

  public void recordStored(BadBlockLog written) {
    onDisk = written;
  }

  /** Adopts the log that another node wrote during a membership change. */
  public void adoptPeerLog(BadBlockLog read) {
    onDisk = read;
    lastStorable = read;
    log.set(read);
  }

  /**
   * Resets the bad-block log when a membership change starts or restarts. The new log contains the
   * bad sectors that all nodes have agreed on, minus the sectors that have since been repaired.
   * Removing repaired sectors can split one entry into two. If the entries would no longer fit in
   * the log, the repaired sectors stay listed.
   *
   * @param superblock the member's superblock, which gives the log's capacity
   */
  public void beginChange(Superblock superblock) {
    BadBlockLog rest = agreed.without(repaired.get());
    BadBlockLog next = rest.fits(superblock.bblogShift(), superblock.bblogSize()) ? rest : agreed;
    log.set(next);
    lastStorable = next;
  }

  /** Adds sectors to the log as part of the membership change in progress. */
  void add(BadBlockLog bad) {
    lastStorable = log.updateAndGet(current -> current.union(bad));
  }

  /**
   * Adds sectors to the bad-block log. Unlike {@link #add}, this method may be called outside a
   * membership change. If the log has no space for the sectors, this method adds nothing and
   * returns false.
   */
  public synchronized boolean addIfFits(BadBlockLog bad, Superblock superblock) {
    BadBlockLog after =
        log.updateAndGet(current -> {
          BadBlockLog more = current.union(bad);
          return more.fits(superblock.bblogShift(), superblock.bblogSize()) ? more : current;
        });
    if (after.fits(superblock.bblogShift(), superblock.bblogSize())) {
      lastStorable = after;
    }
    return bad.without(after).isEmpty();
  }

  /** Returns whether the log on disk may list sectors that are now valid. */
  boolean isOutdated() {
    return !onDisk.isEmpty() && !onDisk.equals(log.get());
  }

  /**
   * Returns the log to write to disk. A successful write to the middle of a bad range splits that
   * range in two. If the log has no room for the extra entry, the result still lists the whole
   * range as bad.
   */
  public synchronized BadBlockLog storableLog(Superblock superblock) {
    BadBlockLog now = log.get();
    if (now.fits(superblock.bblogShift(), superblock.bblogSize())) {
      lastStorable = now;
    }
    return lastStorable;
  }

  /**
   * Accepts the current bad-block log as the version that all nodes agree on. Called at the end of
   * a membership change. Returns whether the log differs from the previously agreed version.
   */
  public boolean commit() {
    BadBlockLog before = agreed;
    agreed = log.get();
    return !agreed.equals(before);
  }

  /**
   * Records that sectors have been repaired, so that the next cluster-wide update of the bad-block
   * log removes them. The caller must block writes to these sectors until they are no longer in the
   * log.
   */
  public void markRepaired(BadBlockLog good) {
    repaired.updateAndGet(current -> current.union(good));
  }

  /**
   * Removes the given sectors from the set of repaired sectors. This is necessary because writes to
   * these sectors are about to resume, and a failed write would make the sectors bad again.
   */
  public void forgetRepaired(BadBlockLog good) {
    repaired.updateAndGet(current -> current.without(good));
  }
}
