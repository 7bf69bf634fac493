package io.mirrorctl.core.array.internal.io;

import com.google.common.collect.Sets;
import com.google.common.primitives.Ints;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.internal.member.MaxMemberSectorSize;
import io.mirrorctl.core.array.internal.member.SectorSize;
import io.mirrorctl.core.array.internal.membership.ArrayAccessMode;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.BlockSizes;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.Transfer;
import io.mirrorctl.core.block.WriteOption;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.EnumSet;
import java.util.List;
import java.util.Set;

/**
 * The block device through which clients use an array. On a clustered array, requests must be
 * aligned to the members' sectors. If the superblocks record a logical block size (a Linux md
 * field), requests must also be aligned to that size.
 */
public final class ArrayDevice implements BlockDevice {
  private static final int MAX_REQUEST_BYTES = 32 << 20;
  private static final int PREFERRED_BYTES = 4096;

  private final String name;
  private final ArrayIoPath ioPath;
  private final SectorAlignmentAdapter alignmentAdapter;
  private final AsyncArrayIoPath asyncIoPath;
  private final AtomicWriteExecutor atomic;
  private final List<InterruptedWriteOverlay> overlays;
  private final BusyTime busyTime;
  private final BlockSizes sizes;
  private final boolean readOnly;

  /**
   * Creates the device.
   *
   * @param overlays the data of interrupted writes, which reads return in place of the data on the
   *     members
   * @param alignment the additional alignment to require, in bytes, or 1 for none
   */
  public ArrayDevice(
      ArrayAccessMode access,
      SectorSize sectorSize,
      MaxMemberSectorSize maxSectorSize,
      ClusterPort cluster,
      ArrayIoPath ioPath,
      SectorAlignmentAdapter alignmentAdapter,
      AsyncArrayIoPath asyncIoPath,
      AtomicWriteExecutor atomic,
      List<? extends InterruptedWriteOverlay> overlays,
      BusyTime busyTime,
      int alignment) {
    int unitBytes = maxSectorSize.bytes();
    int minimum =
        Ints.max(alignment, sectorSize.logicalBlockSize(), cluster.isShared() ? unitBytes : 1);
    this.name = access.name();
    this.ioPath = ioPath;
    this.atomic = atomic;
    this.busyTime = busyTime;
    this.overlays = List.copyOf(overlays);
    this.alignmentAdapter = alignmentAdapter;
    this.asyncIoPath = asyncIoPath;
    this.sizes = new BlockSizes(minimum, Math.max(unitBytes, PREFERRED_BYTES), MAX_REQUEST_BYTES);
    this.readOnly = access.isReadOnly();
  }

  @Override
  public String name() {
    return name;
  }

  @Override
  public long sizeBytes() {
    return ioPath.sizeBytes() & -sizes.minimum();
  }

  @Override
  public BlockSizes blockSizes() {
    return sizes;
  }

  @Override
  public Set<DeviceFeature> features() {
    EnumSet<DeviceFeature> features = EnumSet.of(DeviceFeature.SHARED_FLUSH);
    if (readOnly) {
      features.add(DeviceFeature.READ_ONLY);
      return Sets.immutableEnumSet(features);
    }
    if (ioPath.everyMemberHas(DeviceFeature.DISCARD_ZEROES)) {
      features.add(DeviceFeature.DISCARD);
      features.add(DeviceFeature.DISCARD_ZEROES);
    }
    if (atomic.isSupported()) {
      features.add(DeviceFeature.ATOMIC_WRITES);
    }
    if (ioPath.everyMemberHas(DeviceFeature.FAST_ZEROES)) {
      features.add(DeviceFeature.FAST_ZEROES);
    }
    return Sets.immutableEnumSet(features);
  }

  @Override
  public void read(long offset, ByteBuffer into) throws IOException {
    checkLength(into.remaining(), MAX_REQUEST_BYTES);
    checkAligned(offset, into.remaining());
    int start = into.position();
    try (var _ = busyTime.request()) {
      alignmentAdapter.read(offset, into);
    }
    for (InterruptedWriteOverlay overlay : overlays) {
      overlay.applyTo(offset, into.duplicate().flip().position(start));
    }
  }

  @Override
  public void write(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException {
    checkWritable();
    checkLength(from.remaining(), MAX_REQUEST_BYTES);
    checkAligned(offset, from.remaining());
    try (var _ = busyTime.request()) {
      alignmentAdapter.write(offset, from, options);
    }
  }

  @Override
  public boolean start(Batch batch, long offset, ByteBuffer buffer, Transfer transfer) {
    int length = buffer.remaining();
    return !(readOnly && transfer.isWrite())
        && overlays.isEmpty()
        && length <= MAX_REQUEST_BYTES
        && ((offset | length) & (sizes.minimum() - 1)) == 0
        && startTimed(batch, offset, buffer, transfer);
  }

  private boolean startTimed(Batch batch, long offset, ByteBuffer buffer, Transfer transfer) {
    var timed =
        new Transfer.Forwarded(transfer) {
          @Override
          public void ended(Outcome outcome) {
            busyTime.end();
            passed.ended(outcome);
          }
        };
    boolean started = false;
    busyTime.begin();
    try {
      started = asyncIoPath.start(batch, offset, buffer, timed);
      return started;
    } finally {
      if (!started) {
        busyTime.end();
      }
    }
  }

  @Override
  public void writeAtomically(long offset, ByteBuffer from) throws IOException {
    checkWritable();
    checkAligned(offset, from.remaining());
    try (var _ = busyTime.request()) {
      atomic.write(offset, from);
    }
  }

  @Override
  public boolean update(long offset, int length, Update update, Set<WriteOption> options)
      throws IOException {
    checkWritable();
    checkLength(length, MAX_REQUEST_BYTES / 2);
    checkAligned(offset, length);
    try (var _ = busyTime.request()) {
      return alignmentAdapter.update(offset, length, update, options);
    }
  }

  @Override
  public void flush() throws IOException {
    if (!readOnly) {
      try (var _ = busyTime.request()) {
        ioPath.flush();
      }
    }
  }

  @Override
  public long losses() {
    return ioPath.losses();
  }

  @Override
  public void discard(long offset, long length, Set<WriteOption> options) throws IOException {
    checkWritable();
    checkAligned(offset, length);
    try (var _ = busyTime.request()) {
      alignmentAdapter.discard(offset, length, options);
    }
  }

  @Override
  public void writeZeroes(long offset, long length, Set<WriteOption> options) throws IOException {
    checkWritable();
    checkAligned(offset, length);
    try (var _ = busyTime.request()) {
      alignmentAdapter.writeZeroes(offset, length, options);
    }
  }

  @Override
  public List<Extent> extents(long offset, long length) throws IOException {
    return overlays.isEmpty()
        ? alignmentAdapter.extents(offset, length)
        : List.of(
            new Extent(
                length, false,
                false)); // Report the whole range as data, which is always allowed even for holes.
  }

  private void checkWritable() throws DeviceException {
    if (readOnly) {
      throw new DeviceException(IoFailure.READ_ONLY, name + " was assembled read-only");
    }
  }

  /**
   * Refuses an unaligned request, because a read-modify-write could undo another node's write to
   * the same sector.
   */
  private void checkAligned(long offset, long length) throws DeviceException {
    if (((offset | length) & (sizes.minimum() - 1)) != 0) {
      throw new DeviceException(
          IoFailure.INVALID,
          "%s: a request of %d bytes at offset %d is not aligned to whole blocks of %d bytes"
              .formatted(name, length, offset, sizes.minimum()));
    }
  }

  private void checkLength(int bytes, int maxBytes) throws DeviceException {
    if (bytes > maxBytes) {
      throw new DeviceException(
          IoFailure.INVALID,
          "%s: a request of %d bytes is too large; at most %d are supported"
              .formatted(name, bytes, maxBytes));
    }
  }

  @Override
  public void close() {}
}
