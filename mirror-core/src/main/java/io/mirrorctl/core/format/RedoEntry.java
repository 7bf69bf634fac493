package io.mirrorctl.core.format;

import static com.google.common.base.Preconditions.checkArgument;

import com.google.common.hash.HashCode;

/**
 * An atomic write that may not be in place yet.
 *
 * @param offset where it belongs in the array, in bytes
 * @param length of the data, which follows the entry
 * @param writtenMillis since 1970, by the clock of the node that wrote it; for people
 * @param hash SHA-256 of the data
 */
public record RedoEntry(long offset, int length, long writtenMillis, HashCode hash) {
  public RedoEntry {
    checkArgument(offset >= 0 && length > 0, "%s bytes at %s", length, offset);
  }
}
