package io.mirrorctl.core.pool;

import static com.google.common.base.Preconditions.checkArgument;

/**
 * The size of a member file, and the parts of it for which a pool allocates storage in advance. The
 * rest of the file is sparse.
 *
 * @param bytes the size of the file, a positive multiple of {@link #UNIT_BYTES}
 * @param headBytes the length of the metadata area at the start of the file
 * @param tailBytes the length of the checksum area, which ends at {@code bytes}
 */
public record MemberFileSize(long bytes, long headBytes, long tailBytes) {
  /** The unit of file sizes, which is a multiple of every sector size. */
  public static final int UNIT_BYTES = 4096;

  public MemberFileSize {
    checkArgument(
        bytes > 0 && bytes % UNIT_BYTES == 0,
        "the size of a member file must be a positive multiple of 4096, but is %s",
        bytes);
    checkArgument(
        headBytes >= 0 && tailBytes >= 0 && headBytes <= bytes - tailBytes,
        "areas of %s and %s bytes do not fit into a file of %s bytes",
        headBytes,
        tailBytes,
        bytes);
  }

  /** Returns the size of a file for which nothing is allocated in advance. */
  public static MemberFileSize sparse(long bytes) {
    return new MemberFileSize(bytes, 0, 0);
  }
}
