package io.mirrorctl.node.image;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import com.google.common.io.Closer;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.block.ShellQuoter;
import io.mirrorctl.core.copy.DataFinder;
import io.mirrorctl.core.copy.ImageSink;
import io.mirrorctl.core.copy.ImageSource;
import io.mirrorctl.core.format.content.ImageFormatDetector;
import io.mirrorctl.core.pool.ImageFileName;
import io.mirrorctl.core.pool.MemberFileName;
import java.io.Closeable;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;

/**
 * A raw image in a regular file or on a block device, which an import reads. Its holes are skipped,
 * and its last block is filled up with zeroes.
 *
 * <p>Threading: one thread at a time.
 */
public final class ImportFile implements ImageSource, Closeable {
  private static final int TYPE_MASK = 0xf000;
  private static final int BLOCK_DEVICE = 0x6000;
  private static final int REGULAR_FILE = 0x8000;

  private final Path path;
  private final Closer open = Closer.create();
  private final FileChannel file;
  private final long sizeBytes;
  private final List<Object> version;

  /** The same file, for the queries that a channel lacks; empty if it is shorter than a block. */
  private Optional<BlockDevice> device = Optional.empty();

  private ImportFile(Path path) throws IOException {
    this.path = path;
    version = version(path);
    file = open.register(FileChannel.open(path));
    sizeBytes = file.size();
  }

  /**
   * Opens an image.
   *
   * @param anyFormat whether a file that looks like another format is accepted as a raw image
   * @throws ArrayException if the file is a pipe, is empty or is not a raw image
   */
  public static ImportFile open(Path path, boolean anyFormat) throws IOException {
    int type = (int) Files.getAttribute(path, "unix:mode") & TYPE_MASK;
    if (type != REGULAR_FILE && type != BLOCK_DEVICE) {
      throw ArrayException.failed(
          Files.isDirectory(path)
              ? "%s is a directory; name a raw image".formatted(path)
              : "%s is neither a file nor a block device, so an image that is cut short would go unnoticed; save the image to a file first"
                  .formatted(path));
    }
    var image = new ImportFile(path);
    try {
      image.check(anyFormat);
      return image;
    } catch (IOException | RuntimeException e) {
      image.close();
      throw e;
    }
  }

  private void check(boolean anyFormat) throws IOException {
    if (sizeBytes == 0) {
      throw ArrayException.failed("%s is empty; name a raw image".formatted(path));
    }
    if (sizeBytes >= BLOCK_BYTES) {
      device = Optional.of(open.register(FileDevice.open(path, new DeviceAccess.ReadOnly())));
    }
    Optional<String> otherFormat = anyFormat ? Optional.empty() : otherFormat();
    if (otherFormat.isPresent()) {
      throw ArrayException.failed(
          "%s is not a raw image, but %s. If the volume should hold exactly these bytes, add --force"
              .formatted(path, otherFormat.get()));
    }
  }

  /** Returns what the file is instead of a raw image, and how to obtain one. */
  private Optional<String> otherFormat() throws IOException {
    String name = String.valueOf(path.getFileName());
    if (name.matches(".*\\.[0-9a-f]{8}\\.partial")
        || ImageFileName.tryParse(name).filter(ImageFileName::temporary).isPresent()) {
      return Optional.of("the incomplete file of an export or a snapshot; use a finished image");
    }
    if (MemberFileName.tryParse(name).isPresent()) {
      return Optional.of(
          "the member of a volume, which begins with metadata; clone a snapshot of that volume, or adopt the file with mirrorctl assemble VOLUME --remember");
    }
    ByteBuffer head = ByteBuffer.allocate(BLOCK_BYTES);
    read(0, head);
    Optional<String> compressor = ImageFormatDetector.findCompressor(head);
    if (compressor.isPresent()) {
      return compressor.map("a compressed file; decompress it with %s -d first"::formatted);
    }
    Optional<String> diskImage =
        device.isPresent() ? ImageFormatDetector.findDiskImage(device.get()) : Optional.empty();
    return diskImage.map(format ->
        "%s; convert it first with qemu-img convert -O raw %s raw.img"
            .formatted(format, ShellQuoter.quote(path.toString())));
  }

  /** Returns the size of the file. */
  public long sizeBytes() {
    return sizeBytes;
  }

  /**
   * {@inheritDoc}
   *
   * @throws ArrayException if the file has changed since it was opened
   */
  @Override
  public void transferTo(ImageSink sink) throws IOException {
    long end = Math.ceilDiv(sizeBytes, BLOCK_BYTES) * BLOCK_BYTES;
    Optional<DataFinder> finder =
        device.map(one -> new DataFinder(one, sizeBytes / BLOCK_BYTES * BLOCK_BYTES));
    ByteBuffer piece = ByteBuffer.allocateDirect(ImageSink.MAX_PIECE_BYTES);
    for (long offset = 0, next; offset < end; offset = next) {
      next = finder.isPresent() ? finder.get().skipHole(offset) : offset;
      if (next > offset) {
        sink.advanceTo(next);
      } else {
        long limit = Math.min(end, offset + ImageSink.MAX_PIECE_BYTES);
        next = finder.isPresent() ? finder.get().endOfData(offset, limit) : limit;
        read(offset, piece.clear().limit((int) (next - offset)));
        sink.accept(offset, piece);
      }
    }
    if (file.size() != sizeBytes || !version(path).equals(version)) {
      throw changed();
    }
  }

  /** Fills a buffer, with zeroes after the end of the file, and leaves its position unchanged. */
  private void read(long offset, ByteBuffer into) throws IOException {
    int length = (int) Math.min(into.remaining(), sizeBytes - offset);
    ByteBuffer data = into.slice(0, length);
    while (data.hasRemaining()) {
      int count;
      try {
        count = file.read(data, offset + data.position());
      } catch (IOException e) {
        throw new IOException("%s cannot be read: %s".formatted(path, e.getMessage()), e);
      }
      if (count < 0) {
        throw changed();
      }
    }
    into.put(length, new byte[into.remaining() - length]);
  }

  private static List<Object> version(Path path) throws IOException {
    return List.of(Files.getAttribute(path, "unix:ino"), Files.getLastModifiedTime(path));
  }

  private ArrayException changed() {
    return ArrayException.failed(
        "%s changed while it was being read, so no volume was created; repeat the command when nothing writes to the file"
            .formatted(path));
  }

  @Override
  public void close() throws IOException {
    open.close();
  }
}
