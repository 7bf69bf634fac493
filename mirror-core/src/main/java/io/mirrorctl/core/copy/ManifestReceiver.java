package io.mirrorctl.core.copy;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import com.google.common.hash.HashCode;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.checksum.BlockChecksums;
import io.mirrorctl.core.format.ChecksumKind;
import io.mirrorctl.core.pool.Manifest;
import io.mirrorctl.core.pool.ManifestWriter;
import io.mirrorctl.core.pool.SnapshotDescription;
import java.io.IOException;
import java.util.Optional;

/**
 * Writes the manifest of a received snapshot, from the checksums of its base and those that an
 * {@link ImageSender} has sent.
 *
 * <p>Threading: one thread. The caller keeps the reader and the device open.
 */
public final class ManifestReceiver implements TransferBatch.Sink {
  private final PaddedManifest base;
  private final ManifestWriter writer;
  private final long size;
  private final ManifestDigest digest = new ManifestDigest();
  private long position;

  public ManifestReceiver(
      BlockDevice file,
      SnapshotDescription description,
      boolean combined,
      Optional<SnapshotReader> base) {
    this.size = description.sizeBytes();
    this.base = new PaddedManifest(base, size);
    this.writer =
        new ManifestWriter(
            file, description, combined ? ChecksumKind.COMBINED : ChecksumKind.CRC32C);
  }

  @Override
  public void accept(byte[] batch) throws IOException {
    for (TransferBatch.Entry entry : TransferBatch.decode(batch, position, size)) {
      if (!(entry instanceof TransferBatch.Checksums checksums)) {
        throw TransferBatch.malformed("it has data instead of checksums");
      }
      copyBaseUpTo(checksums.offset());
      append(checksums.values());
    }
  }

  private void copyBaseUpTo(long end) throws IOException {
    while (position < end) {
      long data = Math.min(end, base.nextData(position));
      writer.appendZeroes((data - position) / BLOCK_BYTES);
      position = data;
      if (data < end) {
        append(base.checksums(data, (int) (Math.min(end, PieceWalk.limitOfPiece(data)) - data)));
      }
    }
  }

  private void append(BlockChecksums checksums) throws IOException {
    writer.append(checksums);
    digest.add(checksums);
    position = checksums.endBlock() * BLOCK_BYTES;
  }

  /**
   * Completes the manifest, provided that it has the checksums of the source's snapshot.
   *
   * @return false if it has others, in which case the file's first block is unchanged
   */
  public boolean finish(HashCode expected) throws IOException {
    copyBaseUpTo(size);
    if (!digest.finish().equals(expected)) {
      return false;
    }
    writer.finish();
    return true;
  }

  /** Reads a finished manifest back. */
  public static Manifest verify(BlockDevice file) throws IOException {
    Manifest stored = Manifest.read(file);
    for (long at = 0; at < stored.description().sizeBytes(); ) {
      at = stored.verifyPages(at);
    }
    return stored;
  }
}
