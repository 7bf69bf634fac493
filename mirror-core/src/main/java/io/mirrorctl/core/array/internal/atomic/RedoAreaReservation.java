package io.mirrorctl.core.array.internal.atomic;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayRedo;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.internal.io.ArrayIoPath;
import io.mirrorctl.core.array.internal.io.RangeLock;
import io.mirrorctl.core.array.internal.membership.ArrayAccessMode;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.array.internal.metadata.SuperblockWriter;
import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.RedoArea;
import io.mirrorctl.core.format.RedoRecordCodec;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.ByteBuffer;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.UUID;

/**
 * The reservation of an array's {@link RedoArea}, which occupies the end of the array and is hidden
 * from clients.
 *
 * <p>A superblock flag records that the array was last written by a program that maintains the redo
 * area. The area's content is valid as long as the flag is set. Every program updates the
 * superblocks before it writes data, and a program without redo support clears the flag in that
 * update. A flag that is still set therefore proves that only programs with redo support have
 * written to the array.
 */
public final class RedoAreaReservation {
  private static final System.Logger LOG = System.getLogger(RedoAreaReservation.class.getName());

  /** The maximum size of one atomic write: 256 blocks of 4096 bytes. */
  static final int MAX_WRITE_BYTES = 1 << 20;

  private final ArrayAccessMode access;
  private final BitmapKind kind;
  private final MemberSetManager members;
  private final RangeLock rangeLock;
  private final WriteIntentBitmap bitmap;
  private final SuperblockWriter superblocks;
  private final ArrayIoPath ioPath;
  private final ClusterPort cluster;
  private final UUID uuid;
  private volatile Optional<RedoArea> area = Optional.empty();

  /** Whether atomic writes can store valid records in the redo area. */
  private volatile boolean usable;

  public RedoAreaReservation(
      ArrayAccessMode access,
      UUID uuid,
      BitmapKind kind,
      MemberSetManager members,
      RangeLock rangeLock,
      WriteIntentBitmap bitmap,
      SuperblockWriter superblocks,
      ClusterPort cluster,
      ArrayIoPath ioPath) {
    this.access = access;
    this.kind = kind;
    this.members = members;
    this.rangeLock = rangeLock;
    this.bitmap = bitmap;
    this.superblocks = superblocks;
    this.ioPath = ioPath;
    this.cluster = cluster;
    this.uuid = uuid;
  }

  /** Returns the redo area, or empty if atomic writes are not possible. */
  Optional<RedoArea> usableArea() {
    return usable ? area : Optional.empty();
  }

  /** Implements {@link ArrayRedo#isReserved}. */
  public boolean isReserved() {
    return area.isPresent();
  }

  /**
   * Returns the redo area if its space is hidden from clients, even if atomic writes are currently
   * impossible.
   */
  Optional<RedoArea> reservedArea() {
    return area;
  }

  /**
   * Throws an exception if the array has a redo area. Called before operations that would move the
   * end of the array.
   */
  public void checkNotReserved() throws ArrayException {
    if (area.isPresent()) {
      throw ArrayException.failed(
          "the end of the array is reserved for the atomic writes of a LUN; release it"
              + " with mirrorctl target unmap IQN LUN; if the array is no longer a LUN, first"
              + " map it again with mirrorctl target map IQN ARRAY");
    }
  }

  RedoSlot slot(RedoArea redoArea, int number) {
    return new RedoSlot(ioPath, redoArea, number, uuid);
  }

  /** Returns the redo area, as described by the label at the end of the array. */
  Optional<RedoArea> find() throws IOException {
    long at = RedoArea.labelOffsetFor(ioPath.fullSizeBytes());
    return at <= 0
        ? Optional.empty()
        : RedoRecordCodec.decodeArea(
            ioPath.readLocked(at, RedoArea.BLOCK_BYTES), uuid, ioPath.fullSizeBytes());
  }

  /** Hides the redo area from clients. The area must not contain client data. */
  void hide(RedoArea found) {
    area = Optional.of(found);
    ioPath.limitClientSize(found.start());
  }

  /** Exposes the whole array to clients again. */
  void expose() {
    area = Optional.empty();
    ioPath.clearClientSizeLimit();
  }

  /** Returns the number of redo slots needed: one for each node that can use the array. */
  int slotsNeeded() {
    return kind == BitmapKind.CLUSTERED ? bitmap.header().nodes() : 1;
  }

  /**
   * Sets whether the content of the redo area is valid, and records the setting in the superblocks
   * before returning.
   *
   * @throws IOException if the setting cannot be changed. For example, the area cannot become valid
   *     if other nodes are using the array
   */
  void setValid(boolean value) throws IOException {
    usable = false;
    if (value) {
      cluster.redo(ClusterPort.RedoUse.KEPT);
    }
    superblocks.setKeepsRedo(value);
    members.change(set -> set);
    if (value) {
      startUse();
    } else {
      cluster.redo(ClusterPort.RedoUse.NONE);
    }
  }

  /**
   * Starts using the redo area for atomic writes. The content of the area must already be valid.
   */
  void startUse() {
    usable = cluster.ordersRequests();
  }

  /**
   * Stops using the redo area. The area's content remains valid for the next start of the array,
   * and this node writes nothing to the area until then.
   */
  void suspendUse() {
    usable = false;
  }

  /**
   * Fills the redo area with zeroes if this is the last node that uses the array. Must be called
   * after clients have stopped writing. Another program might use the array next and treat the redo
   * area as ordinary space. If the area still contains only zeroes after such use, mirrorctl can
   * conclude that it holds no client data.
   */
  public void zeroIfLastUser() {
    boolean isLast = cluster.otherSlots().isEmpty() && cluster.deaths() >= 0;
    if (usable && isLast) {
      try {
        fillWithZeroes(area.orElseThrow());
      } catch (IOException e) {
        LOG.log(
            Level.INFO,
            "{0}: cannot erase the records of old atomic writes: {1}",
            access.name(),
            e.getMessage());
      }
    }
  }

  private void fillWithZeroes(RedoArea redoArea) throws IOException {
    ByteBuffer zeroes = ByteBuffer.allocate(redoArea.maxWriteBytes());
    for (long at = redoArea.start(); at < redoArea.labelOffset(); at += redoArea.maxWriteBytes()) {
      zeroes.limit((int) Math.min(redoArea.maxWriteBytes(), redoArea.labelOffset() - at));
      ioPath.continueWrite(at, zeroes);
    }
  }

  /** Implements {@link ArrayRedo#create}. */
  public void create(boolean force) throws IOException {
    create(force, MAX_WRITE_BYTES);
  }

  public void create(boolean force, int maxWriteBytes) throws IOException {
    access.checkWritable();
    if (usable) {
      return;
    }
    if (area.isPresent()) {
      throw ArrayException.failed(
          "atomic writes have failed on this array; stop the array and assemble it again");
    }
    if (!cluster.ordersRequests()) {
      throw ArrayException.failed(
          "atomic writes on a clustered array require coherent mode; stop the array on "
              + "all nodes, and assemble it with --coherent");
    }
    int slots = slotsNeeded();
    long bytes = ioPath.fullSizeBytes();
    long start = RedoArea.startOffsetFor(bytes, slots, maxWriteBytes);
    if (start <= 0) {
      throw ArrayException.failed(
          "the array has only %d bytes and is too small for atomic writes".formatted(bytes));
    }
    boolean created = false;
    try {
      cluster.redo(ClusterPort.RedoUse.CHANGING);
      initializeArea(new RedoArea(start, slots, maxWriteBytes), force);
      created = true;
    } finally {
      if (!created) {
        cluster.redo(ClusterPort.RedoUse.NONE);
      }
    }
    setValid(true); // Even if this call fails, nodes that are unaware of the area cannot join.
    if (ioPath.fullSizeBytes() != bytes) { // From this point on, the size cannot change.
      erase();
      throw ArrayException.failed("the size of the array changed during the operation; try again");
    }
  }

  private void initializeArea(RedoArea newArea, boolean force) throws IOException {
    long start = newArea.start();
    try (var _ = rangeLock.acquire(rangeFrom(start))) {
      if (!force) {
        OptionalLong used = firstData(newArea.start(), newArea.end());
        if (used.isPresent()) {
          throw ArrayException.refused(
              ("atomic writes need the last %d bytes of the array, but there is data at byte"
                      + " %d; map the array without --atomic, or move that data first. If you use"
                      + " --force, that area is overwritten and its data is lost")
                  .formatted(newArea.end() - start, used.getAsLong()));
        }
      }
      boolean done = false;
      ioPath.limitClientSize(start);
      try {
        for (int number = 0; number < newArea.slots(); number++) {
          slot(newArea, number).clear();
        }
        writeLabel(newArea, true);
        area = Optional.of(newArea);
        done = true;
      } finally {
        if (!done) {
          ioPath.clearClientSizeLimit();
        }
      }
    }
  }

  private static SectorRange rangeFrom(long offset) {
    return new SectorRange(offset / SectorRange.SECTOR_BYTES, Long.MAX_VALUE);
  }

  /** Returns whether the area contains nothing but its label. */
  boolean isEmpty(RedoArea redoArea) throws IOException {
    return firstData(redoArea.start(), redoArea.labelOffset()).isEmpty();
  }

  /** Returns the offset of the first block that contains a nonzero byte. */
  private OptionalLong firstData(long from, long to) throws IOException {
    for (long at = from; at < to; at += RedoArea.BLOCK_BYTES) {
      if (!ioPath.readLocked(at, RedoArea.BLOCK_BYTES).equals(RedoSlot.ZEROES)) {
        return OptionalLong.of(at);
      }
    }
    return OptionalLong.empty();
  }

  private void writeLabel(RedoArea redoArea, boolean present) throws IOException {
    ByteBuffer label = ByteBuffer.allocate(RedoArea.BLOCK_BYTES);
    if (present) {
      RedoRecordCodec.encodeInto(label, redoArea, uuid);
    }
    ioPath.continueWrite(redoArea.labelOffset(), label);
  }

  /** Implements {@link ArrayRedo#erase}. */
  public void erase() throws IOException {
    if (area.isEmpty() || access.isReadOnly()) {
      return;
    }
    RedoArea oldArea = area.get();
    boolean erased = false;
    try {
      cluster.redo(ClusterPort.RedoUse.CHANGING);
      erase(oldArea);
      erased = true;
    } finally {
      if (!erased) {
        cluster.redo(ClusterPort.RedoUse.KEPT);
      }
    }
    setValid(false);
  }

  private void erase(RedoArea oldArea) throws IOException {
    try (var _ = rangeLock.acquire(rangeFrom(oldArea.start()))) {
      usable = false;
      fillWithZeroes(oldArea);
      // The label is erased last, because the area exists for as long as its label does.
      writeLabel(oldArea, false);
      expose();
    }
  }
}
