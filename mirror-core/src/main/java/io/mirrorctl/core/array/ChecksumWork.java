package io.mirrorctl.core.array;

import static io.mirrorctl.core.format.ChecksumArea.MARKS_PER_BLOCK;

import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.checksum.BlockValues;
import io.mirrorctl.core.format.ChecksumArea;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.BitSet;
import java.util.HashMap;
import java.util.HashSet;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.TimeUnit;
import java.util.function.IntPredicate;

/**
 * What is done for checksums in the background: notes are stored in their pages, and unknown pages
 * are <em>filled</em> from the data. When and how fast pages are filled is the resync package's
 * business.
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

  private final ArrayParts parts;
  private final Checksums checksums;

  /** Pages that got values from the data in this turn, and are not stored; guarded by itself. */
  private final Set<Integer> learnt = new HashSet<>();

  /** The marks of other nodes as last seen, by the index of their block; guarded by itself. */
  private final Map<Integer, BitSet> othersMarks = new HashMap<>();

  private int ticks;
  private volatile Runnable waker = () -> {};

  ChecksumWork(ArrayParts parts, Checksums checksums) {
    this.parts = parts;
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
   * The first sectors from here on whose pages are to be filled; empty if there are none, or not
   * now. A shared array leaves out what this node is writing, as each write would undo it.
   *
   * @param sectors about so many at most
   */
  public Optional<SectorRange> unfilled(long from, long sectors) {
    KeptChecksums kept = checksums.kept().orElse(null);
    if (kept == null || !kept.keeper().mayStore()) {
      return Optional.empty();
    }
    IntPredicate wanted =
        page ->
            parts.isShared()
                ? kept.keeper().isIdle(page)
                : !parts.bitmap().isAnyNeeded(kept.area().rangeOf(page));
    int first = kept.table().nextUnknown(kept.area().firstPage(SectorRange.ofLength(from, 1)));
    while (first >= 0 && (!wanted.test(first) || kept.area().rangeOf(first).end() <= from)) {
      first = kept.table().nextUnknown(first + 1);
    }
    if (first < 0) {
      return Optional.empty();
    }
    long start = Math.max(from, kept.area().rangeOf(first).start());
    int last = first;
    while (kept.area().rangeOf(last).end() - start < sectors
        && kept.table().nextUnknown(last + 1) == last + 1
        && wanted.test(last + 1)) {
      last++;
    }
    return Optional.of(new SectorRange(start, kept.area().rangeOf(last).end()));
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
  void learn(KeptChecksums kept, SectorRange range, BlockValues read, BlockValues before) {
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
    if (kept != null && (isMuch || (parts.isShared() && kept.table().isCrowded()))) {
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
      if (kept != null && parts.isShared()) {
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
    kept.keeper().store(page -> parts.isShared() || pages.contains(page), Long.MAX_VALUE);
  }

  /**
   * To be called after each sweep of the bitmap. Pages whose bits are set would not count after a
   * crash, so they are stored only to make room.
   *
   * @param besideClients whether clients have made requests since the last time
   */
  void tick(boolean besideClients) throws IOException {
    KeptChecksums kept = checksums.kept().orElse(null);
    if (kept == null) {
      return;
    }
    if (parts.isShared()) {
      readOthersMarks(kept, Math.floorMod(ticks++, kept.area().markBlocks()));
    } else {
      long nanos = TimeUnit.SECONDS.toNanos(parts.bitmap().header().daemonSleep());
      boolean isCrowded = kept.table().isCrowded();
      kept.keeper()
          .store(
              page -> isCrowded || kept.keeper().isIdle(page), nanos / (besideClients ? SHARE : 2));
    }
    kept.keeper().writeMarks();
    wake();
  }

  /** To be called when no client and no turn is left. If it fails, pages stay marked. */
  void stop() {
    KeptChecksums kept = checksums.kept().orElse(null);
    if (kept == null) {
      return;
    }
    try {
      if (!parts.isShared()) {
        kept.keeper().store(_ -> true, STOP_NANOS);
      }
      kept.keeper().writeMarks();
    } catch (IOException e) {
      LOG.log(Level.WARNING, "some checksums are made anew at the next start: {0}", e.getMessage());
    }
  }

  /** For {@link #coveredBytes} only. */
  void readOthersMarks(KeptChecksums kept, int index) throws IOException {
    var marks = new BitSet();
    for (int slot = 0; slot < kept.area().slots(); slot++) {
      if (slot != parts.cluster().slot()) {
        marks.or(kept.storage().readMarks(slot, index));
      }
    }
    synchronized (othersMarks) {
      othersMarks.put(index, marks);
    }
  }

  /** Bytes of the array whose pages are known, to other nodes too as far as this one has seen. */
  long coveredBytes(KeptChecksums kept) {
    BitSet unknown = kept.table().unknown();
    synchronized (othersMarks) {
      othersMarks.forEach((index, marks) ->
          marks.stream().forEach(mark -> unknown.set(index * MARKS_PER_BLOCK + mark)));
    }
    ChecksumArea area = kept.area();
    int last = area.pages() - 1;
    long pageBytes = (long) area.valuesPerPage() * ChecksumArea.BLOCK_BYTES;
    long inLast = unknown.get(last) ? 0 : area.arrayBytes() - last * pageBytes;
    return (last - unknown.get(0, last).cardinality()) * pageBytes + inLast;
  }
}
