package io.mirrorctl.core.array.internal.integrity;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;
import static io.mirrorctl.core.format.ChecksumArea.MARKS_PER_BLOCK;

import io.mirrorctl.core.array.internal.io.MemberWriteDispatcher;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.ParallelMemberIo;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.array.internal.metadata.SuperblockWriter;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.checksum.ChecksumTable;
import io.mirrorctl.core.format.ChecksumArea;
import io.mirrorctl.core.format.ChecksumCodec;
import io.mirrorctl.core.format.ChecksumCodec.Label;
import io.mirrorctl.core.format.ChecksumCodec.Page;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.BitSet;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.Executor;

/**
 * An operation that moves the checksum area to the new end of a growing array, so that the existing
 * checksums stay valid.
 *
 * <p>Clients keep running while the checksum pages are copied. The area also contains a bitmap of
 * outdated checksum pages, which client writes keep changing. That bitmap is therefore copied just
 * before the superblocks are written, while I/O is paused on all nodes. The array size determines
 * where nodes look for the checksum area. Writing the new size to the superblocks therefore
 * switches to the new area atomically.
 *
 * <p>If the array grows by less than the size of the checksum area, the new area overwrites the old
 * one. In that case, an interrupted move can lose checksums, which are then computed again. An
 * interruption never leaves an incorrect checksum, because every block of an area records its own
 * position.
 *
 * <p>Threading: the caller ensures that no node writes checksum pages during the move.
 */
final class ChecksumAreaRelocator implements SuperblockWriter.ResizeListener {
  private final ChecksumTable table;
  private final ChecksumStorage storage;
  private final Executor io;
  private final MemberSetManager members;
  private final MemberWriteDispatcher writes;
  private final UUID uuid;
  private final int ownSlot;
  private final Label label;
  private final ChecksumArea from;
  private final ChecksumArea to;

  /**
   * The flags that mark checksum pages as outdated, keyed by slot and by the block in which the
   * flags are stored. The flags are read only once, because writing them to the new checksum area
   * can overwrite the originals.
   */
  private final Map<List<Integer>, BitSet> marks = new HashMap<>();

  private boolean areMarksRead;

  /**
   * Creates an operation that moves the checksums to a new checksum area.
   *
   * @param label the label of the new area
   */
  ChecksumAreaRelocator(
      ChecksumSubsystem subsystem,
      Executor io,
      MemberSetManager members,
      MemberWriteDispatcher writes,
      UUID uuid,
      int ownSlot,
      Label label) {
    this.table = subsystem.table();
    this.storage = subsystem.storage();
    this.io = io;
    this.members = members;
    this.writes = writes;
    this.uuid = uuid;
    this.ownSlot = ownSlot;
    this.label = label;
    this.from = storage.area();
    this.to = label.area();
  }

  /** Returns whether the new area overwrites a part of the old one. */
  boolean overlaps() {
    return ChecksumArea.labelOffset(to.arrayBytes()) < from.end();
  }

  /**
   * Copies the checksum pages durably. The copy starts with the last page, so that no page is
   * overwritten before it is read.
   */
  void copyPages() throws IOException {
    ChecksumStorage target = storage.withArea(to);
    for (int end = from.pages(), first; end > 0; end = first) {
      first = ChecksumArea.leaderOf(end - 1);
      List<Page> pages =
          storage.readPages(first, end - first).stream()
              .map(ChecksumStorage.StoredPage::newest)
              .toList();
      long events;
      long losses;
      do { // A member may miss the write and still stay in the array.
        events = members.current().events();
        losses = writes.losses();
        target.writePages(first, pages, _ -> true);
        writes.flushWritableMembers();
        members.awaitFailuresRecorded();
      } while (events != members.current().events() || losses != writes.losses());
    }
  }

  /**
   * Stops all writes to the old area, which is about to be zeroed. An unshared array resumes its
   * I/O between two attempts to commit the new size, although a superblock may already have it.
   */
  void abandonOldArea() {
    storage.discardWritesTo(from);
  }

  @Override
  public boolean movesChecksums() {
    return true;
  }

  @Override
  public void afterResize() {
    table.grow(to, true);
  }

  /** Writes the new checksum area's label and its bitmaps of outdated pages. */
  @Override
  public List<ParallelMemberIo.Failure> beforeResize(MemberSet set) {

    if (!areMarksRead) {
      // A block of marks that one member cannot read is taken from the other members. If no member
      // can read the block, all its pages count as marked.
      set.inSync()
          .forEach(leg -> {
            var _ = ParallelMemberIo.attempt(leg, one -> readMarks(one.member()));
          });
      areMarksRead = true;
    }
    return ParallelMemberIo.run(set.writable(), leg -> writeMarks(leg.member()), io);
  }

  private void readMarks(Member member) throws IOException {
    for (int slot = 0; slot < from.slots(); slot++) {
      ByteBuffer image = ByteBuffer.allocate(from.markBlocks() * BLOCK_BYTES);
      member.read(from.markBlockOffset(slot, 0), image.duplicate());
      for (int index = 0; index < from.markBlocks(); index++) {
        List<Integer> key = List.of(slot, index);
        ChecksumCodec.decodeMarks(image.slice(index * BLOCK_BYTES, BLOCK_BYTES), uuid, slot, index)
            .ifPresent(valid -> marks.computeIfAbsent(key, _ -> new BitSet()).or(valid));
      }
    }
  }

  private void writeMarks(Member member) throws IOException {
    for (int slot = 0; slot < to.slots(); slot++) {
      ByteBuffer image = ByteBuffer.allocate(to.markBlocks() * BLOCK_BYTES);
      for (int index = 0; index < to.markBlocks(); index++) {
        ChecksumCodec.encodeMarks(
            image.slice(index * BLOCK_BYTES, BLOCK_BYTES),
            uuid,
            slot,
            index,
            newMarks(slot, index));
      }
      member.overwrite(to.markBlockOffset(slot, 0), image, WriteOption.ONLY_DURABLE);
    }
    ByteBuffer block = ByteBuffer.allocate(BLOCK_BYTES);
    ChecksumCodec.encodeLabel(block, uuid, label);
    member.overwrite(ChecksumArea.labelOffset(to.arrayBytes()), block, WriteOption.ONLY_DURABLE);
  }

  /**
   * Returns one block of the bitmap that flags outdated checksum pages, for use in the new checksum
   * area. In this node's own slot, the pages that cover the newly added data are flagged as well.
   */
  private BitSet newMarks(int slot, int index) {
    var block = new BitSet();
    BitSet old = marks.get(List.of(slot, index));
    if (old == null) {
      block.set(0, bitOf(from.pages(), index));
    } else {
      block.or(old);
    }
    if (slot == ownSlot) {
      block.set(bitOf(to.pageOf(from.blocks()), index), bitOf(to.pages(), index));
    }
    return block;
  }

  private static int bitOf(int page, int markBlock) {
    return Math.clamp(page - (long) markBlock * MARKS_PER_BLOCK, 0, MARKS_PER_BLOCK);
  }
}
