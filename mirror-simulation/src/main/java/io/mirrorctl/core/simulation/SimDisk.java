package io.mirrorctl.core.simulation;

import static com.google.common.base.Preconditions.checkArgument;
import static com.google.common.base.Preconditions.checkState;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.BlockSizes;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.nio.ByteBuffer;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Comparator;
import java.util.Deque;
import java.util.EnumMap;
import java.util.EnumSet;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.NavigableMap;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.random.RandomGenerator;

/**
 * A sparse in-memory disk for tests, with a volatile write cache, fault injection, and a hook that
 * runs before every operation.
 *
 * <p>Each instance is a handle on the disk. {@link #powerCut} and {@link #close} invalidate the
 * handle, and {@link #reopen} returns a new handle with the same content and the same faults.
 *
 * <p>In a power cut, each unflushed sector either keeps its content or reverts to an older version.
 * The outcome is chosen separately for each sector, so writes can be torn. If the hook is delaying
 * a write during the power cut, any part of the write may reach the disk. A sector has {@code
 * blockSizes().minimum()} bytes.
 *
 * <p>Threading: any thread. Operations take effect one at a time, in the order shown by {@link
 * #log}.
 */
public final class SimDisk implements BlockDevice {
  private static final int MAX_LOG_ENTRIES = 100_000;

  /** A callback that intercepts operations before they run. */
  @FunctionalInterface
  public interface Hook {
    /**
     * Runs on the thread of each request, with no lock held and before the request has any effect.
     * The hook is allowed to block, or to throw an exception to fail the request.
     */
    void before(SimOperation operation) throws IOException;
  }

  /** The state that all handles of one disk share. The monitor of this object guards all fields. */
  private static final class SharedState {
    private final SimStorage storage;
    private final List<SimFault> faults = new ArrayList<>();
    private final Deque<SimOperation.Logged> log = new ArrayDeque<>();
    private final Map<SimOperation.Kind, Long> counts = new EnumMap<>(SimOperation.Kind.class);
    private Set<DeviceFeature> features =
        EnumSet.of(
            DeviceFeature.DISCARD,
            DeviceFeature.DISCARD_ZEROES,
            DeviceFeature.FAST_ZEROES,
            DeviceFeature.SHARED_FLUSH);
    private Hook hook = _ -> {};

    /** The data that reads return instead of a sector's real content, by byte offset. */
    private final NavigableMap<Long, byte[]> misread = new TreeMap<>();

    private long failedFlushes;

    private SharedState(int sector) {
      storage = new SimStorage(sector);
    }
  }

  private enum State {
    OPEN,
    CLOSED,
    CRASHED
  }

  /** A write that has been issued but has not yet taken effect. */
  private static final class PendingWrite {
    private final long offset;
    private final byte[] data;

    private PendingWrite(long offset, byte[] data) {
      this.offset = offset;
      this.data = data;
    }
  }

  private final String name;
  private final long sizeBytes;
  private final BlockSizes sizes;
  private final SharedState shared;

  // Guarded by shared.
  private State state = State.OPEN;
  private int inFlight;
  private final Set<PendingWrite> pending = new LinkedHashSet<>();

  /** Creates a zero-filled disk with 512-byte sectors. */
  public SimDisk(String name, long sizeBytes) {
    this(name, sizeBytes, 512);
  }

  /**
   * Creates a zero-filled disk.
   *
   * @param minimum the sector size in bytes
   */
  public SimDisk(String name, long sizeBytes, int minimum) {
    this(
        name,
        sizeBytes,
        new BlockSizes(minimum, Math.max(minimum, 4096), 32 << 20),
        new SharedState(minimum));
    checkArgument(sizeBytes > 0 && sizeBytes % minimum == 0, "size %s", sizeBytes);
  }

  private SimDisk(String name, long sizeBytes, BlockSizes sizes, SharedState shared) {
    this.name = name;
    this.sizeBytes = sizeBytes;
    this.sizes = sizes;
    this.shared = shared;
  }

  // ---- Test controls

  /** Injects a fault. Several faults can be active at the same time. */
  public void inject(SimFault fault) {
    synchronized (shared) {
      shared.faults.add(fault.markInjected());
    }
  }

  /** Removes all faults. */
  public void heal() {
    synchronized (shared) {
      shared.faults.clear();
    }
  }

  /** Sets the hook for all handles, replacing the previous hook. */
  public void setHook(Hook hook) {
    synchronized (shared) {
      shared.hook = hook;
    }
  }

  /**
   * Sets the disk's features. Without {@link DeviceFeature#DISCARD_ZEROES}, discarded sectors
   * return garbage. Without {@link DeviceFeature#FAST_ZEROES}, fast zeroing is rejected. With
   * {@link DeviceFeature#READ_ONLY}, every modification is rejected.
   */
  public void features(Set<DeviceFeature> features) {
    synchronized (shared) {
      shared.features = features.isEmpty() ? Set.of() : EnumSet.copyOf(features);
    }
  }

  /**
   * Simulates a power cut. This handle becomes invalid, and unflushed sectors may lose their
   * content.
   */
  public void powerCut(RandomGenerator random) {
    synchronized (shared) {
      invalidateHandle(random);
      shared.storage.powerCut(random);
    }
  }

  /**
   * Simulates a crash of the program that uses this handle. The disk itself keeps running. The
   * handle becomes invalid, and writes in flight can be torn. Data from completed writes is not
   * lost.
   */
  public void crashProcess(RandomGenerator random) {
    synchronized (shared) {
      invalidateHandle(random);
    }
  }

  private void invalidateHandle(RandomGenerator random) {
    checkState(state == State.OPEN, "%s is not open", name);
    state = State.CRASHED;
    for (PendingWrite write : pendingInOrder()) {
      tear(write, random);
    }
    pending.clear();
  }

  /** Returns a new handle after {@link #close} or {@link #powerCut}. */
  public SimDisk reopen() {
    synchronized (shared) {
      checkState(state != State.OPEN, "%s is open", name);
      return new SimDisk(name, sizeBytes, sizes, shared);
    }
  }

  /**
   * Returns the disk's content. This method ignores injected faults and is not counted as a read.
   * It also works after the handle is closed.
   */
  public byte[] peek(long offset, int length) {
    byte[] content = new byte[length];
    synchronized (shared) {
      shared.storage.read(offset, content);
    }
    return content;
  }

  /**
   * Simulates silent corruption by durably changing whole sectors without notifying any user of the
   * disk.
   */
  public void corrupt(long offset, byte[] data) {
    checkArgument(
        (offset | data.length) % sizes.minimum() == 0, "the range must consist of whole sectors");
    synchronized (shared) {
      shared.storage.corrupt(offset, data);
    }
  }

  /**
   * Makes reads of the given sectors return the given data until the sectors are rewritten. The
   * range must consist of whole sectors. Unlike {@link #corrupt}, this method does not change the
   * content that {@link #peek} returns.
   */
  public void injectMisread(long offset, byte[] data) {
    int unit = sizes.minimum();
    checkArgument((offset | data.length) % unit == 0, "the range must consist of whole sectors");
    synchronized (shared) {
      for (int done = 0; done < data.length; done += unit) {
        byte[] wrong = Arrays.copyOfRange(data, done, done + unit);
        if (!Arrays.equals(wrong, peek(offset + done, unit))) {
          shared.misread.put(offset + done, wrong);
        }
      }
    }
  }

  /** Returns whether any sector is still affected by {@link #injectMisread}. */
  public boolean hasMisreads() {
    synchronized (shared) {
      return !shared.misread.isEmpty();
    }
  }

  /** The content of a disk's underlying storage at one point in time. */
  public static final class Snapshot {
    private final Map<Long, byte[]> content;

    private Snapshot(Map<Long, byte[]> content) {
      this.content = content;
    }
  }

  /** Takes a snapshot without notifying any user of the disk. */
  public Snapshot snapshot() {
    synchronized (shared) {
      return new Snapshot(shared.storage.copy());
    }
  }

  /** Restores the disk from a snapshot. The disk must have no open handle. */
  public void restore(Snapshot snapshot) {
    synchronized (shared) {
      checkState(state != State.OPEN, "%s is open", name);
      shared.storage.restore(snapshot.content);
    }
  }

  /** Returns the number of sectors that a power cut could change now. */
  public int unflushedSectors() {
    synchronized (shared) {
      return shared.storage.unflushedSectors();
    }
  }

  /**
   * Returns the sectors that a failed flush did not persist, in ascending order. A power cut could
   * change the returned sectors even after a later flush succeeds.
   */
  public List<Long> failedFlushSectors() {
    synchronized (shared) {
      return shared.storage.failedFlushSectors();
    }
  }

  /**
   * Returns the number of operations of this kind, including failed ones, since the disk was
   * created or {@link #clearLog} was called.
   */
  public long count(SimOperation.Kind kind) {
    synchronized (shared) {
      return shared.counts.getOrDefault(kind, 0L);
    }
  }

  /** Returns the last 100,000 operations in the order in which they took effect. */
  public List<SimOperation.Logged> log() {
    synchronized (shared) {
      return List.copyOf(shared.log);
    }
  }

  /** Empties the log and sets all counts to 0. */
  public void clearLog() {
    synchronized (shared) {
      shared.log.clear();
      shared.counts.clear();
    }
  }

  // ---- BlockDevice methods

  @Override
  public String name() {
    return name;
  }

  @Override
  public long sizeBytes() {
    return sizeBytes;
  }

  @Override
  public BlockSizes blockSizes() {
    return sizes;
  }

  @Override
  public Set<DeviceFeature> features() {
    synchronized (shared) {
      return Set.copyOf(shared.features);
    }
  }

  @Override
  public void read(long offset, ByteBuffer into) throws IOException {
    var operation =
        new SimOperation(SimOperation.Kind.READ, offset, into.remaining(), WriteOption.NONE);
    byte[] content = new byte[into.remaining()];
    run(operation, null, () -> readNow(offset, content));
    into.put(content);
  }

  private void readNow(long offset, byte[] into) {
    shared.storage.read(offset, into);
    shared
        .misread
        .subMap(offset, offset + into.length)
        .forEach(
            (at, wrong) -> System.arraycopy(wrong, 0, into, (int) (at - offset), wrong.length));
  }

  @Override
  public void write(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException {
    var operation =
        new SimOperation(SimOperation.Kind.WRITE, offset, from.remaining(), Set.copyOf(options));
    byte[] data = new byte[from.remaining()];
    from.get(from.position(), data);
    run(operation, data, () -> shared.storage.write(offset, data));
    from.position(from.limit());
  }

  @Override
  public void flush() throws IOException {
    run(
        new SimOperation(SimOperation.Kind.FLUSH, 0, 0, WriteOption.NONE),
        null,
        shared.storage::flush);
  }

  @Override
  public void discard(long offset, long length, Set<WriteOption> options) throws IOException {
    run(
        new SimOperation(SimOperation.Kind.DISCARD, offset, length, Set.copyOf(options)),
        null,
        () -> discardNow(offset, length));
  }

  private void discardNow(long offset, long length) {
    if (shared.features.contains(DeviceFeature.DISCARD_ZEROES)) {
      shared.storage.zero(offset, length, false);
    } else if (shared.features.contains(DeviceFeature.DISCARD)) {
      for (long at = offset; at < offset + length; at += sizes.minimum()) {
        byte[] garbage = new byte[sizes.minimum()];
        Arrays.fill(garbage, (byte) 0xd5);
        shared.storage.write(at, garbage);
      }
    }
  }

  @Override
  public void writeZeroes(long offset, long length, Set<WriteOption> options) throws IOException {
    boolean keep = options.contains(WriteOption.KEEP_ALLOCATED);
    run(
        new SimOperation(SimOperation.Kind.ZERO, offset, length, Set.copyOf(options)),
        null,
        () -> shared.storage.zero(offset, length, keep));
  }

  @Override
  public List<Extent> extents(long offset, long length) throws IOException {
    checkRange("extents", offset, length);
    checkArgument(length > 0, "extents of %s bytes", length);
    synchronized (shared) {
      checkOpen();
      List<Extent> extents = new ArrayList<>();
      long at = offset;
      while (at < offset + length && extents.size() < 16) {
        boolean hole = shared.storage.isHole(at);
        long end = shared.storage.endOfExtent(at, offset + length);
        extents.add(new Extent(end - at, hole, hole));
        at = end;
      }
      return extents;
    }
  }

  /** Returns the number of failed flushes. */
  @Override
  public long losses() {
    synchronized (shared) {
      return shared.failedFlushes;
    }
  }

  @Override
  public void close() throws IOException {
    synchronized (shared) {
      if (state == State.OPEN) {
        state = State.CLOSED;
      }
      try {
        while (state == State.CLOSED && inFlight > 0) {
          shared.wait();
        }
      } catch (InterruptedException e) {
        Thread.currentThread().interrupt();
        throw new InterruptedIOException(
            "interrupted while requests to " + name + " were in flight");
      }
    }
  }

  @Override
  public String toString() {
    return name;
  }

  // ---- Executing an operation

  private void run(SimOperation operation, byte[] data, Runnable effect) throws IOException {
    checkRange(operation.kind().name(), operation.offset(), operation.length());
    PendingWrite pendingWrite = data == null ? null : new PendingWrite(operation.offset(), data);
    Hook hook;
    synchronized (shared) {
      checkOpen();
      if (Thread.currentThread().isInterrupted()) {
        throw new InterruptedIOException("interrupted before " + operation + " of " + name);
      }
      checkAllowed(operation);
      inFlight++;
      if (pendingWrite != null) {
        pending.add(pendingWrite);
      }
      hook = shared.hook;
    }
    try {
      hook.before(operation);
      synchronized (shared) {
        if (state == State.CRASHED) {
          throw new DeviceException(IoFailure.CLOSED, name + ": power was cut");
        }
        pending.remove(pendingWrite);
        apply(operation, data, effect);
      }
    } finally {
      synchronized (shared) {
        pending.remove(pendingWrite);
        inFlight--;
        shared.notifyAll();
      }
    }
  }

  private void apply(SimOperation operation, byte[] data, Runnable effect) throws DeviceException {
    shared.counts.merge(operation.kind(), 1L, Long::sum);
    Optional<SimFault> fault = consumeFault(operation, operation.kind());
    if (fault.isEmpty()) {
      effect.run();
      healRewritten(operation);
      if (operation.options().contains(WriteOption.DURABLE)) {
        fault = consumeFault(operation, SimOperation.Kind.FLUSH);
        if (fault.isEmpty()) {
          shared.storage.makeDurable(operation.offset(), operation.length());
        }
      }
    } else if (data != null) {
      writeAround(fault.get().range(), operation.offset(), data);
    }
    log(operation, fault.map(SimFault::failure));
    if (fault.isPresent()) {
      if (operation.kind() == SimOperation.Kind.FLUSH) {
        shared.storage.onFlushFailed();
        shared.failedFlushes++;
      }
      throw new DeviceException(
          fault.get().failure(),
          "%s %d bytes at %d of %s: injected error"
              .formatted(operation.kind(), operation.length(), operation.offset(), name));
    }
  }

  private Optional<SimFault> consumeFault(SimOperation operation, SimOperation.Kind kind) {
    for (SimFault fault : shared.faults) {
      if (fault.appliesTo(kind)
          && (kind == SimOperation.Kind.FLUSH || operation.touches(fault.range()))) {
        fault.countHit();
        return Optional.of(fault);
      }
    }
    return Optional.empty();
  }

  /** Performs the part of a failing write that is outside the bad range. */
  private void writeAround(SectorRange bad, long offset, byte[] data) {
    int unit = sizes.minimum();
    for (int done = 0; done < data.length; done += unit) {
      if (!SectorRange.coveringBytes(offset + done, unit).overlaps(bad)) {
        shared.storage.write(offset + done, Arrays.copyOfRange(data, done, done + unit));
      }
    }
  }

  private void healRewritten(SimOperation operation) {
    if (operation.kind() != SimOperation.Kind.WRITE && operation.kind() != SimOperation.Kind.ZERO) {
      return;
    }
    shared.misread.subMap(operation.offset(), operation.offset() + operation.length()).clear();
    SectorRange written = SectorRange.coveringBytes(operation.offset(), operation.length());
    List<SimFault> faults = shared.faults;
    for (SimFault fault : List.copyOf(faults)) {
      if (fault.isHealedByRewrite() && fault.range().overlaps(written)) {
        faults.remove(fault);
        faults.addAll(fault.without(written));
      }
    }
  }

  private void log(SimOperation operation, Optional<IoFailure> failure) {
    if (shared.log.size() == MAX_LOG_ENTRIES) {
      shared.log.removeFirst();
    }
    shared.log.addLast(new SimOperation.Logged(operation, failure));
  }

  private List<PendingWrite> pendingInOrder() {
    return pending.stream().sorted(Comparator.comparingLong(write -> write.offset)).toList();
  }

  /**
   * Simulates a torn write by storing a random subset of the write's sectors. This method is
   * applied to writes that are in flight during a crash or power cut.
   */
  private void tear(PendingWrite write, RandomGenerator random) {
    int unit = sizes.minimum();
    for (int done = 0; done < write.data.length; done += unit) {
      if (random.nextBoolean()) {
        shared.storage.write(
            write.offset + done, Arrays.copyOfRange(write.data, done, done + unit));
      }
    }
  }

  private void checkRange(String what, long offset, long length) throws DeviceException {
    int maxLength = what.equals("READ") || what.equals("WRITE") ? sizes.maximum() : -1;
    if (offset < 0
        || length < 0
        || offset > sizeBytes - length
        || (offset | length) % sizes.minimum() != 0
        || (maxLength > 0 && length > maxLength)) {
      throw new DeviceException(
          IoFailure.INVALID, "%s %d bytes at %d of %s".formatted(what, length, offset, name));
    }
  }

  private void checkOpen() throws DeviceException {
    if (state != State.OPEN) {
      throw new DeviceException(IoFailure.CLOSED, name + " is closed");
    }
  }

  private void checkAllowed(SimOperation operation) throws DeviceException {
    boolean change =
        operation.kind() != SimOperation.Kind.READ && operation.kind() != SimOperation.Kind.FLUSH;
    if (change && shared.features.contains(DeviceFeature.READ_ONLY)) {
      throw new DeviceException(IoFailure.READ_ONLY, name + " is read-only");
    }
    if (operation.kind() == SimOperation.Kind.ZERO
        && operation.options().contains(WriteOption.FAST_ONLY)
        && !shared.features.contains(DeviceFeature.FAST_ZEROES)) {
      throw new DeviceException(IoFailure.NOT_SUPPORTED, name + " does not support fast zeroing");
    }
  }
}
