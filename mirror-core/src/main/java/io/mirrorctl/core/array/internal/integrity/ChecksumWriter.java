package io.mirrorctl.core.array.internal.integrity;

import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.internal.io.MemberWriteDispatcher;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.membership.ArrayAccessMode;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.array.internal.metadata.BitmapSlotStorage;
import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.checksum.ChecksumTable;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.ChecksumArea;
import io.mirrorctl.core.format.ChecksumCodec.Page;
import java.io.IOException;
import java.util.ArrayList;
import java.util.BitSet;
import java.util.List;
import java.util.Optional;
import java.util.SortedMap;
import java.util.TreeMap;
import java.util.concurrent.locks.Lock;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.IntConsumer;
import java.util.function.IntPredicate;
import java.util.stream.IntStream;
import org.jspecify.annotations.Nullable;

/**
 * A writer that stores this node's checksum state on the members, so that every valid checksum on
 * disk matches the data (invariant I13 in docs/reference/invariants.md). One part of that state is
 * the <em>marks</em>, which flag the checksum pages that are outdated. The other part is the
 * <em>notes</em>, which are new checksums that so far exist only in memory. The writer uses no
 * journal. Three rules keep the stored checksums consistent with the data.
 *
 * <ul>
 *   <li>Writing to a chunk makes its checksum pages outdated. The chunk's bit in the write-intent
 *       bitmap stays set until those pages are durably marked as outdated.
 *   <li>A checksum page stays marked as outdated until it is durable on all members, has been read
 *       back, and has no new checksums pending in memory.
 *   <li>Checksum pages are not changed while the array is degraded. A rebuild copies all checksum
 *       pages to the member that is being rebuilt.
 * </ul>
 *
 * <p>Threading: any thread may call this class, unless it has entered the {@code
 * MemberIoQuiesceGate}. On a shared array, only the node that holds the resync permit (the
 * exclusive right to copy data) may call {@link #store}.
 */
final class ChecksumWriter {
  /**
   * The merge threshold, in pages. If two changed checksum pages are closer together than this
   * distance, they and the pages between them are written in one request.
   */
  private static final int MERGE_DISTANCE_PAGES = 32;

  /** The number of updated pages after which a batch ends and the members are flushed. */
  private static final int MAX_PAGES_PER_FLUSH = 2048;

  private final ArrayAccessMode access;
  private final MemberSetManager members;
  private final MemberWriteDispatcher writes;
  private final WriteIntentBitmap bitmap;
  private final BitmapSlotStorage slotStorage;
  private final ClusterPort cluster;
  private final Env env;

  private final ChecksumTable table;
  private final ChecksumStorage storage;
  private final Lock pageWriteLock;
  private final IntConsumer onPageChange;

  /**
   * Whether the stored checksum pages are frozen because they are being moved. Frozen pages must
   * not be changed.
   */
  private volatile boolean frozen;

  /**
   * The lock that is held while the bitmap of outdated checksum pages is written. The lock prevents
   * an older version of that bitmap from overwriting a newer one. It may be acquired while {@code
   * pageWriteLock} is held, but not the other way around.
   */
  private final ReentrantLock marksLock = new ReentrantLock();

  /**
   * The {@link Epoch} in which this node last wrote its bitmap of outdated checksum pages. If the
   * epoch has changed, a member might have lost writes, so the whole bitmap must be written again.
   * Guarded by {@code marksLock}.
   */
  private @Nullable Epoch marksEpoch;

  /**
   * The page at which the next call of {@link #store} resumes, so that every page is eventually
   * reached.
   */
  private volatile int cursor;

  /**
   * The array's event count and the number of times that a member might have lost writes. As long
   * as neither number changes, every member retains all writes that it receives.
   */
  private record Epoch(long events, long losses) {}

  /**
   * Creates a writer for the given table.
   *
   * @param pageWriteLock the lock that keeps verifiers from reading checksum pages while they are
   *     written
   */
  ChecksumWriter(
      ArrayAccessMode access,
      MemberSetManager members,
      MemberWriteDispatcher writes,
      WriteIntentBitmap bitmap,
      BitmapSlotStorage slotStorage,
      ClusterPort cluster,
      Env env,
      ChecksumTable table,
      ChecksumStorage storage,
      Lock pageWriteLock,
      IntConsumer onPageChange) {
    this.onPageChange = onPageChange;
    this.access = access;
    this.members = members;
    this.writes = writes;
    this.bitmap = bitmap;
    this.slotStorage = slotStorage;
    this.cluster = cluster;
    this.env = env;

    this.table = table;
    this.storage = storage;
    this.pageWriteLock = pageWriteLock;
  }

  private Epoch epoch() {
    return new Epoch(members.current().events(), writes.losses());
  }

  /**
   * Returns whether writing checksum pages is currently allowed. Checksum pages can be written only
   * under the conditions that allow bits of the write-intent bitmap to be cleared. For example, the
   * array must not be degraded.
   */
  boolean mayStore() {
    return !frozen && !access.isReadOnly() && slotStorage.clearableAtEvents().isPresent();
  }

  /**
   * Stops or resumes the storing of pages. When this method returns, no page write is in flight.
   */
  void setFrozen(boolean value) {
    pageWriteLock.lock();
    try {
      frozen = value;
    } finally {
      pageWriteLock.unlock();
    }
  }

  /**
   * Writes the marks that flag outdated checksum pages, unless all members are known to have the
   * current marks. The marks become durable with the next flush.
   */
  void writeMarks() throws IOException {
    writeMarks(false);
  }

  private void writeMarks(boolean durable) throws IOException {
    marksLock.lock();
    try {
      Epoch now = epoch();
      boolean all = durable || !now.equals(marksEpoch);
      marksEpoch = null;
      ChecksumArea area;
      do {
        area = table.area();
        storage.writeMarks(area, cluster.slot(), table.takeMarkBlocks(all), _ -> true, durable);
        all = true;
      } while (!area.equals(table.area()));
      marksEpoch = now;
    } finally {
      marksLock.unlock();
    }
  }

  /**
   * Reads the given slot's list of outdated checksum pages from the members. This node then treats
   * the listed pages as outdated too.
   */
  void loadMarks(int slot) throws IOException {
    table.markUnknown(storage.readMarks(slot));
  }

  /**
   * Clears the flags for outdated checksum pages in the given slots. The flags in this node's own
   * slot replace them, so this method makes those flags durable first.
   */
  void clearAdoptedMarks(List<Integer> slots) throws IOException {
    writeMarks(true);
    ChecksumArea area;
    do {
      area = table.area();
      var none = new TreeMap<Integer, BitSet>();
      for (int index = 0; index < area.markBlocks(); index++) {
        none.put(index, new BitSet());
      }
      for (int slot : slots) {
        storage.writeMarks(area, slot, none, _ -> true, true);
      }
    } while (!area.equals(table.area()));
  }

  /**
   * Writes the changed checksum pages to the members. The written pages are then no longer marked
   * as outdated. This method does nothing if writing pages is currently not allowed.
   *
   * @param pageFilter selects the pages to write
   * @param timeLimitNanos the time limit, after which no further write is started
   */
  void store(IntPredicate pageFilter, long timeLimitNanos) throws IOException {
    long startNanos = env.ticker().read();
    int start = cursor;
    if (storeFrom(start, table.area().pages(), pageFilter, startNanos, timeLimitNanos)) {
      boolean _ = storeFrom(0, start, pageFilter, startNanos, timeLimitNanos);
    }
  }

  /**
   * Stores the pending checksum pages between {@code from} and {@code end}. Returns false if this
   * method had to stop before reaching the end.
   */
  private boolean storeFrom(
      int from, int end, IntPredicate pageFilter, long startNanos, long timeLimitNanos)
      throws IOException {
    int first = nextPendingPage(from, end, pageFilter);
    while (first >= 0) {
      Epoch before = epoch();
      if (!mayStore() || env.ticker().read() - startNanos > timeLimitNanos) {
        return false;
      }
      List<ChecksumTable.Draft> drafts = new ArrayList<>();
      do {
        int last = lastMergeablePage(first, end, pageFilter);
        drafts.addAll(write(first, last - first + 1));
        cursor = last + 1;
        first = nextPendingPage(last + 1, end, pageFilter);
      } while (first >= 0
          && drafts.size() < MAX_PAGES_PER_FLUSH
          && env.ticker().read() - startNanos <= timeLimitNanos);
      writes.flushWritableMembers();
      List<ChecksumTable.Draft> retained = readBack(drafts);
      if (mayStore() && epoch().equals(before)) {
        retained.forEach(table::markStored);
      }
      writeMarks();
    }
    return true;
  }

  /**
   * Returns those of the flushed drafts that the members have retained. The old version of a page
   * would make all blocks that were written since appear damaged.
   */
  private List<ChecksumTable.Draft> readBack(List<ChecksumTable.Draft> drafts) throws IOException {
    List<ChecksumTable.Draft> retained = new ArrayList<>();
    for (int from = 0, end; from < drafts.size(); from = end) {
      int first = drafts.get(from).index();
      end = from + 1;
      while (end < drafts.size()
          && drafts.get(end).index() - drafts.get(end - 1).index() < MERGE_DISTANCE_PAGES
          && drafts.get(end).index() - first < ChecksumStorage.MAX_BLOCKS) {
        end++;
      }
      List<ChecksumStorage.StoredPage> stored =
          storage.readPages(first, drafts.get(end - 1).index() - first + 1);
      for (ChecksumTable.Draft draft : drafts.subList(from, end)) {
        ChecksumStorage.StoredPage found = stored.get(draft.index() - first);
        if (!found.readableCopiesDiffer() && haveSameValues(found.newest(), draft.page())) {
          retained.add(draft);
        }
      }
    }
    return retained;
  }

  private static boolean haveSameValues(Page one, Page other) {
    return one.values().equals(other.values())
        || IntStream.range(0, ChecksumArea.MAX_VALUES_PER_PAGE)
            .allMatch(i -> one.value(i) == other.value(i));
  }

  private int nextPendingPage(int from, int end, IntPredicate pageFilter) {
    int page = table.nextPendingPage(from);
    while (page >= 0 && page < end && !pageFilter.test(page)) {
      page = table.nextPendingPage(page + 1);
    }
    return page < end ? page : -1;
  }

  private int lastMergeablePage(int first, int end, IntPredicate pageFilter) {
    int limit = Math.min(end, ChecksumArea.leaderOf(first) + ChecksumArea.PAGES_PER_GROUP);
    int last = first;
    int next = first;
    while (next >= 0) {
      last = next;
      next = nextPendingPage(last + 1, Math.min(limit, last + MERGE_DISTANCE_PAGES), pageFilter);
    }
    return last;
  }

  private List<ChecksumTable.Draft> write(int first, int count) throws IOException {
    pageWriteLock.lock();
    try {
      if (frozen) {
        return List.of();
      }
      List<ChecksumTable.Draft> drafts = new ArrayList<>();
      List<Page> pages = new ArrayList<>();
      List<ChecksumStorage.StoredPage> stored = storage.readPages(first, count);
      boolean needsDurableMarks = false;
      for (ChecksumStorage.StoredPage found : stored) {
        Optional<ChecksumTable.Draft> draft =
            table.createDraft(first + pages.size(), found.newest());
        draft.ifPresent(drafts::add);
        if (draft.isPresent() && mayExposeOutdatedCopy(found, draft.get().page())) {
          table.requireStoredMark(first + pages.size());
          needsDurableMarks = true;
        }
        pages.add(draft.map(ChecksumTable.Draft::page).orElse(found.newest()));
      }
      if (needsDurableMarks) {
        writeMarks(true);
      }
      if (table.area().mayOmitPages()) {
        OmittedPages.write(storage, first, stored, pages);
      } else {
        storage.writePages(first, pages, _ -> true);
      }
      if (stored.stream().anyMatch(ChecksumStorage.StoredPage::isDamaged)) {
        // The next write of such a page reads equal copies, so it relies on this one being durable.
        writes.flushWritableMembers();
      }
      for (int i = 0; i < count; i++) {
        table.cache(first + i, pages.get(i));
        onPageChange.accept(first + i);
      }
      return List.copyOf(drafts);
    } finally {
      pageWriteLock.unlock();
    }
  }

  /**
   * Returns whether a power cut could tear the newest copy of a page and leave an outdated one to
   * be trusted. A write that keeps all values changes only the first sector, so it cannot tear.
   */
  private static boolean mayExposeOutdatedCopy(ChecksumStorage.StoredPage found, Page next) {
    return found.isDamaged() && !found.newest().isAbsent() && !haveSameValues(next, found.newest());
  }

  /**
   * Returns whether the data covered by a checksum page is idle. Data is idle if its bitmap bits
   * are clear, which happens after several seconds without a write.
   */
  boolean isIdle(int page) {
    SectorRange range = table.area().rangeOf(page);
    return !bitmap.isAnyDirty(range);
  }

  /**
   * Copies the next batch of checksum pages to the members that are being rebuilt. Once all pages
   * are copied, this method copies each slot's bitmap of outdated pages. Copying is needed because
   * a member that is being rebuilt might have outdated checksums, even if it was re-added using the
   * write-intent bitmap.
   *
   * @return the page at which to continue, or -1 if the copy is complete
   */
  int copyToRebuildingMembers(int first) throws IOException {
    if (first < table.area().pages()) {
      int count = Math.min(ChecksumStorage.MAX_BLOCKS, table.area().pages() - first);
      pageWriteLock.lock();
      try {
        List<Page> pages =
            storage.readPages(first, count).stream()
                .map(ChecksumStorage.StoredPage::newest)
                .toList();
        storage.writePages(first, pages, MirrorLeg::isRecovering);
      } finally {
        pageWriteLock.unlock();
      }
      return first + count;
    }
    for (int slot = 0; slot < table.area().slots(); slot++) {
      SortedMap<Integer, BitSet> marks = new TreeMap<>();
      for (int index = 0; index < table.area().markBlocks(); index++) {
        marks.put(index, storage.readMarks(slot, index));
      }
      storage.writeMarks(table.area(), slot, marks, MirrorLeg::isRecovering, false);
    }
    return -1;
  }
}
