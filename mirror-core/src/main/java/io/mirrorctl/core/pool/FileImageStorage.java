package io.mirrorctl.core.pool;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import com.google.common.io.Closer;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DirectoryFile;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.block.Holes;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.MappedExtent;
import io.mirrorctl.core.block.OpenDirectory;
import io.mirrorctl.core.pool.ImageFileName.Kind;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.util.List;

/**
 * The temporary files of a snapshot in a {@link DirectoryPool}. They are open exclusively, which
 * distinguishes them from the files that a stopped process has left.
 */
final class FileImageStorage implements ImageStorage {
  /** As many extents as one piece can have. They take about 10 ms. */
  private static final int MAX_CLONED_EXTENTS = 256;

  private static final int COPY_BYTES = 1 << 20;
  private static final ByteBuffer ZEROES = ByteBuffer.allocate(BLOCK_BYTES).asReadOnlyBuffer();

  /** A copy stops when a tenth of the pool is left, where the pool also refuses new files. */
  private static final int MAX_USED_PER_FREE_BYTE = 9;

  private final SnapshotId id;
  private final FileDevice member;
  private final OpenDirectory directory;
  private final Closer files = Closer.create();
  private final BlockDevice image;
  private final BlockDevice manifest;
  private final BlockDevice scratch;
  private final DirectoryFile cloneTarget;

  /**
   * Creates the files. After a failure, none remains.
   *
   * @param directory the pool's directory, of which this object takes ownership
   */
  FileImageStorage(
      DirectoryPool pool, OpenDirectory directory, SnapshotId id, FileDevice member, long sizeBytes)
      throws IOException {
    this.id = id;
    this.member = member;
    this.directory = directory;
    try {
      image = create(pool, Kind.IMAGE, sizeBytes);
      manifest = create(pool, Kind.MANIFEST, Manifest.fileBytes(sizeBytes));
      scratch = create(pool, Kind.SCRATCH, member.sizeBytes());
      cloneTarget = files.register(directory.openFile(name(Kind.IMAGE)));
    } catch (IOException | RuntimeException | Error e) {
      discard();
      throw e;
    }
  }

  private String name(Kind kind) {
    return ImageFileName.temporary(id, kind).toString();
  }

  private BlockDevice create(DirectoryPool pool, Kind kind, long bytes) throws IOException {
    var _ = DirectoryPool.createFile(directory, name(kind));
    try (DirectoryFile file = directory.openFile(name(kind))) {
      file.growTo(bytes);
    }
    return files.register(pool.open(directory, name(kind), new DeviceAccess.Exclusive()));
  }

  @Override
  public BlockDevice image() {
    return image;
  }

  @Override
  public BlockDevice manifest() {
    return manifest;
  }

  @Override
  public BlockDevice scratch() {
    return scratch;
  }

  @Override
  public long quickToClone(long memberOffset, long length) throws IOException {
    return quickToClone(member, memberOffset, length);
  }

  /** Implements {@link ImageStorage#quickToClone} for any file. */
  static long quickToClone(FileDevice member, long memberOffset, long length) throws IOException {
    List<MappedExtent> extents = member.map(memberOffset, length, MAX_CLONED_EXTENTS + 1);
    return extents.size() > MAX_CLONED_EXTENTS ? extents.getLast().offset() - memberOffset : length;
  }

  @Override
  public void cloneRange(long memberOffset, long imageOffset, long length) throws IOException {
    try {
      member.cloneTo(cloneTarget, memberOffset, imageOffset, length);
    } catch (DeviceException e) {
      if (e.failure() != IoFailure.NO_SPACE || !directory.hasReverseMap()) {
        throw e;
      }
      for (long done = 0; done < length; done += COPY_BYTES) {
        OpenDirectory.Usage usage = directory.usage();
        if (usage.usedBytes() / MAX_USED_PER_FREE_BYTE >= usage.usableBytes()) {
          throw e;
        }
        copy(memberOffset + done, imageOffset + done, (int) Math.min(COPY_BYTES, length - done));
      }
    }
  }

  /** Copies the blocks of a range that are not zero. */
  private void copy(long memberOffset, long imageOffset, int length) throws IOException {
    if (Holes.nextData(member, memberOffset) >= memberOffset + length) {
      return;
    }
    ByteBuffer data = ByteBuffer.allocate(length);
    member.read(memberOffset, data);
    for (int start = 0; start < length; ) {
      int end = start;
      while (end < length && !data.slice(end, BLOCK_BYTES).equals(ZEROES)) {
        end += BLOCK_BYTES;
      }
      if (end > start) {
        image.write(imageOffset + start, data.slice(start, end - start));
      }
      start = end + BLOCK_BYTES;
    }
  }

  @Override
  public void close() throws IOException {
    release(List.of(Kind.SCRATCH));
  }

  @Override
  public void discard() throws IOException {
    release(List.of(Kind.IMAGE, Kind.MANIFEST, Kind.SCRATCH));
  }

  private void release(List<Kind> unwanted) throws IOException {
    try (directory;
        files) {
      for (Kind kind : unwanted) {
        if (directory.sizeOf(name(kind)).isPresent()) {
          try (DirectoryFile file = directory.openFile(name(kind))) {
            Files.delete(directory.resolve(name(kind)));
            // XFS frees a removed file in the background, but a write may be waiting for the space.
            file.clear();
          }
        }
      }
    }
  }
}
