package io.mirrorctl.core.array.internal.integrity;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;
import static io.mirrorctl.core.format.ChecksumArea.MARKS_PER_BLOCK;
import static io.mirrorctl.core.format.ChecksumArea.MAX_VALUES_PER_PAGE;

import io.mirrorctl.core.array.internal.io.MemberWriteDispatcher;
import io.mirrorctl.core.array.internal.member.DiskRequest.SlowReadException;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.member.ParallelMemberIo;
import io.mirrorctl.core.array.internal.membership.MemberIoQuiesceGate;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.array.internal.metadata.BitmapSlotStorage;
import io.mirrorctl.core.array.internal.metadata.DiskIdentityMonitor;
import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapGeometry;
import io.mirrorctl.core.format.BlankDiskScanner;
import io.mirrorctl.core.format.ChecksumArea;
import io.mirrorctl.core.format.ChecksumCodec;
import io.mirrorctl.core.format.ChecksumCodec.Label;
import io.mirrorctl.core.format.ChecksumCodec.Page;
import io.mirrorctl.core.format.ChecksumKind;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.BitSet;
import java.util.Comparator;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.SortedMap;
import java.util.UUID;
import java.util.function.Function;
import java.util.function.Predicate;
import java.util.function.Supplier;
import org.jspecify.annotations.Nullable;

/**
 * The component that reads and writes the {@link ChecksumArea} on the members. The area is read
 * from all in-sync members, because any one member might have lost a write. The area is written to
 * all members that receive writes.
 *
 * <p>Threading: any thread that is not inside the {@link MemberIoQuiesceGate}.
 */
final class ChecksumStorage {
  /** The maximum number of blocks in one read or write. */
  static final int MAX_BLOCKS = 256;

  /** The maximum number of blocks in a read of the marks of several slots. */
  private static final int MAX_POLLED_BLOCKS = 64;

  private static final byte[] BLANK_BLOCK = new byte[BLOCK_BYTES];

  private final MemberSetManager members;
  private final MemberIoQuiesceGate gate;
  private final MemberWriteDispatcher writes;
  private final WriteIntentBitmap bitmap;
  private final DiskIdentityMonitor identityMonitor;
  private final Env env;
  private final AlignedBuffers buffers = AlignedBuffers.shared();
  private final UUID uuid;
  private final Supplier<ChecksumArea> area;
  private volatile boolean closed;

  /** The area that a grow is turning into client data, or null. */
  private volatile @Nullable ChecksumArea abandoned;

  /**
   * Creates the storage for an array's checksums.
   *
   * @param area supplies the current area, which changes only while the {@link MemberIoQuiesceGate}
   *     has paused all I/O
   */
  ChecksumStorage(
      UUID uuid,
      MemberSetManager members,
      MemberIoQuiesceGate gate,
      MemberWriteDispatcher writes,
      WriteIntentBitmap bitmap,
      DiskIdentityMonitor identityMonitor,
      Env env,
      Supplier<ChecksumArea> area) {
    this.members = members;
    this.gate = gate;
    this.writes = writes;
    this.bitmap = bitmap;
    this.identityMonitor = identityMonitor;
    this.env = env;
    this.uuid = uuid;
    this.area = area;
  }

  ChecksumArea area() {
    return area.get();
  }

  /** Returns a {@code ChecksumStorage} that accesses another checksum area on the same members. */
  ChecksumStorage withArea(ChecksumArea other) {
    return new ChecksumStorage(
        uuid, members, gate, writes, bitmap, identityMonitor, env, () -> other);
  }

  /**
   * Closes this storage, so that all later writes to it are discarded. The checksum area might
   * subsequently be reused for client data. The caller must have paused all I/O with the {@link
   * MemberIoQuiesceGate}.
   */
  void close() {
    closed = true;
  }

  /** Discards writes to an area until {@link #resumeWrites}. The caller must have paused I/O. */
  void discardWritesTo(ChecksumArea former) {
    abandoned = former;
  }

  /** Ends the effect of {@link #discardWritesTo}, and returns whether it had been called. */
  boolean resumeWrites() {
    boolean wasDiscarding = abandoned != null;
    abandoned = null;
    return wasDiscarding;
  }

  /**
   * Returns the checksum label of each in-sync member that has one, starting with the latest kind.
   * The reads bypass the {@link MemberIoQuiesceGate}.
   */
  static List<Label> readLabels(UUID uuid, int slots, MemberSet set) {

    long bytes = set.sizeSectors() * SectorRange.SECTOR_BYTES;
    long at = ChecksumArea.labelOffset(bytes);
    return set.inSync().stream()
        .filter(leg ->
            leg.member().superblock().dataSize() * SectorRange.SECTOR_BYTES > at + BLOCK_BYTES)
        .flatMap(leg -> readLabelBlock(leg, bytes).stream())
        .flatMap(block -> ChecksumCodec.decodeLabel(block, uuid, bytes, slots).stream())
        .sorted(Comparator.comparing(Label::kind).reversed())
        .toList();
  }

  /**
   * Returns the label that an interrupted grow has zeroed, or empty if no in-sync member has zeroes
   * in the place of its label. The reads bypass the {@link MemberIoQuiesceGate}.
   */
  static Optional<Label> recreateErasedLabel(UUID uuid, int slots, MemberSet set) {
    long bytes = set.sizeSectors() * SectorRange.SECTOR_BYTES;
    if (!ChecksumArea.isValid(bytes, slots, MAX_VALUES_PER_PAGE)) {
      return Optional.empty();
    }
    var area = new ChecksumArea(bytes, slots, MAX_VALUES_PER_PAGE);
    for (MirrorLeg leg : set.inSync()) {
      long room =
          leg.member().device().sizeBytes()
              - leg.member().superblock().dataOffset() * SectorRange.SECTOR_BYTES;
      if (room >= area.end()
          && readLabelBlock(leg, bytes).filter(BlankDiskScanner::isZero).isPresent()) {
        return Optional.of(new Label(area, true, ChecksumKind.UNDECIDED));
      }
    }
    return Optional.empty();
  }

  private static Optional<ByteBuffer> readLabelBlock(MirrorLeg leg, long arrayBytes) {
    ByteBuffer block = ByteBuffer.allocate(BLOCK_BYTES);
    long at = ChecksumArea.labelOffset(arrayBytes);
    return ParallelMemberIo.attempt(leg, _ -> leg.member().read(at, block.duplicate())).isEmpty()
        ? Optional.of(block)
        : Optional.empty();
  }

  /** Durably writes the label, or overwrites it with zeroes if {@code label} is empty. */
  void writeLabel(Optional<Label> label) throws IOException {
    ChecksumArea into = label.map(Label::area).orElse(area());
    write(
        into,
        ChecksumArea.labelOffset(into.arrayBytes()),
        1,
        new BitSet(),
        (block, _) ->
            label.ifPresentOrElse(
                one -> ChecksumCodec.encodeLabel(block, uuid, one), () -> block.put(BLANK_BLOCK)),
        _ -> true,
        true);
  }

  /**
   * The newest copy of a checksum page on the members.
   *
   * @param isDamaged whether some member lacks that copy
   * @param readableCopiesDiffer whether such a member has other data, rather than a read error
   */
  record StoredPage(Page newest, boolean isDamaged, boolean readableCopiesDiffer) {}

  /** Reads at most {@link #MAX_BLOCKS} pages. */
  List<StoredPage> readPages(int first, int count) throws IOException {
    return readPages(first, count, false);
  }

  /**
   * Reads checksum pages, like {@link #readPages(int, int)}.
   *
   * @param skipSlowMembers whether slow members may be skipped, in which case the returned pages
   *     might be outdated
   */
  List<StoredPage> readPages(int first, int count, boolean skipSlowMembers) throws IOException {
    return OmittedPages.read(
        first, count, (from, pages) -> readBlocks(from, pages, skipSlowMembers));
  }

  /** Implements {@link OmittedPages.BlockReader}. */
  private List<StoredPage> readBlocks(int first, int count, boolean skipSlowMembers)
      throws IOException {
    return read(
        _ -> area().pageOffset(first),
        count,
        skipSlowMembers,
        images -> {
          List<StoredPage> found = new ArrayList<>();
          for (int i = 0; i < count; i++) {
            found.add(newest(first + i, blocksAt(images, i)));
          }
          return found;
        });
  }

  private StoredPage newest(int index, List<Optional<ByteBuffer>> copies) {
    boolean areEqual = copies.stream().allMatch(copy -> copy.equals(copies.getFirst()));
    Page newest =
        copies.stream()
            .limit(areEqual ? 1 : copies.size())
            .flatMap(copy ->
                copy.flatMap(block -> ChecksumCodec.decodePage(block, uuid, index)).stream())
            .max(Comparator.comparingLong(Page::number))
            .orElseGet(() -> mayBeOmitted(index, copies) ? Page.OMITTED : Page.EMPTY);
    return new StoredPage(
        newest,
        !areEqual,
        !areEqual && copies.stream().flatMap(Optional::stream).distinct().count() > 1);
  }

  private boolean mayBeOmitted(int index, List<Optional<ByteBuffer>> copies) {
    return area().mayOmitPages()
        && index != ChecksumArea.leaderOf(index)
        && copies.stream().flatMap(Optional::stream).anyMatch(BlankDiskScanner::isZero);
  }

  /**
   * Writes at most {@link #MAX_BLOCKS} checksum pages, without flushing. The pages are written to
   * each writable member that satisfies the predicate {@code to}. If the area may omit pages, an
   * absent page becomes a blank block.
   */
  void writePages(int first, List<Page> pages, Predicate<MirrorLeg> to) throws IOException {
    var blank = new BitSet();
    for (int i = 0; i < pages.size() && area().mayOmitPages(); i++) {
      blank.set(i, pages.get(i).isAbsent());
    }
    write(
        area(),
        area().pageOffset(first),
        pages.size(),
        blank,
        (block, i) -> ChecksumCodec.encodePage(block, uuid, first + i, pages.get(i)),
        to,
        false);
  }

  /**
   * Reads one block of a slot's bitmap of outdated checksum pages. Returns the union of the marks
   * on all members. If no member has a valid copy of the block, every page counts as outdated.
   */
  BitSet readMarks(int slot, int index) throws IOException {
    return read(
        _ -> area().markBlockOffset(slot, index),
        1,
        false,
        images -> decodeMarks(blocksAt(images, 0), slot, index));
  }

  /**
   * Returns the union of {@link #readMarks(int, int)} over all slots but one. An idle node polls
   * these marks, so adjacent slots are read together.
   */
  BitSet readOtherMarks(int ownSlot, int index) throws IOException {
    ChecksumArea layout = area();
    int stride = layout.markBlocks();
    int slotsPerRead = Math.max(1, MAX_POLLED_BLOCKS / stride);
    var marks = new BitSet();
    for (int next = 0; next < layout.slots(); next += slotsPerRead) {
      int first = next;
      int count = Math.min(slotsPerRead, layout.slots() - first);
      marks.or(
          read(
              _ -> layout.markBlockOffset(first, index),
              (count - 1) * stride + 1,
              false,
              images -> {
                var found = new BitSet();
                for (int slot = first; slot < first + count; slot++) {
                  if (slot != ownSlot) {
                    found.or(decodeMarks(blocksAt(images, (slot - first) * stride), slot, index));
                  }
                }
                return found;
              }));
    }
    // A grow has moved the area if it differs, so that the blocks may have held client data.
    return layout.equals(area()) ? marks : readOtherMarks(ownSlot, index);
  }

  private BitSet decodeMarks(List<Optional<ByteBuffer>> copies, int slot, int index) {
    List<BitSet> valid =
        copies.stream()
            .flatMap(
                copy -> copy.flatMap(b -> ChecksumCodec.decodeMarks(b, uuid, slot, index)).stream())
            .toList();
    var marks = new BitSet();
    marks.set(0, MARKS_PER_BLOCK, valid.isEmpty());
    valid.forEach(marks::or);
    return marks.get(0, Math.min(MARKS_PER_BLOCK, area().pages() - index * MARKS_PER_BLOCK));
  }

  /**
   * Reads a slot's entire bitmap of outdated checksum pages. The result has one bit for each page.
   */
  BitSet readMarks(int slot) throws IOException {
    var all = new BitSet();
    for (int index = 0; index < area().markBlocks(); index++) {
      int first = index * MARKS_PER_BLOCK;
      BitSet marks = readMarks(slot, index);
      for (int from = marks.nextSetBit(0), to; from >= 0; from = marks.nextSetBit(to)) {
        to = marks.nextClearBit(from);
        all.set(first + from, first + to);
      }
    }
    return all;
  }

  /**
   * Writes part of a slot's bitmap of outdated checksum pages. The blocks go to each member that
   * receives writes and satisfies the predicate {@code to}.
   *
   * @param into the area to which the marks belong; nothing is written if it is no longer the
   *     current area
   * @param blocks the blocks of marks, by index
   */
  void writeMarks(
      ChecksumArea into,
      int slot,
      SortedMap<Integer, BitSet> blocks,
      Predicate<MirrorLeg> to,
      boolean durable)
      throws IOException {
    if (!into.equals(area())) {
      return;
    }
    List<Integer> indexes = List.copyOf(blocks.keySet());
    for (int from = 0, count; from < indexes.size(); from += count) {
      int first = indexes.get(from);
      count = 1;
      while (count < MAX_BLOCKS && blocks.containsKey(first + count)) {
        count++;
      }
      write(
          into,
          into.markBlockOffset(slot, first),
          count,
          new BitSet(),
          (block, i) ->
              ChecksumCodec.encodeMarks(block, uuid, slot, first + i, blocks.get(first + i)),
          to,
          durable);
    }
  }

  /**
   * Returns the dirty chunks from {@code first} to {@code last}, inclusive. A chunk is dirty if any
   * member has its bit set in the given bitmap slot. If a member cannot read that part of the
   * bitmap, every chunk in the range is returned.
   */
  BitSet dirtyChunks(int slot, long first, long last) throws IOException {
    BitmapGeometry geometry = bitmap.geometry();
    long headerBits = BitmapGeometry.HEADER_BYTES * Byte.SIZE;
    long pageBits = BitmapGeometry.PAGE_BYTES * Byte.SIZE;
    long page = (headerBits + first) / pageBits;
    return read(
        member ->
            BitmapSlotStorage.area(member.superblock(), geometry, area().slots())
                    .pageOffsetBytes(slot, page)
                - member.superblock().dataOffset() * SectorRange.SECTOR_BYTES,
        (int) ((headerBits + last) / pageBits - page + 1),
        false,
        images -> {
          var dirty = new BitSet();
          for (Optional<ByteBuffer> image : images) {
            Optional<BitSet> bits = image.map(BitSet::valueOf);
            for (long chunk = first; chunk <= last; chunk++) {
              if (bits.isEmpty() || bits.get().get((int) (headerBits + chunk - page * pageBits))) {
                dirty.set((int) chunk);
              }
            }
          }
          return dirty;
        });
  }

  private static List<Optional<ByteBuffer>> blocksAt(List<Optional<ByteBuffer>> images, int i) {
    return images.stream()
        .map(image -> image.map(all -> all.slice(i * BLOCK_BYTES, BLOCK_BYTES)))
        .toList();
  }

  /**
   * Reads blocks from all in-sync members. If a member is unreachable, this method requests that it
   * be marked as failed. This method does not wait for the member's failure to be recorded, because
   * the caller might be holding the cluster's token lock.
   *
   * @param offsetOf returns the offset in bytes from the start of a member's data
   * @param skipSlowMembers whether members that are currently slow, or write-mostly, may be skipped
   * @param decoder receives each member's copy, which is empty if that member cannot read the
   *     blocks
   */
  private <T> T read(
      Function<Member, Long> offsetOf,
      int count,
      boolean skipSlowMembers,
      Function<List<Optional<ByteBuffer>>, T> decoder)
      throws IOException {
    Map<MirrorLeg, ByteBuffer> images = new LinkedHashMap<>();
    try {
      List<Optional<ByteBuffer>> copies = new ArrayList<>();
      Optional<IOException> memberError = Optional.empty();
      List<ParallelMemberIo.Failure> failures = readInto(images, offsetOf, count, skipSlowMembers);
      for (MirrorLeg leg : images.keySet()) {
        ParallelMemberIo.Failure failure =
            failures.stream().filter(one -> one.leg().equals(leg)).findFirst().orElse(null);
        if (failure == null) {
          copies.add(Optional.of(images.get(leg)));
        } else if (!(failure.cause() instanceof SlowReadException) && failure.isMediumError()) {
          copies.add(Optional.empty());
        } else if (!(failure.cause() instanceof SlowReadException) && !writes.failMember(failure)) {
          memberError = Optional.of(failure.cause());
        }
      }
      if (!copies.isEmpty()) {
        return decoder.apply(copies);
      }
      if (!skipSlowMembers) {
        throw memberError.orElseGet(
            () -> new DeviceException(IoFailure.GONE, "no member can be read"));
      }
    } finally {
      images.values().forEach(buffers::release);
    }
    return read(offsetOf, count, false, decoder);
  }

  private List<ParallelMemberIo.Failure> readInto(
      Map<MirrorLeg, ByteBuffer> images,
      Function<Member, Long> offsetOf,
      int count,
      boolean skipSlowMembers)
      throws IOException {
    gate.enter();
    try {
      for (MirrorLeg leg : members.readable()) {
        Member member = leg.member();
        boolean isSlow = member.isWriteMostly() || member.device().isLagging();
        if (!(skipSlowMembers && isSlow)) {
          images.put(leg, buffers.acquire(count * BLOCK_BYTES));
        }
      }
      boolean failIfSlow = skipSlowMembers && images.size() > 1;
      return ParallelMemberIo.run(
          List.copyOf(images.keySet()),
          leg ->
              leg.member()
                  .read(offsetOf.apply(leg.member()), images.get(leg).duplicate(), failIfSlow),
          env.io());
    } finally {
      gate.exit();
    }
  }

  private interface Encoder {
    void encode(ByteBuffer block, int number);
  }

  /** Writes adjacent blocks. Those in {@code blank} become zeroes, and the others are encoded. */
  private void write(
      ChecksumArea into,
      long at,
      int count,
      BitSet blank,
      Encoder encoder,
      Predicate<MirrorLeg> to,
      boolean durable)
      throws IOException {
    ByteBuffer image = buffers.acquire(count * BLOCK_BYTES);

    try {

      for (int i = 0; i < count; i++) {
        if (blank.get(i)) {
          image.put(i * BLOCK_BYTES, BLANK_BLOCK);
        } else {
          encoder.encode(image.slice(i * BLOCK_BYTES, BLOCK_BYTES), i);
        }
      }
      writes.runOnWritableMembers(leg -> {
        // This is checked inside the I/O gate, because a former checksum area may now hold client
        // data.
        boolean isCurrent = !closed && into.equals(area());
        if (isCurrent && !into.equals(abandoned) && to.test(leg)) {
          identityMonitor.check(leg);
          BitSet needed = OmittedPages.blocksToWrite(leg, at, count, blank);
          for (int from = needed.nextSetBit(0), end; from >= 0; from = needed.nextSetBit(end)) {
            end = needed.nextClearBit(from);
            leg.member()
                .overwrite(
                    at + (long) from * BLOCK_BYTES,
                    image.slice(from * BLOCK_BYTES, (end - from) * BLOCK_BYTES),
                    durable ? WriteOption.ONLY_DURABLE : WriteOption.NONE);
          }
        }
      });
    } finally {

      buffers.release(image);
    }
  }
}
