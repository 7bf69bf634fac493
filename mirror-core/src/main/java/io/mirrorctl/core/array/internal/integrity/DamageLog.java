package io.mirrorctl.core.array.internal.integrity;

import com.google.common.collect.Iterables;
import com.google.common.collect.Range;
import com.google.common.collect.RangeSet;
import com.google.common.collect.TreeRangeSet;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.internal.member.IoTask;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.format.DamageRecord;
import io.mirrorctl.core.format.DamageRecordArea.Stored;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Supplier;
import java.util.function.UnaryOperator;

/**
 * The log that maintains an array's {@link DamageRecord}. The record is stored on the members, so
 * that findings survive a restart and are visible on all nodes.
 *
 * <p>A change takes effect in memory immediately. The change is saved later, when it is applied to
 * the newest record on disk. Saving takes the cluster-wide token lock, so that nodes do not undo
 * each other's changes.
 *
 * <p>Clients cannot read damaged sectors, so that list is exact on every node (invariant I14):
 *
 * <ul>
 *   <li>A node saves the damage that it has {@linkplain #found found} before it closes its resync
 *       window. The other nodes read the record again before they use it for that range.
 *   <li>A write to a damaged sector completes only after the shortened list is {@linkplain
 *       #saveRewritten durable}.
 * </ul>
 *
 * <p>Threading: any thread. The only blocking methods are {@link #close} and the methods that throw
 * {@link IOException}. A thread that needs both locks takes the cluster's token lock first and the
 * {@link #ioLock} lock second.
 */
public final class DamageLog {
  private static final System.Logger LOG = System.getLogger(DamageLog.class.getName());
  private static final int MAX_UNSAVED_CHANGES = 4096;

  private final DamageRecordStorage storage;
  private final ClusterPort cluster;
  private final boolean readOnly;
  private final Env env;

  /**
   * The range of sectors in which damage is reported. It covers the whole array if the array has
   * checksums, and is empty otherwise.
   */
  private final Supplier<SectorRange> scope;

  private final OverwrittenCopyArchiver archiver = new OverwrittenCopyArchiver();
  private final PostScrubWriteTracker recentWrites = new PostScrubWriteTracker();
  private final AtomicBoolean saveScheduled = new AtomicBoolean();

  /** Serializes access to the members, and guards {@link #stored}. */
  private final ReentrantLock ioLock = new ReentrantLock();

  private Stored stored = Stored.NONE;
  private volatile boolean closed;

  /** The changes that have not been saved on the members yet. Guarded by this. */
  private final List<UnaryOperator<DamageRecord>> unsaved = new ArrayList<>();

  private volatile DamageRecord current = DamageRecord.EMPTY;

  /**
   * All sectors listed in the damage record, merged into one set so that the write path can check
   * them quickly. A set is never modified after it has been assigned to this field.
   */
  private volatile RangeSet<Long> listed = TreeRangeSet.create();

  /** The damaged sectors of {@link #current}, in the same form as {@link #listed}. */
  private volatile RangeSet<Long> damaged = TreeRangeSet.create();

  /** The damaged sectors that have been rewritten, but may still be listed on the members. */
  private volatile BadBlockLog unsavedRewrites = BadBlockLog.EMPTY;

  /**
   * The resync windows that other nodes have closed since the record was last read. Changed only
   * under this object's monitor, and replaced whenever a window closes.
   */
  private volatile BadBlockLog unreadWindows = BadBlockLog.EMPTY;

  DamageLog(
      DamageRecordStorage storage,
      ClusterPort cluster,
      boolean readOnly,
      Supplier<SectorRange> scope,
      Env env) {
    this.storage = storage;
    this.cluster = cluster;
    this.readOnly = readOnly;
    this.scope = scope;
    this.env = env;
  }

  /**
   * Returns the damage that is known to this node. Damage that other nodes have found appears in
   * the result within seconds.
   */
  public DamageRecord findings() {
    return current.without(new SectorRange(scope.get().end(), Long.MAX_VALUE));
  }

  /** Returns the totals of {@link #findings}. */
  public DamagedSectorCounts summary() {
    DamageRecord now = findings();
    return new DamagedSectorCounts(
        now.damaged().sectors(), now.differing().sectors(), now.uncertain().sectors());
  }

  /**
   * Returns the collector that archives copies of data before recovery overwrites them. A copy is
   * archived unless recovery can prove that it is wrong.
   */
  public OverwrittenCopyArchiver discarded() {
    return archiver;
  }

  /**
   * Clears the list of uncertain sectors. A sector is uncertain if recovery had to pick one of its
   * copies without proof that the chosen copy was correct.
   */
  public void acknowledge() throws IOException {
    refresh();
    BadBlockLog seen = current.uncertain();
    update(r -> r.withSectors(r.damaged(), r.differing(), r.uncertain().without(seen)));
    save();
  }

  /** Sets the sector at which the next check starts. */
  public void checkPosition(long sector) {
    update(r -> r.withCheckPosition(sector));
  }

  /** Returns whether any part of the range is listed as damaged, differing or uncertain. */
  public boolean isListed(SectorRange range) {
    return intersects(listed, range);
  }

  private static boolean intersects(RangeSet<Long> sectors, SectorRange range) {
    return !sectors.isEmpty() && sectors.intersects(Range.closedOpen(range.start(), range.end()));
  }

  private static boolean overlaps(BadBlockLog sectors, SectorRange range) {
    return !sectors.isEmpty() && sectors.overlaps(range);
  }

  /** Returns whether this node or the record on the members may list part of a range as damaged. */
  boolean mayBeDamaged(SectorRange range) {
    // Each of these sets is updated before the one that is checked before it.
    return overlaps(unreadWindows, range)
        || intersects(damaged, range)
        || overlaps(unsavedRewrites, range);
  }

  /** Returns the sectors of a range that this node lists as damaged. */
  BadBlockLog damagedIn(SectorRange range) {
    return intersects(damaged, range)
        ? findings().damaged().intersection(BadBlockLog.of(range))
        : BadBlockLog.EMPTY;
  }

  /** Returns whether part of a range is listed as damaged, by this node or by another one. */
  boolean isDamaged(SectorRange range) throws IOException {
    catchUp(range);
    return !damagedIn(range).isEmpty();
  }

  /** Reads the record again if another node may have listed part of a range since. */
  void catchUp(SectorRange range) throws IOException {
    if (overlaps(unreadWindows, range)) {
      ioLock.lock();
      try {
        if (overlaps(unreadWindows, range)) { // Concurrent requests share one reading.
          refresh();
        }
      } finally {
        ioLock.unlock();
      }
    }
  }

  /**
   * Durably lists sectors as damaged. On a shared array, the caller holds a resync window for them.
   */
  void found(BadBlockLog sectors) throws IOException {
    if (sectors.isEmpty()) {
      return;
    }
    refreshBeforeListing(sectors);
    compared(BadBlockLog.EMPTY, BadBlockLog.EMPTY, sectors, BadBlockLog.EMPTY);
    save();
  }

  /**
   * Durably removes sectors from the damaged list, after they have been {@link #rewritten}. The
   * caller must hold no range lock, for which the holder of the token might be waiting.
   */
  void saveRewritten(SectorRange range) throws IOException {
    if (!mayBeDamaged(range)) {
      return;
    }
    if (isDamaged(range)) {
      unlist(range);
    }
    if (overlaps(unsavedRewrites, range)) {
      save();
    } else {
      saveInBackground();
    }
  }

  /**
   * Durably moves all damaged sectors to the uncertain list, because a program that ignores the
   * record may have overwritten them. The caller holds the cluster's token lock.
   */
  void doubtDamage() throws IOException {
    refresh();
    update(r -> r.withSectors(BadBlockLog.EMPTY, r.differing(), r.uncertain().union(r.damaged())));
    if (needsSaving()) {
      write();
    }
  }

  /**
   * Removes sectors from the damaged, differing and uncertain lists because they have received new
   * data.
   */
  public void rewritten(SectorRange range) {
    recentWrites.recordWrite(range);
    if (isListed(range)) {
      unlist(range);
      saveInBackground();
    }
  }

  /** See {@link PostScrubWriteTracker#onWindowsChanged}. */
  public void windowsChanged(List<SectorRange> before, List<SectorRange> after) {
    if (!scope.get().isEmpty()) {
      recentWrites.onWindowsChanged(before, after);
      recordClosed(before);
    }
  }

  private synchronized void recordClosed(List<SectorRange> windows) {
    if (!windows.isEmpty()) {
      unreadWindows = BadBlockLog.of(Iterables.concat(unreadWindows.ranges(), windows));
    }
  }

  private synchronized void unlist(SectorRange range) {
    if (intersects(damaged, range)) {
      unsavedRewrites = unsavedRewrites.union(BadBlockLog.of(range));
    }
    update(r -> r.without(range));
  }

  /**
   * Records the outcome of comparing the members.
   *
   * @param compared sectors whose earlier differences are superseded
   * @param intact sectors in which a member matches a valid checksum
   */
  public void compared(
      BadBlockLog compared, BadBlockLog intact, BadBlockLog damaged, BadBlockLog differing) {
    damaged.union(differing).ranges().forEach(recentWrites::onCheckStarted);
    update(r ->
        r.withSectors(
            r.damaged().without(intact).union(damaged),
            r.differing().without(compared).union(differing),
            r.uncertain()));
    saveInBackground();
  }

  /**
   * Durably records the given sectors as uncertain, which means that their correct copy is unknown.
   * This method must be called before the differing copies are overwritten.
   */
  public void uncertain(BadBlockLog sectors) throws IOException {
    refreshBeforeListing(sectors);
    sectors.ranges().forEach(recentWrites::onCheckStarted);
    update(r -> r.withSectors(r.damaged(), r.differing(), r.uncertain().union(sectors)));
    save();
  }

  /** Another node may have removed an entry that would make the new one appear redundant. */
  private void refreshBeforeListing(BadBlockLog sectors) throws IOException {
    if (cluster.isShared() && sectors.ranges().stream().anyMatch(this::isListed)) {
      refresh();
    }
  }

  void countWrongBlocks(UUID member, long blocks) {
    update(r -> r.plusWrongBlocks(member, blocks));
  }

  private synchronized void update(UnaryOperator<DamageRecord> change) {
    DamageRecord next = change.apply(current);
    if (next.equals(current)) {
      return;
    }
    publish(next);
    unsaved.add(change);
    if (unsaved.size() > MAX_UNSAVED_CHANGES) {
      // Collapse the unsaved changes into one, which bounds memory while saving is impossible but
      // may overwrite other nodes' changes.
      unsaved.clear();
      unsaved.add(_ -> next);
    }
  }

  private void publish(DamageRecord next) {
    current = next;
    listed = toSet(next.lists());
    damaged = toSet(List.of(next.damaged()));
  }

  private static RangeSet<Long> toSet(List<BadBlockLog> lists) {
    RangeSet<Long> sectors = TreeRangeSet.create();
    for (BadBlockLog list : lists) {
      list.ranges().forEach(range -> sectors.add(Range.closedOpen(range.start(), range.end())));
    }
    return sectors;
  }

  /**
   * Loads the record if the array's checksums are off. Even then, a write must remove its sectors
   * from the record, or they would be unreadable when checksums are turned on again.
   */
  public void loadWithoutChecksums() {
    if (scope.get().isEmpty()) {
      try {
        refresh();
      } catch (IOException e) {
        LOG.log(Level.WARNING, "cannot read the damage record: {0}", e.getMessage());
      }
    }
  }

  /** Reads the record from the members, and applies this node's unsaved changes to it. */
  public void refresh() throws IOException {
    ioLock.lock();
    try {
      BadBlockLog closedBefore = unreadWindows;
      Stored newest = storage.read();
      if (newest.sequence() > stored.sequence()) {
        stored = newest;
        rebase(newest.record());
      }
      forgetWindows(closedBefore);
    } finally {
      ioLock.unlock();
    }
  }

  @SuppressWarnings("ReferenceEquality") // A window that closes twice gives an equal set.
  private synchronized void forgetWindows(BadBlockLog closedBefore) {
    if (unreadWindows == closedBefore) {
      unreadWindows = BadBlockLog.EMPTY;
    }
  }

  private synchronized void rebase(DamageRecord base) {
    DamageRecord next = base;
    for (UnaryOperator<DamageRecord> change : unsaved) {
      next = change.apply(next);
    }
    publish(next);
    recentWrites.rewrittenAmong(listed).forEach(this::unlist);
  }

  private synchronized boolean needsSaving() {
    return !unsaved.isEmpty() && !readOnly && !closed;
  }

  /** Makes all changes durable, unless the array is read-only. */
  public void save() throws IOException {
    if (needsSaving()) {
      cluster.exclusively(this::write);
    }
  }

  /** Writes the record to the members that are being rebuilt, before they become in sync. */
  public void replicate() throws IOException {
    if (scope.get().isEmpty()) {
      return;
    }
    refresh();
    if (needsSaving() || wasEverStored()) {
      cluster.exclusively(this::write);
    }
  }

  private boolean wasEverStored() {
    ioLock.lock();
    try {
      return stored.sequence() > 0;
    } finally {
      ioLock.unlock();
    }
  }

  private void write() throws IOException {
    ioLock.lock();
    try {
      if (closed) {
        return;
      }
      refresh();
      Set<UnaryOperator<DamageRecord>> included;
      Stored next;
      synchronized (this) {
        included = Set.copyOf(unsaved);
        next = new Stored(stored.sequence() + 1, current);
      }
      storage.write(next);
      stored = next;
      synchronized (this) {
        unsaved.removeAll(included);
        if (unsaved.isEmpty()) {
          unsavedRewrites = BadBlockLog.EMPTY;
        }
      }
    } finally {
      ioLock.unlock();
    }
  }

  /**
   * Saves this node's changes and, on a shared array, reads the changes of other nodes. This method
   * is called after each sweep, the periodic pass that clears idle bits in the bitmap. Saving needs
   * the cluster-wide token lock. A stopping node holds that lock while it waits for the sweep to
   * finish. To avoid a deadlock, the changes are saved on another thread.
   */
  public void tick() throws IOException {
    recentWrites.tick();
    saveInBackground();
    if (cluster.isShared() && !scope.get().isEmpty()) {
      refresh();
    }
  }

  private void saveInBackground() {
    if (needsSaving() && saveScheduled.compareAndSet(false, true)) {
      env.ioWhenPossible(() -> {
        try {
          logFailure(this::save);
        } finally {
          saveScheduled.set(false);
        }
      });
    }
  }

  /** Saves the last changes. On a shared array, the caller must hold the cluster's token lock. */
  public void close() {
    if (needsSaving()) {
      logFailure(this::write);
    }
    closed = true;
  }

  private static void logFailure(IoTask saving) {
    try {
      saving.run();
    } catch (IOException e) {
      LOG.log(Level.WARNING, "cannot save the damage record: {0}", e.getMessage());
    }
  }
}
