package io.mirrorctl.core.array.internal.member;

import io.mirrorctl.core.format.SuperblockExtension;
import java.util.Optional;

/**
 * The logical sector size that an array presents to its clients.
 *
 * <p>Partition tables and file systems depend on this size, so it is recorded once and changes only
 * at the operator's request. The logical size can differ from the {@link MaxMemberSectorSize} of
 * the current members.
 *
 * @param bytes 512, 1024, 2048 or 4096
 * @param source how the superblocks record the size
 */
public record SectorSize(int bytes, Source source) {

  /** The way in which the superblocks record a sector size. */
  public enum Source {
    /**
     * The size is stored in md's {@code logical_block_size} field. Linux versions before 6.19
     * reject a superblock that sets {@code logical_block_size}.
     */
    MD_FIELD,
    /** The size is stored in the {@link SuperblockExtension}, which Linux ignores. */
    EXTENSION,
    /**
     * The sector size is stored in the superblock extension, but might be wrong. The value is a
     * guess, because there was no clear evidence of the size that clients had used before.
     */
    UNCERTAIN
  }

  /**
   * Returns the sector size in md's {@code logical_block_size} field, or the given default if that
   * field is 0.
   */
  public static SectorSize of(int logicalBlockSize, int defaultBytes) {
    return logicalBlockSize != 0
        ? new SectorSize(logicalBlockSize, Source.MD_FIELD)
        : new SectorSize(defaultBytes, Source.EXTENSION);
  }

  /** Returns the value of md's {@code logical_block_size} field. */
  public int logicalBlockSize() {
    return source == Source.MD_FIELD ? bytes : 0;
  }

  /**
   * Returns the superblock extension that records this size. The extension omits the size if md's
   * {@code logical_block_size} field already holds it. If the size were stored in both places, an
   * older version of mirrorctl could clear md's field and leave a stale value in the extension.
   */
  public SuperblockExtension extension(boolean expectsChecksums) {
    return new SuperblockExtension(
        source == Source.MD_FIELD ? 0 : bytes, source == Source.UNCERTAIN, expectsChecksums);
  }

  /**
   * Returns a warning if a member's sectors are larger than the array's recorded sector size. A
   * warning is returned only if clients currently see the larger sector size, or might have seen it
   * when Linux used the array.
   */
  public Optional<String> warning(String array, int memberBytes, boolean shared) {
    if (memberBytes <= bytes) {
      return Optional.empty();
    }
    if (shared) {
      return Optional.of(
          "the array records %1$d-byte sectors, but the cluster serves the %2$d-byte sectors of its disks; assemble it from disks with %1$d-byte sectors, or, if its partitions and file systems work, record the new size with the --sector-size option of grow"
              .formatted(bytes, memberBytes));
    }
    return source == Source.UNCERTAIN
        ? Optional.of(
            "the array keeps its %1$d-byte sectors, but Linux may have used it with the larger sectors of its disks; if its partitions and file systems work, confirm the size with mirrorctl grow %2$s --sector-size 512; otherwise specify the sector size of the disks, usually 4096"
                .formatted(bytes, array))
        : Optional.empty();
  }
}
