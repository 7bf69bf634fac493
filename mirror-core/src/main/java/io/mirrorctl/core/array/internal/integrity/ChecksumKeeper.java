package io.mirrorctl.core.array.internal.integrity;

import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.internal.io.MemberWrites;
import io.mirrorctl.core.array.internal.member.Leg;
import io.mirrorctl.core.array.internal.membership.ArrayAccess;
import io.mirrorctl.core.array.internal.membership.MemberChanges;
import io.mirrorctl.core.array.internal.metadata.SlotStorage;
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
import org.jspecify.annotations.Nullable;

/**
 * Brings this node's marks and notes to the members, so that a value that counts on disk is that of
 * the data (invariant I13). There is no journal; three rules see to it:
 *
 * <ul>
 *   <li>a bit of the bitmap goes only when the marks of all pages written under it are durable
 *   <li>a mark goes only when its page is durable on all members, and nothing was noted since
 *   <li>pages change only while every role is in sync, and a member that is filled gets them all
 * </ul>
 *
 * <p>Threading: any thread, outside the gate. On a shared array only the node with the permit to
 * copy may {@link #store}.
 */
final class ChecksumKeeper {
  /** Pages that are so close are written together with those between them. */
  private static final int NEAR = 32;

  /** So many pages are written for one flush. */
  private static final int MOST_DRAFTS = 2048;

  private final ArrayAccess access;
  private final MemberChanges members;
  private final MemberWrites writes;
  private final WriteIntentBitmap bitmap;
  private final SlotStorage slotStorage;
  private final ClusterPort cluster;
  private final Env env;

  private final ChecksumTable table;
  private final ChecksumStorage storage;
  private final Lock changingPages;
  private final IntConsumer onPageChange;

  /** Whether pages must not change, because they are being moved. */
  private volatile boolean frozen;

  /** No older marks land after newer ones. */
  private final ReentrantLock marking = new ReentrantLock();

  /** In which the members got all marks that have not changed since; guarded by marking. */
  private @Nullable Epoch marksWritten;

  /** Where {@link #store} goes on, so that it comes by all pages. */
  private volatile int cursor;

  /** While it stays the same, all members keep what they get. */
  private record Epoch(long events, long losses) {}

  /**
   * @param changingPages keeps those out that judge by pages
   */
  ChecksumKeeper(
      ArrayAccess access,
      MemberChanges members,
      MemberWrites writes,
      WriteIntentBitmap bitmap,
      SlotStorage slotStorage,
      ClusterPort cluster,
      Env env,
      ChecksumTable table,
      ChecksumStorage storage,
      Lock changingPages,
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
    this.changingPages = changingPages;
  }

  private Epoch epoch() {
    return new Epoch(members.current().events(), writes.losses());
  }

  /** Whether pages may change now: just when bits may be cleared. */
  boolean mayStore() {
    return !frozen && !access.isReadOnly() && slotStorage.clearableAtEvents().isPresent();
  }

  /** Stops or resumes the storing of pages. No page is being written when this returns. */
  void freeze(boolean value) {
    changingPages.lock();
    try {
      frozen = value;
    } finally {
      changingPages.unlock();
    }
  }

  /** Writes the marks that a member may lack; the next flush makes them durable. */
  void writeMarks() throws IOException {
    writeMarks(false);
  }

  private void writeMarks(boolean durable) throws IOException {
    marking.lock();
    try {
      Epoch now = epoch();
      boolean all = durable || !now.equals(marksWritten);
      marksWritten = null;
      ChecksumArea area;
      do {
        area = table.area();
        storage.writeMarks(area, cluster.slot(), table.takeMarks(all), _ -> true, durable);
        all = true;
      } while (!area.equals(table.area()));
      marksWritten = now;
    } finally {
      marking.unlock();
    }
  }

  /** Adds the marks that a slot has on the members to this node's, in memory. */
  void load(int slot) throws IOException {
    table.forget(storage.readMarks(slot));
  }

  /** Makes this node's marks durable, and only then takes those of these slots away. */
  void replace(List<Integer> slots) throws IOException {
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
   * Writes pending pages and takes their marks away, if pages may change now.
   *
   * @param wanted which of them
   * @param nanos after so long no further write begins
   */
  void store(IntPredicate wanted, long nanos) throws IOException {
    long began = env.ticker().read();
    int start = cursor;
    if (storeFrom(start, table.area().pages(), wanted, began, nanos)) {
      boolean _ = storeFrom(0, start, wanted, began, nanos);
    }
  }

  /** Whether it has come to the end. */
  private boolean storeFrom(int from, int end, IntPredicate wanted, long began, long nanos)
      throws IOException {
    int first = next(from, end, wanted);
    while (first >= 0) {
      Epoch before = epoch();
      if (!mayStore() || env.ticker().read() - began > nanos) {
        return false;
      }
      List<ChecksumTable.Draft> drafts = new ArrayList<>();
      do {
        int last = lastNear(first, end, wanted);
        drafts.addAll(write(first, last - first + 1));
        cursor = last + 1;
        first = next(last + 1, end, wanted);
      } while (first >= 0 && drafts.size() < MOST_DRAFTS && env.ticker().read() - began <= nanos);
      writes.flushReceivers();
      if (mayStore() && epoch().equals(before)) {
        drafts.forEach(table::stored);
      }
      writeMarks();
    }
    return true;
  }

  private int next(int from, int end, IntPredicate wanted) {
    int page = table.nextPending(from);
    while (page >= 0 && page < end && !wanted.test(page)) {
      page = table.nextPending(page + 1);
    }
    return page < end ? page : -1;
  }

  private int lastNear(int first, int end, IntPredicate wanted) {
    int limit = Math.min(end, first + ChecksumStorage.MOST_BLOCKS);
    int last = first;
    int next = first;
    while (next >= 0) {
      last = next;
      next = next(last + 1, Math.min(limit, last + NEAR), wanted);
    }
    return last;
  }

  private List<ChecksumTable.Draft> write(int first, int count) throws IOException {
    changingPages.lock();
    try {
      if (frozen) {
        return List.of();
      }
      List<ChecksumTable.Draft> drafts = new ArrayList<>();
      List<Page> pages = new ArrayList<>();
      for (ChecksumStorage.Found found : storage.readPages(first, count)) {
        Optional<ChecksumTable.Draft> draft = table.draft(first + pages.size(), found.newest());
        draft.ifPresent(drafts::add);
        pages.add(draft.map(ChecksumTable.Draft::page).orElse(found.newest()));
      }
      storage.writePages(first, pages, _ -> true);
      for (int i = 0; i < count; i++) {
        table.cache(first + i, pages.get(i));
        onPageChange.accept(first + i);
      }
      return drafts;
    } finally {
      changingPages.unlock();
    }
  }

  /** Whether no write has come to a page for some seconds: its bits are clear. */
  boolean isIdle(int page) {
    SectorRange range = table.area().rangeOf(page);
    return !bitmap.isAnyDirty(range);
  }

  /**
   * Gives the members that are being filled the next pages, or at the end the marks of all slots.
   * Whatever they held may be older, also if they come back by bitmap.
   *
   * @return the page with which to go on; -1 if they have all
   */
  int copyFrom(int first) throws IOException {
    if (first < table.area().pages()) {
      int count = Math.min(ChecksumStorage.MOST_BLOCKS, table.area().pages() - first);
      changingPages.lock();
      try {
        List<Page> pages =
            storage.readPages(first, count).stream().map(ChecksumStorage.Found::newest).toList();
        storage.writePages(first, pages, Leg::isRecovering);
      } finally {
        changingPages.unlock();
      }
      return first + count;
    }
    for (int slot = 0; slot < table.area().slots(); slot++) {
      SortedMap<Integer, BitSet> marks = new TreeMap<>();
      for (int index = 0; index < table.area().markBlocks(); index++) {
        marks.put(index, storage.readMarks(slot, index));
      }
      storage.writeMarks(table.area(), slot, marks, Leg::isRecovering, false);
    }
    return -1;
  }
}
