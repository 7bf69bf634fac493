package io.mirrorctl.node.image;

import static io.mirrorctl.core.copy.ImageSink.MAX_PIECE_BYTES;
import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.copy.DataRuns;
import io.mirrorctl.core.copy.ImageSink;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BlankDiskScanner;
import io.mirrorctl.core.format.VolumeLayout;
import java.io.Closeable;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.io.OutputStream;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicLong;

/**
 * A compressed file, which the host's decompressor reads. Its size and its integrity are known only
 * at its end, so a raw image is decompressed twice, rather than stored in a temporary file.
 */
record CompressedImage(RawFile file, FileFormat format, SourceFiles files) {
  /** The part of a raw image that contains its partition table and first superblocks. */
  private static final long HEAD_BYTES = 16 << 20;

  /** The space that a temporary file leaves for the host's services. */
  private static final long RESERVED_BYTES = 256 << 20;

  /**
   * Decompresses the file into a sparse temporary file. That file has all the data of a container,
   * but only both ends of a raw image.
   */
  RawFile scan(ImportListener listener) throws IOException {
    RawFile copy = files.createTemporary("the content of " + file.name());
    try (var output = new Output()) {
      listener.checking(0, file.sizeBytes());
      ByteBuffer piece = ByteBuffer.allocate(MAX_PIECE_BYTES);
      ByteBuffer previous = ByteBuffer.allocate(MAX_PIECE_BYTES);
      boolean container = false;
      for (long offset = 0; ; offset += MAX_PIECE_BYTES) {
        int length = output.read(piece);
        boolean last = length < MAX_PIECE_BYTES;
        if (container
            && SourceFiles.temporaryDirectory().toFile().getUsableSpace() < RESERVED_BYTES) {
          throw ArrayException.failed(noSpace(copy, "less than 256 MiB would remain"));
        }
        if (container || last || offset < HEAD_BYTES) {
          store(copy, offset, piece);
        }
        if (offset == 0) {
          Optional<FileFormat> inner = FileFormat.of(resize(copy, length));
          container = inner.isPresent();
          if (inner.isPresent() && inner.get().kind != FileFormat.Kind.CONTAINER) {
            throw ArrayException.failed(
                "%s is not a disk image, but %s; %s"
                    .formatted(copy.name(), inner.get().description, inner.get().kind.advice));
          }
        }
        if (offset + length > VolumeLayout.MAX_BYTES) {
          throw ArrayException.failed(
              "%s exceeds 32 TiB, the size limit of a volume".formatted(copy.name()));
        }
        listener.checking(output.consumed.get(), file.sizeBytes());
        if (last) {
          if (offset > 0) {
            store(copy, offset - MAX_PIECE_BYTES, previous);
          }
          return resize(copy, offset + length);
        }
        ByteBuffer free = previous;
        previous = piece;
        piece = free;
      }
    }
  }

  private static RawFile resize(RawFile copy, long bytes) throws IOException {
    write(copy, bytes, ByteBuffer.allocate(1));
    copy.channel().truncate(bytes);
    return copy.prefix(bytes);
  }

  private static void store(RawFile copy, long offset, ByteBuffer piece) throws IOException {
    DataRuns.forEach(offset, piece, (at, run) -> write(copy, at, run));
  }

  private static void write(RawFile copy, long offset, ByteBuffer data) throws IOException {
    try {
      for (long at = offset; data.hasRemaining(); ) {
        at += copy.channel().write(data, at);
      }
    } catch (IOException e) {
      throw ArrayException.failed(noSpace(copy, String.valueOf(e.getMessage())), e);
    }
  }

  private static String noSpace(RawFile copy, String why) {
    return "%s cannot be stored in %s: %s; set TMPDIR to a directory with more space"
        .formatted(copy.name(), SourceFiles.temporaryDirectory(), why);
  }

  /** Passes the first {@code sizeBytes} of the decompressed data to a sink. */
  void transferTo(ImageSink sink, long sizeBytes) throws IOException {
    try (var output = new Output()) {
      ByteBuffer piece = ByteBuffer.allocate(MAX_PIECE_BYTES);
      for (long offset = 0; offset < sizeBytes; offset += MAX_PIECE_BYTES) {
        int length = (int) Math.min(MAX_PIECE_BYTES, sizeBytes - offset);
        if (output.read(piece) < length) {
          throw RawFile.changed(file.name());
        }
        pad(piece, length);
        if (BlankDiskScanner.isZero(piece)) {
          sink.advanceTo(offset + piece.limit());
        } else {
          sink.accept(offset, piece);
        }
      }
      // Only the footer of a VHD can remain. This read also checks the exit status.
      if (output.read(piece) > VirtualDiskChecks.VHD_FOOTER_BYTES) {
        throw RawFile.changed(file.name());
      }
    }
  }

  private static void pad(ByteBuffer piece, int length) {
    piece.clear().limit(Math.ceilDiv(length, BLOCK_BYTES) * BLOCK_BYTES);
    piece.put(length, new byte[piece.limit() - length]);
  }

  /** One run of the decompressor. */
  private final class Output implements Closeable {
    private final AtomicLong consumed = new AtomicLong();
    private final DecoderProcess decoder;
    private final CompletableFuture<Boolean> fed;

    Output() throws IOException {
      decoder =
          switch (format) {
            case GZIP -> start("gzip", "gzip", "-dc");
            case XZ -> start("xz-utils", "xz", "-dc", "-T0");
            case ZSTD -> start("zstd", "zstd", "-dc", "--long=31");
            case BZIP2 -> start("bzip2", "bzip2", "-dc");
            default -> throw new IllegalArgumentException(format + " has no decompressor");
          };
      fed = Await.start(Env.system().io(), this::feed);
    }

    private DecoderProcess start(String packageName, String... command) throws IOException {
      return DecoderProcess.start(List.of(command), packageName, file, files);
    }

    /** Returns false if the decompressor has stopped reading. */
    private boolean feed() throws IOException {
      byte[] chunk = new byte[1 << 16];
      OutputStream input = decoder.process().getOutputStream();
      try {
        while (consumed.get() < file.sizeBytes()) {
          int length = (int) Math.min(chunk.length, file.sizeBytes() - consumed.get());
          file.read(consumed.getAndAdd(length), ByteBuffer.wrap(chunk, 0, length));
          try {
            input.write(chunk, 0, length);
            input.flush();
          } catch (IOException _) {
            return false;
          }
        }
        return true;
      } finally {
        try {
          input.close();
        } catch (IOException _) {
          // This repeats the failure of a write.
        }
      }
    }

    /** Reads a piece, and returns its unpadded length, which is short only at a verified end. */
    @SuppressWarnings("ByteBufferBackingArray") // The pieces come from ByteBuffer.allocate.
    int read(ByteBuffer piece) throws IOException {
      if (Thread.currentThread().isInterrupted()) {
        throw new InterruptedIOException("the import was interrupted");
      }
      int length = decoder.process().getInputStream().readNBytes(piece.array(), 0, MAX_PIECE_BYTES);
      if (length < MAX_PIECE_BYTES) {
        checkEnd();
      }
      pad(piece, length);
      return length;
    }

    private void checkEnd() throws IOException {
      boolean succeeded =
          Await.join(fed)
              && decoder.exitsWithin(Await.DEFAULT_TIMEOUT)
              && decoder.process().exitValue() == 0;
      String messages = decoder.messages();
      // If the header of a later stream is damaged, bzip2 drops the rest and exits with status 0.
      if (messages.contains("trailing garbage")) {
        throw ArrayException.failed(
            "%s has other bytes after its compressed data, so it may be damaged; download or copy it again, or if its publisher appends a signature, decompress it first"
                .formatted(file.name()));
      }
      if (!succeeded) {
        throw messages.isEmpty()
            ? ArrayException.failed(
                "the decompressor of %s was killed; check the free memory, and repeat the command"
                    .formatted(file.name()))
            : file.damaged(messages);
      }
    }

    @Override
    public void close() {
      decoder.close();
    }
  }
}
