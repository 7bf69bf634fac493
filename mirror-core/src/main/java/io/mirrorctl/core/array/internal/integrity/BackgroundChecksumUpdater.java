package io.mirrorctl.core.array.internal.integrity;

import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.checksum.BlockChecksums;
import io.mirrorctl.core.checksum.ChecksumTable;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.format.ChecksumKind;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.HashSet;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.IntPredicate;

/**
 * The component that maintains checksums in the background. Checksums that exist only in memory are
 * called <em>notes</em>, and this class writes them to their checksum pages. This class also
 * computes missing checksums from the data; this work is called <em>filling</em>. A checksum counts
 * as missing if it is stale or if its whole page has no valid checksums. The resync package decides
 * when and how fast missing checksums are computed.
 *
 * <p>On a shared array, each node recomputes the checksum pages that it has marked as outdated. A
 * <em>turn</em> is the period in which a node holds the resync permit (the exclusive right to copy
 * data). A node does not release the resync permit between computing a checksum page and storing
 * it. Checksum pages are therefore stored in the order in which their data was read. A block can be
 * overwritten after it has been read to compute a checksum page. In that case, the node that wrote
 * the block keeps the page marked as outdated. A sole writer keeps notes between turns; see {@link
 * SoleWriterChecksums}.
 *
 * <p>Threading: one thread does the work that needs the resync permit, and another calls {@link
 * #tick}. The other methods may be called from any thread.
 */
public final class BackgroundChecksumUpdater {
  private static final System.Logger LOG =
      System.getLogger(BackgroundChecksumUpdater.class.getName());

  /**
   * Limits the share of time spent on storing checksum pages while clients are active. With a value
   * of 20, each periodic run is limited to one twentieth of the interval between runs.
   */
  private static final int BUSY_TIME_DIVISOR = 20;

  /**
   * The time limit for storing pages when the array stops. The checksums of the remaining pages are
   * recomputed later.
   */
  private static final long STOP_TIMEOUT_NANOS = TimeUnit.SECONDS.toNanos(10);

  /**
   * The number of timer ticks for which the recomputation of an outdated checksum page is postponed
   * while clients keep writing to its blocks. After one to two times this delay, the page is
   * recomputed even if the writes continue.
   */
  private static final int AGING_TICKS = 12;

  /** The number of timer ticks after which unused pages leave the caches, at the earliest. */
  private static final int CACHE_TICKS = 30;

  /** The number of computed pages that are stored together while memory is short. */
  private static final int SMALL_BATCH_PAGES = 32;

  private final WriteIntentBitmap bitmap;
  private final ClusterPort cluster;
  private final ArrayChecksumManager checksums;

  /**
   * The pages whose newly computed checksums have not been stored yet. The set includes only the
   * pages that were computed since this node acquired the resync permit (the exclusive right to
   * copy data). Guarded by the set's own monitor.
   */
  private final Set<Integer> computedPages = new HashSet<>();

  private final AtomicLong skippedRanges = new AtomicLong();
  private int ticks;
  private volatile Runnable workListener = () -> {};

  BackgroundChecksumUpdater(
      WriteIntentBitmap bitmap, ClusterPort cluster, ArrayChecksumManager checksums) {
    this.bitmap = bitmap;
    this.cluster = cluster;
    this.checksums = checksums;
  }

  /** Registers a callback that runs whenever there might be checksums to compute. */
  public void onWork(Runnable wake) {
    workListener = wake;
  }

  void wake() {
    workListener.run();
  }

  /**
   * Returns the next range whose checksums should be computed now, searching from sector {@code
   * from}. A range that this node is currently writing to is left for later, because the next write
   * would invalidate the new checksums.
   *
   * @param sectors the approximate maximum length
   */
  public Optional<SectorRange> nextRangeToCompute(long from, long sectors) {
    return checksums
        .subsystem()
        .flatMap(subsystem ->
            nextRangeToCompute(subsystem, from, sectors, page -> isDue(subsystem, page)));
  }

  private boolean isDue(ChecksumSubsystem subsystem, int page) {
    return subsystem.writer().isIdle(page)
        || subsystem.table().isOverdue(page)
        || (!cluster.isShared() && subsystem.table().isUnknown(page));
  }

  /**
   * Returns the first range of blocks with stale checksums at or after {@code from}. The search
   * skips checksum pages that contain no valid checksum at all.
   */
  public Optional<SectorRange> nextStaleRange(long from) {
    return checksums
        .subsystem()
        .flatMap(subsystem ->
            nextRangeToCompute(subsystem, from, 1, page -> !subsystem.table().isUnknown(page)));
  }

  private Optional<SectorRange> nextRangeToCompute(
      ChecksumSubsystem subsystem, long from, long sectors, IntPredicate due) {
    if (!subsystem.writer().mayStore()) {
      return Optional.empty();
    }
    ChecksumTable table = subsystem.table();
    SectorRange found = null;
    int first = subsystem.area().firstPage(SectorRange.ofLength(from, 1));
    for (int page = table.nextPageToCompute(first);
        page >= 0;
        page = table.nextPageToCompute(page + 1)) {
      boolean wanted = due.test(page) && !bitmap.isAnyNeeded(subsystem.area().rangeOf(page));
      SectorRange next = wanted ? table.nextRangeToCompute(page, from).orElse(null) : null;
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

  /** Returns whether the array has checksums and all nodes have finished computing them. */
  public boolean isComplete() {
    return checksums
        .subsystem()
        .filter(
            subsystem -> subsystem.coverage().isComplete() && !subsystem.soleWriter().hasNotes())
        .isPresent();
  }

  /** Returns whether this node is a sole writer with notes that {@link #endTurn} would store. */
  public boolean hasNotes() {
    return withNotes().isPresent();
  }

  /** Returns whether some of the {@linkplain #hasNotes notes} describe data that is idle. */
  public boolean hasIdleNotes() {
    ChecksumSubsystem subsystem = withNotes().orElse(null);
    if (subsystem == null) {
      return false;
    }
    int page = subsystem.table().nextPendingPage(0);
    while (page >= 0 && !subsystem.writer().isIdle(page)) {
      page = subsystem.table().nextPendingPage(page + 1);
    }
    return page >= 0;
  }

  /** Returns whether the {@linkplain #hasNotes notes} will soon exceed their memory budget. */
  public boolean hasTooManyNotes() {
    return withNotes().filter(subsystem -> subsystem.table().isUnderMemoryPressure()).isPresent();
  }

  private Optional<ChecksumSubsystem> withNotes() {
    return checksums
        .subsystem()
        .filter(subsystem -> subsystem.soleWriter().hasNotes() && subsystem.writer().mayStore());
  }

  /** Rounds {@code sector} down to the start of the range that its checksum page covers. */
  public long startOfPage(long sector) {
    return checksums
        .subsystem()
        .map(ChecksumSubsystem::area)
        .filter(area -> sector < area.rangeOf(area.pages() - 1).end())
        .map(area -> area.rangeOf(area.firstPage(SectorRange.ofLength(sector, 1))).start())
        .orElse(sector);
  }

  /**
   * Called when this node acquires the exclusive right to copy or compare data. Clears the checksum
   * cache and updates the findings, because other nodes might have changed both.
   */
  public void beginTurn() throws IOException {
    checksums.subsystem().ifPresent(subsystem -> subsystem.table().clearCache());
    checksums.damage().catchUp(new SectorRange(0, Long.MAX_VALUE));
  }

  /**
   * Records checksums that were computed from the data. The caller has locked the range and has
   * called {@link #beginTurn}.
   *
   * @param before the checksums that were expected for the range
   */
  public void recordComputed(
      ChecksumSubsystem subsystem, SectorRange range, BlockChecksums read, BlockChecksums before) {
    if (subsystem.writer().mayStore()) {
      Set<Integer> pages =
          subsystem.table().recordComputed(subsystem.lookup().retainValid(range, read), before);
      synchronized (computedPages) {
        computedPages.addAll(pages);
      }
    } else {
      skippedRanges.incrementAndGet();
    }
  }

  /**
   * Replaces the checksums that all copies match. If the copies are equal, the block gets a value
   * of the current kind. If they differ, the value proves nothing and is removed. The conditions of
   * {@link #recordComputed} apply.
   */
  public void replaceWeakValues(
      ChecksumSubsystem subsystem, MemberRangeBuffers copies, BlockChecksums expected)
      throws IOException {
    BadBlockLog ambiguous =
        ChecksumBlockSectorConverter.sectorsWhere(
            copies.range(), block -> copies.isAmbiguous(block, expected));
    if (!ambiguous.isEmpty()) {
      checksums.damage().uncertain(ambiguous); // This finding outlasts the loss of a copy.
    }
    if (!subsystem.writer().mayStore() || copies.images().isEmpty()) {
      skippedRanges.incrementAndGet();
      return;
    }
    ChecksumKind kind = subsystem.table().kind();
    BlockChecksums common = copies.commonChecksums(kind);
    Set<Long> wrong = copies.mismatches(expected).keySet();
    for (long block : ChecksumBlockSectorConverter.blocksWithin(copies.range())) {
      int value = common.get(block);
      boolean isMatched = expected.get(block) != BlockChecksums.NONE && !wrong.contains(block);
      if (isMatched
          && value != expected.get(block)
          && (kind.combines() || value == BlockChecksums.NONE)) {
        subsystem.table().replace(block, value);
        synchronized (computedPages) {
          computedPages.add(subsystem.area().pageOf(block));
        }
      }
    }
  }

  /** Returns how often the checksums of a range were dropped, because no page could be stored. */
  long skippedRanges() {
    return skippedRanges.get();
  }

  /**
   * Stores the checksums computed since {@link #beginTurn}, if enough pages have accumulated. Must
   * be called after one range is finished and before the next is started.
   */
  public void checkpoint() throws IOException {
    ChecksumSubsystem subsystem = checksums.subsystem().orElse(null);
    int pages;
    synchronized (computedPages) {
      pages = computedPages.size();
    }
    if (subsystem != null
        && pages
            >= (subsystem.table().isUnderMemoryPressure()
                ? SMALL_BATCH_PAGES
                : ChecksumStorage.MAX_BLOCKS)) {
      storeComputed(subsystem);
    }
  }

  /**
   * Stores the checksums computed since {@link #beginTurn}. Call this method while this node still
   * holds the resync permit, which is the right to copy data between members.
   */
  public void endTurn() throws IOException {
    ChecksumSubsystem subsystem = checksums.subsystem().orElse(null);
    try {
      if (subsystem != null) {
        storeComputed(subsystem);
      }
    } finally {
      if (subsystem != null && cluster.isShared()) {
        subsystem.soleWriter().discardUnprotectedNotes();
        subsystem.table().clearCache(); // Other nodes may now change the pages.
      }
    }
  }

  private void storeComputed(ChecksumSubsystem subsystem) throws IOException {
    Set<Integer> pages;
    synchronized (computedPages) {
      pages = Set.copyOf(computedPages);
      computedPages.clear();
    }
    // A sole writer can have many pages to store, and keeps those for which there is no time.
    long limitNanos = subsystem.soleWriter().isInPeriod() ? STOP_TIMEOUT_NANOS : Long.MAX_VALUE;
    subsystem.writer().store(page -> cluster.isShared() || pages.contains(page), limitNanos);
  }

  /**
   * Performs the periodic maintenance, and must be called after each sweep of the bitmap. A crash
   * invalidates the stored checksums of every chunk that is dirty in the write-intent bitmap. This
   * method therefore stores the checksums of dirty chunks only when it needs to free memory.
   *
   * @param clientsActive whether clients have issued requests since the previous call
   */
  public void tick(boolean clientsActive) throws IOException {
    ChecksumSubsystem subsystem = checksums.subsystem().orElse(null);
    if (subsystem == null) {
      return;
    }
    if (++ticks % AGING_TICKS == 0) {
      subsystem.table().age();
    }
    if (ticks % CACHE_TICKS == 0) {
      subsystem.table().evictUnused();
      subsystem.clusteredVerifier().evictUnused();
    }
    if (cluster.isShared()) {
      subsystem.coverage().pollMarks();
      subsystem.soleWriter().findPeerPages();
    } else {
      long nanos = TimeUnit.SECONDS.toNanos(bitmap.header().daemonSleep());
      boolean isMemoryLow = subsystem.table().isUnderMemoryPressure();
      subsystem
          .writer()
          .store(
              page -> isMemoryLow || subsystem.writer().isIdle(page),
              nanos / (clientsActive ? BUSY_TIME_DIVISOR : 2));
    }
    subsystem.writer().writeMarks();
    if (subsystem.writer().mayStore()) {
      subsystem.coverage().scan(cluster.isShared());
    }
    wake();
  }

  /**
   * Writes pending checksum state when the array stops. Must be called after all client requests
   * and checksum computations have ended. If the write fails, the affected pages stay marked as
   * outdated.
   */
  public void stop() {
    ChecksumSubsystem subsystem = checksums.subsystem().orElse(null);
    if (subsystem == null) {
      return;
    }
    try {
      if (!cluster.isShared()) {
        subsystem.writer().store(_ -> true, STOP_TIMEOUT_NANOS);
      }
      subsystem.writer().writeMarks();
    } catch (IOException e) {
      LOG.log(
          Level.WARNING,
          "cannot store all checksums; the missing ones will be recomputed at the next start: {0}",
          e.getMessage());
    }
  }
}
