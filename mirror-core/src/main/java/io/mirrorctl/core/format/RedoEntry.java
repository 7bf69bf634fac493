package io.mirrorctl.core.format;

import static com.google.common.base.Preconditions.checkArgument;

import com.google.common.hash.HashCode;

/**
 * A journaled atomic write that might not have been written in place yet.
 *
 * @param offset the write's byte offset in the array
 * @param length the length of the data, which follows the entry
 * @param writtenMillis the time of the write in milliseconds since 1970, according to the writing
 *     node's clock; informational
 * @param hash the SHA-256 of the data
 */
public record RedoEntry(long offset, int length, long writtenMillis, HashCode hash) {
  public RedoEntry {
    checkArgument(
        offset >= 0 && length > 0, "invalid redo entry of %s bytes at %s", length, offset);
  }
}
