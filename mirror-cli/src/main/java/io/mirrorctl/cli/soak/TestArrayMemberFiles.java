package io.mirrorctl.cli.soak;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.array.Checksums;
import io.mirrorctl.core.array.NewArray;
import io.mirrorctl.core.array.NewFiles;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.BitmapSlotImage;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.Superblock;
import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.util.BitSet;
import java.util.List;

/**
 * The two member files of a test array, which this class accesses directly instead of through the
 * nodes.
 */
public final class TestArrayMemberFiles {
  /** The chunk size of the bitmap. */
  public static final int CHUNK_BYTES = 1 << 20;

  private static final long METADATA_BYTES = 32L << 20;

  private final List<Path> files;
  private final int nodes;

  /**
   * Creates the object without creating the files.
   *
   * @param nodes the number of nodes that can use the array concurrently
   */
  public TestArrayMemberFiles(Path directory, int nodes) {
    this.nodes = nodes;
    this.files = List.of(directory.resolve("disk-a"), directory.resolve("disk-b"));
  }

  /** Returns the files, in the order of their roles. */
  public List<Path> files() {
    return files;
  }

  /** Creates the sparse files, and a clustered array of the given size on them. */
  public void create(String array, String cluster, long arrayBytes, Env env) throws IOException {
    new NewFiles(files, arrayBytes + METADATA_BYTES, arrayBytes, CHUNK_BYTES)
        .make(array, BitmapKind.CLUSTERED, cluster, nodes, env);
  }

  /** Creates the files, and then creates a non-clustered array with checksums on them. */
  public void createWithChecksums(String array, long arrayBytes) throws IOException {
    for (Path path : files) {
      try (var file = new RandomAccessFile(path.toFile(), "rw")) {
        file.setLength(arrayBytes + arrayBytes / 100 + 5 * METADATA_BYTES);
      }
    }
    NewArray wanted =
        NewArray.of(array, files.getFirst().toString(), files.getLast().toString())
            .withSizeBytes(arrayBytes)
            .withAssumeClean()
            .withChecksums(Checksums.Verify.CACHED);
    LocalMirror.create(wanted).close();
  }

  /**
   * Simulates silent corruption on the first disk by inverting the bytes at the given array
   * offsets.
   */
  public void corruptFirst(long... offsets) throws IOException {
    long start;
    try (BlockDevice disk = FileDevice.open(files.getFirst(), new DeviceAccess.ReadOnly())) {
      start = superblock(disk).dataOffset() * SectorRange.SECTOR_BYTES;
    }
    try (var file = new RandomAccessFile(files.getFirst().toFile(), "rw")) {
      for (long offset : offsets) {
        file.seek(start + offset);
        int old = file.read();
        file.seek(start + offset);
        file.write(~old);
      }
      file.getFD().sync();
    }
  }

  /**
   * The result of inspecting the disks. The result is valid only if no client was writing during
   * the inspection.
   *
   * @param chunks the total number of chunks in the bitmap
   * @param dirty the chunks that the on-disk bitmaps mark as dirty
   * @param differing the chunks in which the disks differ
   */
  public record Inspection(long chunks, BitSet dirty, BitSet differing) {
    /**
     * Returns the chunks that differ although all bitmaps mark them as clean. Any such chunk
     * indicates a bug.
     */
    public BitSet unmarkedMismatches() {
      BitSet unmarked = (BitSet) differing.clone();
      unmarked.andNot(dirty);
      return unmarked;
    }
  }

  /**
   * Reads the bitmaps of all nodes and then compares the disks. The order matters. If the disks
   * were compared first, a concurrent resync could clear the bit of a differing chunk before the
   * bitmaps were read. That chunk would then be falsely reported as differing but clean.
   */
  public Inspection inspect() throws IOException {
    try (BlockDevice a = FileDevice.open(files.get(0), new DeviceAccess.ReadOnly());
        BlockDevice b = FileDevice.open(files.get(1), new DeviceAccess.ReadOnly())) {
      BitSet dirty = dirty(a);
      dirty.or(dirty(b));
      Superblock superblock = superblock(a);
      return new Inspection(
          Math.ceilDiv(superblock.size() * SectorRange.SECTOR_BYTES, (long) CHUNK_BYTES),
          dirty,
          differing(a, b, superblock));
    }
  }

  private BitSet dirty(BlockDevice disk) throws IOException {
    BitSet dirty = new BitSet();
    for (int slot = 0; slot < nodes; slot++) {
      for (BitmapSlotImage.ChunkRange range :
          MemberMetadata.read(disk).readSlot(disk, slot).dirtyRanges()) {
        dirty.set((int) range.first(), (int) range.last() + 1);
      }
    }
    return dirty;
  }

  private static Superblock superblock(BlockDevice disk) throws IOException {
    return MemberMetadata.read(disk)
        .superblock()
        .examinable()
        .orElseThrow(() -> new IOException(disk.name() + " has lost its superblock"));
  }

  private static BitSet differing(BlockDevice a, BlockDevice b, Superblock superblock)
      throws IOException {
    BitSet differing = new BitSet();
    long start = superblock.dataOffset() * SectorRange.SECTOR_BYTES;
    long bytes = superblock.size() * SectorRange.SECTOR_BYTES;
    ByteBuffer left = AlignedBuffers.shared().acquire(CHUNK_BYTES);
    ByteBuffer right = AlignedBuffers.shared().acquire(CHUNK_BYTES);
    try {
      for (long at = 0; at < bytes; at += CHUNK_BYTES) {
        int length = (int) Math.min(CHUNK_BYTES, bytes - at);
        a.read(start + at, left.clear().limit(length));
        b.read(start + at, right.clear().limit(length));
        if (!left.flip().equals(right.flip())) {
          differing.set((int) (at / CHUNK_BYTES));
        }
      }
      return differing;
    } finally {
      AlignedBuffers.shared().release(left);
      AlignedBuffers.shared().release(right);
    }
  }
}
