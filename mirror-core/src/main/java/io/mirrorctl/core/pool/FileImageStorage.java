package io.mirrorctl.core.pool;

import com.google.common.io.Closer;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.DirectoryFile;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.block.OpenDirectory;
import io.mirrorctl.core.pool.ImageFileName.Kind;
import java.io.IOException;
import java.nio.file.Files;
import java.util.List;

/**
 * The temporary files of a snapshot in a {@link DirectoryPool}. They are open exclusively, which
 * distinguishes them from the files that a stopped process has left.
 */
final class FileImageStorage implements ImageStorage {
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
  public void cloneRange(long memberOffset, long imageOffset, long length) throws IOException {
    member.cloneTo(cloneTarget, memberOffset, imageOffset, length);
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
