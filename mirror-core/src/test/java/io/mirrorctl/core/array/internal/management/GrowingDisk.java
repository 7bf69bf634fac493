package io.mirrorctl.core.array.internal.management;

import io.mirrorctl.core.block.ForwardingDevice;
import io.mirrorctl.core.simulation.SimDisk;

/** A disk that hides the last 2 MiB of its capacity until {@link #grow} is called. */
final class GrowingDisk extends ForwardingDevice {
  private static final long GROWTH_BYTES = 2L << 20;

  private final SimDisk disk;
  private volatile boolean grown;
  private volatile long sizeBytes;

  /**
   * Creates a disk that can grow.
   *
   * @param small the disk that provides the initial contents
   */
  GrowingDisk(SimDisk small) {
    this(new SimDisk(small.name(), small.sizeBytes() + GROWTH_BYTES), small.sizeBytes());
    for (long at = 0; at < small.sizeBytes(); at += 1 << 20) {
      disk.corrupt(at, small.peek(at, 1 << 20));
    }
  }

  private GrowingDisk(SimDisk disk, long sizeBytes) {
    super(disk);
    this.disk = disk;
    this.sizeBytes = sizeBytes;
  }

  void grow() {
    grown = true;
  }

  GrowingDisk reopen() {
    return new GrowingDisk(disk.reopen(), disk.sizeBytes());
  }

  @Override
  public long remeasure() {
    if (grown) {
      sizeBytes = disk.sizeBytes();
    }
    return sizeBytes;
  }

  @Override
  public long sizeBytes() {
    return sizeBytes;
  }
}
