package io.mirrorctl.core.array.internal.metadata;

import io.mirrorctl.core.array.internal.io.MemberWriteDispatcher;
import io.mirrorctl.core.array.internal.member.CandidateDisk;
import io.mirrorctl.core.array.internal.member.IoTask;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.member.ParallelMemberIo;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.bitmap.BitmapPage;
import io.mirrorctl.core.bitmap.BitmapStorage;
import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.format.BitmapArea;
import io.mirrorctl.core.format.BitmapGeometry;
import io.mirrorctl.core.format.BitmapHeader;
import io.mirrorctl.core.format.BitmapHeaderCodec;
import io.mirrorctl.core.format.BitmapHeaderReadResult;
import io.mirrorctl.core.format.BitmapSlotImage;
import io.mirrorctl.core.format.RollbackDetectionCounter;
import io.mirrorctl.core.format.Superblock;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.Set;

/**
 * The on-disk storage of one slot's bitmap. Every page is written to all members that receive
 * writes. When a page write returns, the page is durable on all of those members that have not
 * failed. An array that has no bitmap or is read-only keeps its bits in memory.
 */
public final class BitmapSlotStorage implements BitmapStorage {
  private final MemberWriteDispatcher writes;
  private final MemberSetManager members;
  private final int slot;
  private final boolean inMemory;
  private volatile BitmapGeometry geometry;
  private volatile boolean ownsAllSlots;
  private volatile ParallelMemberIo.LegOperation diskCheck = _ -> {};
  private volatile IoTask preFlushTask = () -> {};

  public BitmapSlotStorage(
      MemberWriteDispatcher writes,
      MemberSetManager members,
      int slot,
      BitmapGeometry geometry,
      boolean inMemory) {
    this.writes = writes;
    this.members = members;
    this.slot = slot;
    this.geometry = geometry;
    this.inMemory = inMemory;
  }

  /** Sets the identity check, which throws if a different disk has taken a member's place. */
  public void setDiskCheck(ParallelMemberIo.LegOperation check) {
    diskCheck = check;
  }

  /**
   * Sets the task that writes other metadata, such as checksums. This metadata must be durable
   * before bitmap bits are cleared.
   */
  public void setPreFlushTask(IoTask task) {
    preFlushTask = task;
  }

  /** Returns the number of this node's slot. */
  public int slot() {
    return slot;
  }

  public void setGeometry(BitmapGeometry next) {
    geometry = next;
  }

  @Override
  public void writePages(List<BitmapPage> pages) throws IOException {
    if (!inMemory) {
      writes.runOnWritableMembers(leg -> {
        // Check the disk's identity here, because the first write after an idle period updates the
        // bitmap before it writes data.
        diskCheck.apply(leg);
        Member member = leg.member();
        member.withBitmapWriteLock(() -> writePages(member, pages));
      });
    }
  }

  @Override
  public void flushMembers() throws IOException {
    preFlushTask.run();
    writes.flushWritableMembers();
  }

  @Override
  public OptionalLong clearableAtEvents() {
    MemberSet set = members.current();
    return set.isComplete() && !members.hasPendingFailures() && !writes.isDurabilityInDoubt()
        ? OptionalLong.of(set.events())
        : OptionalLong.empty();
  }

  private void writePages(Member member, List<BitmapPage> pages) throws IOException {
    BitmapArea area = area(member.superblock(), geometry, slot + 1);
    boolean single = pages.size() == 1;
    for (BitmapPage page : pages) {
      member
          .device()
          .write(
              area.pageOffsetBytes(slot, page.index()),
              page.image().duplicate(),
              single ? WriteOption.ONLY_DURABLE : WriteOption.NONE);
    }
    if (!single) {
      member.flush();
    }
  }

  /**
   * Rewrites the first bitmap page on one member with its current contents. The caller must be
   * inside {@code Member.withBitmapWriteLock}.
   */
  public void writeFirstPage(Member member, WriteIntentBitmap bitmap) throws IOException {
    if (inMemory) {
      return;
    }
    ByteBuffer image = ByteBuffer.allocate(BitmapPage.BYTES);
    bitmap.copyFirstPage(image);
    writePages(member, List.of(new BitmapPage(0, image)));
  }

  /**
   * Makes this node maintain all slots of the bitmap, not just its own. The other slots have no
   * bits set.
   */
  public void ownAllSlots() {
    ownsAllSlots = true;
  }

  /**
   * Clears the other nodes' bitmap slots on members that are being rebuilt. Does nothing unless
   * this node is responsible for those slots. The slots are cleared because whatever they held
   * before the disk joined the array is meaningless.
   */
  public void writeVacantSlots(BitmapHeader ownHeader) throws IOException {
    if (inMemory || !ownsAllSlots || ownHeader.slots() == 1) {
      return;
    }
    writes.runOnWritableMembers(leg -> {
      if (leg.isRecovering()) {
        clearUnusedSlots(leg.member(), ownHeader, Set.of());
        leg.member().flush();
      }
    });
  }

  /**
   * Writes this node's slot, and optionally all other slots, to a member that is starting to
   * receive writes. I/O must be paused.
   *
   * @param inUse the slots of other nodes, which those nodes write again later; empty to write only
   *     this node's slot
   */
  public void initializeSlots(Member member, WriteIntentBitmap bitmap, Optional<Set<Integer>> inUse)
      throws IOException {
    BitmapHeader ownHeader = bitmap.header();
    BitmapArea area = area(member.superblock(), geometry, ownHeader.slots());
    if (inUse.isPresent()) {
      clearUnusedSlots(member, ownHeader, inUse.get());
      for (int number : inUse.get()) {
        copySlot(number, area, member);
      }
    }
    bitmap.copyTo((index, image) ->
        member.device().write(area.pageOffsetBytes(slot, index), image, WriteOption.NONE));
    member.flush();
  }

  /**
   * Clears the unused bitmap slots on a member that is not in sync. Each slot's {@code
   * RollbackDetectionCounter} is copied from the in-sync members. Without these counters, the
   * member would be mistaken for a restored snapshot after its next failure.
   *
   * @param inUse the slots of other nodes
   */
  void clearUnusedSlots(Member member, BitmapHeader ownHeader, Set<Integer> inUse)
      throws IOException {
    BitmapArea area = area(member.superblock(), geometry, ownHeader.slots());
    BitmapHeader vacant = ownHeader.toBuilder().events(0).eventsCleared(0).build();
    RollbackDetectionCounter[] traces = inSyncTraces(ownHeader.slots());
    for (int number = 0; number < ownHeader.slots(); number++) {
      if (number != slot && !inUse.contains(number)) {
        BitmapSlotInitializer.write(member.device(), area, number, vacant, traces[number]);
      }
    }
  }

  /**
   * Returns, for each bitmap slot, the highest rollback detection counter on the in-sync members.
   * Read errors are ignored, because an error on an in-sync member must not cause the new member to
   * fail. If a counter cannot be read, the worst result is a full rebuild later.
   */
  private RollbackDetectionCounter[] inSyncTraces(int slots) {
    var traces = new RollbackDetectionCounter[slots];
    Arrays.fill(traces, RollbackDetectionCounter.NONE);
    for (MirrorLeg leg : members.readable()) {
      try {
        CandidateDisk source = CandidateDisk.read(leg.member().device());
        for (int number = 0; number < slots; number++) {
          traces[number] = traces[number].max(source.metadata().readTrace(source.device(), number));
        }
      } catch (IOException unreadable) {
        // The remaining members have the same traces.
      }
    }
    return traces;
  }

  /**
   * Records a new array size in the unused slots. The bits in those slots are preserved, because a
   * dead node may have left bits set. I/O must be paused.
   *
   * @param inUse the slots of other nodes
   */
  void resizeVacantSlots(
      Member member, BitmapHeader ownHeader, BitmapGeometry next, Set<Integer> inUse)
      throws IOException {
    BitmapArea area = area(member.superblock(), next, ownHeader.slots());
    ByteBuffer page = ByteBuffer.allocate(BitmapPage.BYTES);
    for (int number = 0; number < ownHeader.slots(); number++) {
      if (number == slot || inUse.contains(number)) {
        continue;
      }
      member.device().read(area.pageOffsetBytes(number, 0), page.clear());
      if (BitmapHeaderCodec.decode(page.clear())
          instanceof BitmapHeaderReadResult.Valid(var header)) {
        BitmapHeaderCodec.encodeInto(
            page, header.toBuilder().syncSize(next.syncSizeSectors()).build());
        member.device().write(area.pageOffsetBytes(number, 0), page, WriteOption.NONE);
      }
    }
    member.flush();
  }

  /**
   * Copies another node's bitmap slot from an in-sync member to a new member. Normally, each node
   * writes its own slot to the new member. However, a node that is about to leave does not write
   * its slot, even if the slot has dirty bits. Without this copy, the new member would lack the
   * dirty bits of a departing node.
   */
  private void copySlot(int number, BitmapArea area, Member to) throws IOException {
    IOException failure =
        new DeviceException(IoFailure.OTHER, "there is no in-sync member to copy from");
    for (MirrorLeg leg : members.readable()) {
      try {
        copySlot(number, leg.member(), area, to);
        return;
      } catch (IOException e) {
        failure = e;
      }
    }
    throw failure;
  }

  private void copySlot(int number, Member from, BitmapArea area, Member to) throws IOException {
    BitmapArea source = area(from.superblock(), geometry, area.slots());
    ByteBuffer page = ByteBuffer.allocate(BitmapPage.BYTES);
    for (long index = 0; index < geometry.pages(); index++) {
      from.device().read(source.pageOffsetBytes(number, index), page.clear());
      to.device().write(area.pageOffsetBytes(number, index), page.flip(), WriteOption.NONE);
    }
  }

  /**
   * Reads another node's slot from every in-sync member, and merges its bits into the in-memory
   * bitmap. A member whose bits cannot be read is marked faulty, because a bit might be set on that
   * member and on no other.
   */
  public void load(int otherSlot, WriteIntentBitmap bitmap) throws IOException {
    load(otherSlot, bitmap, false);
  }

  /** Loads a slot; see {@link WriteIntentBitmap#load(BitmapGeometry, ByteBuffer, boolean)}. */
  public void load(int otherSlot, WriteIntentBitmap bitmap, boolean tracked) throws IOException {
    for (MirrorLeg leg : members.readable()) {
      try {
        loadSlot(CandidateDisk.read(leg.member().device()), otherSlot, bitmap, tracked);
      } catch (IOException e) {
        writes.failMember(new ParallelMemberIo.Failure(leg, e));
        throw new DeviceException(
            DeviceException.kindOf(e),
            "bitmap slot %d cannot be read: %s".formatted(otherSlot, e.getMessage()),
            e);
      }
    }
  }

  /**
   * Merges the bits of one slot, as stored on one disk, into the in-memory bitmap. A slot that was
   * written for a different array size is still used for the chunks that it covers. Chunks beyond
   * the end of the stored slot are marked as needing a resync.
   */
  public static void loadSlot(
      CandidateDisk candidate, int slot, WriteIntentBitmap bitmap, boolean tracked)
      throws IOException {
    BitmapSlotImage image = candidate.metadata().readSlot(candidate.device(), slot);
    BitmapGeometry stored = image.geometry();
    BitmapGeometry current = bitmap.geometry();
    if (stored.equals(current)) {
      bitmap.load(current, image.bits(), tracked);
      return;
    }
    byte[] fitted = new byte[Math.toIntExact(current.bitmapBytes())];
    if (stored.chunkBytes() == current.chunkBytes()) {
      ByteBuffer bits = image.bits();
      int known = Math.min(fitted.length, bits.remaining());
      bits.get(fitted, 0, known);
      if (stored.syncSizeSectors() < current.syncSizeSectors()) {
        Arrays.fill(fitted, Math.max(0, known - 1), fitted.length, (byte) 0xFF);
      }
    } else {
      Arrays.fill(fitted, (byte) 0xFF);
    }
    bitmap.load(current, ByteBuffer.wrap(fitted), tracked);
  }

  /**
   * Raises {@code events_cleared} in this node's slot to the highest value in any slot. That field
   * holds the event count at which a bit was last cleared. Without this update, the highest value
   * could be lost when another node's slot is cleared.
   */
  public void raiseEventsCleared(WriteIntentBitmap bitmap) throws IOException {
    long cleared = maxEventsCleared();
    if (cleared > bitmap.header().eventsCleared()) {
      bitmap.updateHeader(header ->
          header.toBuilder().eventsCleared(Math.max(cleared, header.eventsCleared())).build());
    }
  }

  /** Returns the highest {@code events_cleared} value of all slots on all in-sync members. */
  public long maxEventsCleared() throws IOException {
    long cleared = 0;
    for (MirrorLeg leg : members.readable()) {
      cleared = Math.max(cleared, CandidateDisk.read(leg.member().device()).eventsCleared());
    }
    return cleared;
  }

  /** Durably clears another node's slot on every member that receives writes. */
  public void clear(int otherSlot, BitmapHeader ownHeader) throws IOException {
    BitmapHeader empty = ownHeader.toBuilder().events(0).build();
    RollbackDetectionCounter last = traceOf(otherSlot);
    RollbackDetectionCounter next = last.isKnown() ? last.next(1) : last;
    writes.runOnWritableMembers(leg -> {
      BitmapSlotInitializer.write(
          leg.member().device(),
          area(leg.member().superblock(), geometry, ownHeader.slots()),
          otherSlot,
          empty,
          next);
      leg.member().flush();
    });
  }

  /**
   * Returns the highest rollback-detection counter (trace) that any in-sync member stores for a
   * bitmap slot.
   */
  private RollbackDetectionCounter traceOf(int otherSlot) throws IOException {
    RollbackDetectionCounter last = RollbackDetectionCounter.NONE;
    for (MirrorLeg leg : members.readable()) {
      BlockDevice device = leg.member().device();
      last = last.max(CandidateDisk.read(device).metadata().readTrace(device, otherSlot));
    }
    return last;
  }

  /** Returns the location of the slots on a member. */
  public static BitmapArea area(Superblock superblock, BitmapGeometry geometry, int slots) {
    return new BitmapArea(superblock.superOffset() + superblock.bitmapOffset(), geometry, slots);
  }
}
