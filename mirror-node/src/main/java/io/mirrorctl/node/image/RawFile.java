package io.mirrorctl.node.image;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.BlockSizes;
import io.mirrorctl.core.copy.ImageSink;
import io.mirrorctl.core.format.ChecksumArea;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.channels.FileChannel;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;

/**
 * The bytes of a file or block device, as a read-only device of any length.
 *
 * @param name the name for messages
 * @param path a path to the open file that QEMU can use, whatever characters the name contains
 * @param device the same file, for the queries that a channel lacks
 */
record RawFile(
    String name, Path path, FileChannel channel, long sizeBytes, Optional<BlockDevice> device)
    implements SourceDevice {
  /** The maximum size of a table, which equals QEMU's limit for qcow2. */
  private static final int MAX_TABLE_BYTES = 32 << 20;

  /** Returns a view of an open file, which the caller closes. */
  static RawFile of(Path path, FileChannel channel) throws IOException {
    return new RawFile(path.toString(), path, channel, channel.size(), Optional.empty());
  }

  /** Returns the first bytes of this file as a file. */
  RawFile prefix(long bytes) {
    return new RawFile(name, path, channel, bytes, device);
  }

  /** Refuses the file unless it contains a range to which its metadata refers. */
  void require(long offset, long length) throws ArrayException {
    if (offset < 0 || length < 0 || offset > sizeBytes - length) {
      throw damaged(
          "it has %d bytes, but its metadata requires at least %s"
              .formatted(sizeBytes, Long.toUnsignedString(offset + length)));
    }
  }

  /** Returns metadata that must exist, in big-endian order. */
  ByteBuffer bytes(long offset, long length) throws IOException {
    require(offset, length);
    if (length > MAX_TABLE_BYTES) {
      throw damaged("one of its tables exceeds the limit of 32 MiB");
    }
    ByteBuffer bytes = ByteBuffer.allocate((int) length);
    read(offset, bytes);
    return bytes.flip();
  }

  ByteBuffer littleEndian(long offset, long length) throws IOException {
    return bytes(offset, length).order(ByteOrder.LITTLE_ENDIAN);
  }

  ArrayException damaged(String why) {
    return ArrayException.failed(
        "%s is truncated or damaged: %s; download or copy it again".formatted(name, why));
  }

  ArrayException unsupported(String what) {
    return ArrayException.failed(
        "%s cannot be imported, because it %s; convert it to a single, plain image with the program that created it"
            .formatted(name, what));
  }

  static ArrayException changed(String name) {
    return ArrayException.failed(
        "%s changed while it was being read, so no volume was created; repeat the command when nothing writes to the file"
            .formatted(name));
  }

  @Override
  public void read(long offset, ByteBuffer into) throws IOException {
    for (long at = offset; into.hasRemaining(); ) {
      int count;
      try {
        count = channel.read(into, at);
      } catch (IOException e) {
        throw new IOException("%s cannot be read: %s".formatted(name, e.getMessage()), e);
      }
      if (count < 0) {
        throw changed(name);
      }
      at += count;
    }
  }

  @Override
  public List<Extent> extents(long offset, long length) throws IOException {
    return device.isPresent()
        ? device.get().extents(offset, length)
        : SourceDevice.super.extents(offset, length);
  }

  @Override
  public BlockSizes blockSizes() {
    return new BlockSizes(1, ChecksumArea.BLOCK_BYTES, ImageSink.MAX_PIECE_BYTES);
  }
}
