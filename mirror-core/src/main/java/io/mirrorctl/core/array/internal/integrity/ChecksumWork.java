package io.mirrorctl.core.array.internal.integrity;

import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.checksum.BlockValues;
import io.mirrorctl.core.checksum.ChecksumTable;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.HashSet;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.TimeUnit;
import java.util.function.IntPredicate;

/**
 * What is done for checksums in the background: notes are stored in their pages, and stale blocks
 * and unknown pages are <em>filled</em> from the data. When and how fast pages are filled is the
 * resync package's business.
 *
 * <p>On a shared array each node fills the pages that it has marked itself, and stores them before
 * it gives up the permit to copy. So pages are stored in the order in which their data were read. A
 * page that misses a write is still marked by the node that wrote.
 *
 * <p>Threading: one thread for turns, another one for {@link #tick}; the rest from any.
 */
public final class ChecksumWork {
  private static final System.Logger LOG = System.getLogger(ChecksumWork.class.getName());

  /** Of the time between two ticks, storing takes this part beside clients. */
  private static final int SHARE = 20;

  /** A stop waits so long for pages to be stored; the rest is filled later. */
  private static final long STOP_NANOS = TimeUnit.SECONDS.toNanos(10);

  /** A page that clients keep writing is filled after one to two periods of this many ticks. */
  private static final int AGING_TICKS = 12;

  private final WriteIntentBitmap bitmap;
  private final ClusterPort cluster;
  private final ArrayChecksums checksums;

  /** Pages that got values from the data in this turn, and are not stored; guarded by itself. */
  private final Set<Integer> learnt = new HashSet<>();

  private int ticks;
  private volatile Runnable waker = () -> {};

  ChecksumWork(WriteIntentBitmap bitmap, ClusterPort cluster, ArrayChecksums checksums) {
    this.bitmap = bitmap;
    this.cluster = cluster;
    this.checksums = checksums;
  }

  /** Called whenever there may be pages to fill. */
  public void onWork(Runnable wake) {
    waker = wake;
  }

  void wake() {
    waker.run();
  }

  /**
   * Returns the first sectors at or after {@code from} that should be filled now. Places that this
   * node is writing are postponed, because the next write would undo the work.
   *
   * @param sectors the approximate maximum length
   */
  public Optional<SectorRange> unfilled(long from, long sectors) {
    return checksums
        .kept()
        .flatMap(kept -> unfilled(kept, from, sectors, page -> isDue(kept, page)));
  }

  private boolean isDue(KeptChecksums kept, int page) {
    return kept.keeper().isIdle(page)
        || kept.table().isOverdue(page)
        || (!cluster.isShared() && kept.table().isUnknown(page));
  }

  /** Returns the first stale blocks at or after {@code from} whose page has other, valid values. */
  public Optional<SectorRange> stale(long from) {
    return checksums
        .kept()
        .flatMap(kept -> unfilled(kept, from, 1, page -> !kept.table().isUnknown(page)));
  }

  private Optional<SectorRange> unfilled(
      KeptChecksums kept, long from, long sectors, IntPredicate due) {
    if (!kept.keeper().mayStore()) {
      return Optional.empty();
    }
    ChecksumTable table = kept.table();
    SectorRange found = null;
    int first = kept.area().firstPage(SectorRange.ofLength(from, 1));
    for (int page = table.nextUnfilled(first); page >= 0; page = table.nextUnfilled(page + 1)) {
      boolean wanted = due.test(page) && !bitmap.isAnyNeeded(kept.area().rangeOf(page));
      SectorRange next = wanted ? table.unfilledIn(page, from).orElse(null) : null;
      if (found == null) {
        found = next;
      } else if (next != null && next.start() == found.end() && found.length() < sectors) {
        found = new SectorRange(found.start(), next.end());
      } else {
        break;
      }
    }
    return Optional.ofNullable(found);
  }

  /** Returns whether the array has checksums and no node has any left to compute. */
  public boolean isComplete() {
    return checksums.kept().filter(kept -> kept.coverage().isComplete()).isPresent();
  }

  /** Where the page begins that has the value of this sector. */
  public long startOfPage(long sector) {
    return checksums
        .kept()
        .map(KeptChecksums::area)
        .filter(area -> sector < area.rangeOf(area.pages() - 1).end())
        .map(area -> area.rangeOf(area.firstPage(SectorRange.ofLength(sector, 1))).start())
        .orElse(sector);
  }

  /** This node has got the permit to copy or compare: others may have changed pages. */
  public void beginTurn() {
    checksums.kept().ifPresent(kept -> kept.table().clearCache());
  }

  /**
   * Takes values from the data, whose range the caller holds in its turn.
   *
   * @param before what was expected there
   */
  public void learn(KeptChecksums kept, SectorRange range, BlockValues read, BlockValues before) {
    if (kept.keeper().mayStore()) {
      Set<Integer> pages = kept.table().learn(kept.lookup().counting(range, read), before);
      synchronized (learnt) {
        learnt.addAll(pages);
      }
    }
  }

  /** Stores what this turn has learnt, if that is much. To be called between two ranges. */
  public void checkpoint() throws IOException {
    KeptChecksums kept = checksums.kept().orElse(null);
    boolean isMuch;
    synchronized (learnt) {
      isMuch = learnt.size() >= ChecksumStorage.MOST_BLOCKS;
    }
    if (kept != null && isMuch) {
      storeLearnt(kept);
    }
  }

  /** To be called before the permit is given back. */
  public void endTurn() throws IOException {
    KeptChecksums kept = checksums.kept().orElse(null);
    try {
      if (kept != null) {
        storeLearnt(kept);
      }
    } finally {
      if (kept != null && cluster.isShared()) {
        kept.table().forgetNotes();
      }
    }
  }

  private void storeLearnt(KeptChecksums kept) throws IOException {
    Set<Integer> pages;
    synchronized (learnt) {
      pages = Set.copyOf(learnt);
      learnt.clear();
    }
    kept.keeper().store(page -> cluster.isShared() || pages.contains(page), Long.MAX_VALUE);
  }

  /**
   * To be called after each sweep of the bitmap. Pages whose bits are set would not count after a
   * crash, so they are stored only to make room.
   *
   * @param besideClients whether clients have made requests since the last time
   */
  public void tick(boolean besideClients) throws IOException {
    KeptChecksums kept = checksums.kept().orElse(null);
    if (kept == null) {
      return;
    }
    if (++ticks % AGING_TICKS == 0) {
      kept.table().age();
    }
    if (cluster.isShared()) {
      kept.coverage().pollMarks();
    } else {
      long nanos = TimeUnit.SECONDS.toNanos(bitmap.header().daemonSleep());
      boolean isCrowded = kept.table().isCrowded();
      kept.keeper()
          .store(
              page -> isCrowded || kept.keeper().isIdle(page), nanos / (besideClients ? SHARE : 2));
    }
    kept.keeper().writeMarks();
    if (kept.keeper().mayStore()) {
      kept.coverage().scan(cluster.isShared());
    }
    wake();
  }

  /** To be called when no client and no turn is left. If it fails, pages stay marked. */
  public void stop() {
    KeptChecksums kept = checksums.kept().orElse(null);
    if (kept == null) {
      return;
    }
    try {
      if (!cluster.isShared()) {
        kept.keeper().store(_ -> true, STOP_NANOS);
      }
      kept.keeper().writeMarks();
    } catch (IOException e) {
      LOG.log(Level.WARNING, "some checksums are made anew at the next start: {0}", e.getMessage());
    }
  }
}
