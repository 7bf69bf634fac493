package io.mirrorctl.core.pool;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.env.TextRecordReader;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Optional;
import java.util.UUID;

/**
 * The progress of a build. It occupies the first block of the partial manifest, until the
 * manifest's header replaces it.
 *
 * @param attempt distinguishes these partial files from earlier ones of the same name
 * @param base the snapshot whose data the image has from the offset on, if that is known
 * @param baseStamp changes when the pool's copy of the base is replaced
 * @param offset the position up to which the image is correct and durable
 * @param origin for a replica, the source's snapshot whose data the image has before the offset
 */
public record BuildCheckpoint(
    UUID attempt, Optional<SnapshotId> base, long baseStamp, long offset, Optional<UUID> origin) {
  private static final String KIND = "mirrorctl-build";

  /** Reads the checkpoint of a partial manifest. It is empty if the block has other content. */
  public static Optional<BuildCheckpoint> read(BlockDevice manifest) throws IOException {
    ByteBuffer block = ManifestLayout.newBlock();
    manifest.read(0, block.duplicate());
    try {
      return Optional.of(
          TextRecordReader.read(ManifestLayout.textOf(block), KIND, 1, BuildCheckpoint::parse));
    } catch (IllegalArgumentException _) {
      return Optional.empty();
    }
  }

  private static BuildCheckpoint parse(TextRecordReader lines) {
    UUID attempt = UUID.fromString(lines.value("attempt"));
    Optional<SnapshotId> base =
        lines.optional(
            "base",
            3,
            words -> new SnapshotId(words.get(0), words.get(1), UUID.fromString(words.get(2))));
    long stamp = lines.number("stamp", 0, Long.MAX_VALUE);
    long blocks = lines.number("blocks", 0, Long.MAX_VALUE / BLOCK_BYTES);
    Optional<UUID> origin = lines.optional("origin", 1, words -> UUID.fromString(words.get(0)));
    return new BuildCheckpoint(attempt, base, stamp, blocks * BLOCK_BYTES, origin);
  }

  /** Stores the checkpoint durably. */
  public void write(BlockDevice manifest) throws IOException {
    var text = new TextRecordReader.Writer(KIND, 1);
    text.line("attempt", attempt);
    base.ifPresent(id -> text.line("base", id.volume(), id.name(), id.uuid()));
    text.line("stamp", baseStamp);
    text.line("blocks", offset / BLOCK_BYTES);
    origin.ifPresent(uuid -> text.line("origin", uuid));
    manifest.write(0, ManifestLayout.blockOf(text.toString()));
    manifest.flush();
  }

  public BuildCheckpoint withOffset(long next) {
    return new BuildCheckpoint(attempt, base, baseStamp, next, origin);
  }

  /** Returns the checkpoint of an image whose remaining data is unknown. */
  public BuildCheckpoint withoutBase() {
    return new BuildCheckpoint(attempt, Optional.empty(), 0, offset, origin);
  }

  public BuildCheckpoint withOrigin(UUID next) {
    return new BuildCheckpoint(attempt, base, baseStamp, offset, Optional.of(next));
  }
}
