package io.mirrorctl.node.image;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.copy.DataFinder;
import io.mirrorctl.core.copy.DataRuns;
import io.mirrorctl.core.copy.ImageSink;
import io.mirrorctl.core.copy.ImageSource;
import io.mirrorctl.core.format.BlankDiskScanner;
import io.mirrorctl.core.pool.ImageFileName;
import io.mirrorctl.core.pool.MemberFileName;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.VolumeCopy;
import java.io.Closeable;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.UnaryOperator;

/**
 * The source of an import: a block device, or a file with a raw, compressed or virtual machine
 * image. Its holes are skipped, and its last block is filled up with zeroes.
 *
 * <p>Threading: one thread at a time.
 */
public final class ImportFile implements ImageSource, Closeable {
  private static final int TYPE_MASK = 0xf000;
  private static final int BLOCK_DEVICE = 0x6000;
  private static final int REGULAR_FILE = 0x8000;

  /**
   * A disk in a file.
   *
   * @param view has the size of the disk, and at least the data at both of its ends
   * @param isWhole whether the view has all the data
   * @param backup the name of the file, if it is a verified backup
   */
  private record Disk(
      BlockDevice view, boolean isWhole, ImageSource data, Optional<BackupName> backup) {
    static Disk of(BlockDevice device) {
      return of(device, Optional.empty());
    }

    static Disk of(BlockDevice device, Optional<BackupName> backup) {
      return new Disk(device, true, sink -> copy(device, sink), backup);
    }
  }

  private final Path path;
  private final SourceFiles files;
  private final ImportListener listener;
  private final Disk disk;
  private final DiskCheck check;

  private ImportFile(Path path, boolean force, SourceFiles files, ImportListener listener)
      throws IOException {
    this.path = path;
    this.files = files;
    this.listener = listener;
    boolean device = isBlockDevice(path);
    RawFile file = files.openImage(force);
    if (file.sizeBytes() == 0) {
      throw ArrayException.failed("%s is empty; name a disk image".formatted(path));
    }
    // A guest may have written any header to its disk, so a device is never decoded.
    Optional<Disk> decoded =
        force || device || objectionToName().isPresent() ? Optional.empty() : decode(file);
    disk = decoded.orElseGet(() -> Disk.of(file));
    OptionalInt sectorBytes =
        device && file.device().isPresent()
            ? OptionalInt.of(file.device().get().blockSizes().minimum())
            : OptionalInt.empty();
    check =
        new DiskCheck(
            disk.view(),
            decoded.isPresent() ? "the content of " + path : path.toString(),
            disk.backup(),
            sectorBytes);
    // A verified backup is what the volume held, even if that does not look like a disk.
    if (disk.backup().isEmpty()) {
      judge(force, decoded.isPresent());
    }
  }

  /**
   * Opens and checks a source.
   *
   * @param force whether the bytes are taken as they are, without decoding and despite objections
   * @throws ArrayException if the source is a pipe, in use, incomplete or not a disk
   */
  public static ImportFile open(Path path, boolean force, ImportListener listener)
      throws IOException {
    var files = new SourceFiles(path, listener);
    try {
      return new ImportFile(path, force, files, listener);
    } catch (IOException | RuntimeException e) {
      files.close();
      throw e;
    }
  }

  private static boolean isBlockDevice(Path path) throws IOException {
    int type = (int) Files.getAttribute(path, "unix:mode") & TYPE_MASK;
    if (type != REGULAR_FILE && type != BLOCK_DEVICE) {
      throw ArrayException.failed(
          Files.isDirectory(path)
              ? "%s is a directory; name a disk image".formatted(path)
              : "%s is neither a file nor a block device, so an image that is cut short would go unnoticed; save the image to a file first"
                  .formatted(path));
    }
    return type == BLOCK_DEVICE;
  }

  /** Returns the disk in a compressed file or a container, or empty for any other file. */
  private Optional<Disk> decode(RawFile file) throws IOException {
    // The name comes first, because a backup with a damaged header would pass as a raw image.
    Optional<BackupName> backup =
        BackupName.tryParse(String.valueOf(Files.readSymbolicLink(file.path()).getFileName()));
    if (backup.isPresent()) {
      return Optional.of(openContainer(file, backup));
    }
    Optional<RawFile> fixed = fixedVhd(file);
    Optional<FileFormat> format = FileFormat.of(file);
    if (fixed.isPresent() || format.isEmpty()) {
      return fixed.map(Disk::of);
    }
    return switch (format.get().kind) {
      case CONTAINER -> Optional.of(openContainer(file, BackupChain.recordedName(file)));
      case COMPRESSED -> Optional.of(decompress(new CompressedImage(file, format.get(), files)));
      case EXTENT, FOREIGN, WRAPPER, OTHER -> Optional.empty();
    };
  }

  private Disk openContainer(RawFile file, Optional<BackupName> backup) throws IOException {
    if (backup.isPresent()) {
      new BackupChain(files, listener).verify(file, backup.get());
    }
    return Disk.of(QemuDisk.open(file, files), backup);
  }

  private Disk decompress(CompressedImage image) throws IOException {
    RawFile content = image.scan(listener);
    if (FileFormat.of(content).isPresent()) {
      return openContainer(content, BackupChain.recordedName(content));
    }
    RawFile raw = fixedVhd(content).orElse(content);
    return new Disk(raw, false, sink -> image.transferTo(sink, raw.sizeBytes()), Optional.empty());
  }

  private Optional<RawFile> fixedVhd(RawFile file) throws IOException {
    Optional<RawFile> fixed = VirtualDiskChecks.fixedVhd(file);
    // Only the name distinguishes a fixed VHD that has lost its end from a raw image.
    if (fixed.isEmpty()
        && FileFormat.of(file).isEmpty()
        && path.toString().matches("(?is).*\\.(vhd|vpc)(\\.(gz|xz|zst|bz2))?")) {
      throw ArrayException.failed(
          "%s is truncated or damaged: it has no valid VHD footer; download or copy it again, or rename it if it is a raw image"
              .formatted(file.name()));
    }
    return fixed;
  }

  private void judge(boolean force, boolean decoded) throws IOException {
    Optional<String> objection = objectionToName();
    if (objection.isEmpty()) {
      objection = check.objection();
    }
    if (objection.isEmpty()) {
      if (!check.isRecognized()) {
        listener.note(
            "%s contains no known partition table or file system, so check that it is the complete disk that you meant"
                .formatted(path));
      }
    } else if (force) {
      listener.note(
          "--force copies the bytes unchanged, and overrides this error: " + objection.get());
    } else {
      throw ArrayException.failed(
          "%s. If the volume should hold exactly these bytes, %s"
              .formatted(
                  objection.get(),
                  decoded
                      ? "unpack them to a raw file, and import that with --force"
                      : "add --force"));
    }
  }

  private Optional<String> objectionToName() {
    String name = String.valueOf(path.getFileName());
    if (name.matches(".*\\.[0-9a-f]{8}\\.partial")
        || ImageFileName.tryParse(name)
            .filter(file -> file.temporary() || file.isPartial())
            .isPresent()) {
      return Optional.of(
          path + " is the incomplete file of an export or a snapshot; use a finished image");
    }
    return MemberFileName.tryParse(name)
        .map(_ ->
            path
                + " is the member of a volume, which begins with metadata; clone a snapshot of that volume, or adopt the file with mirrorctl assemble VOLUME --remember");
  }

  /**
   * Returns the request for a volume with the disk's geometry, and reports any deviation from it.
   */
  public VolumeCopy.Import request(VolumeCopy.Target volume) {
    return new VolumeCopy.Import(check.fit(volume, listener), disk.view().sizeBytes());
  }

  /** Returns a node's plan for a request. */
  @FunctionalInterface
  public interface Planner {
    Object plan(NodeRequest.DryRun request) throws IOException;
  }

  /**
   * Adds the amount of data to a {@link #request}, so that the node chooses pools with room for it.
   * Stored zeroes take no space in a volume, but only a scan finds them. The image is therefore
   * scanned if its apparent amount would change the plan.
   *
   * @param observer wraps the sink of that scan
   */
  public VolumeCopy.Import measure(
      VolumeCopy.Import request, Planner node, UnaryOperator<ImageSink> observer)
      throws IOException {
    Optional<Object> unhindered = plan(withData(request, 1), node);
    if (unhindered.isEmpty()) {
      // The node runs an earlier release, or the request itself will report the error.
      return request;
    }
    VolumeCopy.Import apparent =
        withData(
            request, disk.isWhole() ? DataFinder.countData(disk.view()) : request.imageBytes());
    if (plan(apparent, node).equals(unhindered)) {
      return apparent;
    }
    var bytes = new AtomicLong();
    transferTo(
        observer.apply((offset, piece) ->
            DataRuns.forEach(offset, piece, (_, run) -> bytes.addAndGet(run.remaining()))));
    return withData(request, bytes.get());
  }

  private static VolumeCopy.Import withData(VolumeCopy.Import request, long bytes) {
    return new VolumeCopy.Import(
        request.volume(), request.imageBytes(), Math.min(bytes, request.imageBytes()));
  }

  private static Optional<Object> plan(VolumeCopy.Import request, Planner node)
      throws InterruptedIOException {
    try {
      return Optional.of(node.plan(new NodeRequest.DryRun(request)));
    } catch (InterruptedIOException e) {
      throw e;
    } catch (IOException _) {
      return Optional.empty();
    }
  }

  /**
   * {@inheritDoc}
   *
   * @throws ArrayException if a file has changed since it was opened
   */
  @Override
  public void transferTo(ImageSink sink) throws IOException {
    disk.data().transferTo(sink);
    files.checkUnchanged();
  }

  private static void copy(BlockDevice device, ImageSink sink) throws IOException {
    long size = device.sizeBytes();
    long end = Math.ceilDiv(size, BLOCK_BYTES) * BLOCK_BYTES;
    var finder = new DataFinder(device, size / BLOCK_BYTES * BLOCK_BYTES);
    ByteBuffer piece = ByteBuffer.allocateDirect(ImageSink.MAX_PIECE_BYTES);
    for (long offset = 0, next; offset < end; offset = next) {
      next = finder.skipHole(offset);
      if (next == offset) {
        next = finder.endOfData(offset, Math.min(end, offset + ImageSink.MAX_PIECE_BYTES));
        int length = (int) (Math.min(next, size) - offset);
        piece.clear().limit((int) (next - offset));
        device.read(offset, piece.slice(0, length));
        piece.put(length, new byte[piece.limit() - length]);
        if (!BlankDiskScanner.isZero(piece)) {
          sink.accept(offset, piece);
          continue;
        }
      }
      sink.advanceTo(next);
    }
  }

  @Override
  public void close() throws IOException {
    files.close();
  }
}
