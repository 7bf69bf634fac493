package io.mirrorctl.core.copy;

import com.google.common.hash.HashCode;
import com.google.common.hash.Hasher;
import com.google.common.hash.Hashing;
import io.mirrorctl.core.checksum.BlockChecksums;
import java.nio.ByteBuffer;

/**
 * A SHA-256 hash of the checksums of a snapshot. It does not depend on how they are divided into
 * calls, or on whether the checksums of zeroes are added.
 */
final class ManifestDigest {
  private static final int ITEM_BYTES = Long.BYTES + Integer.BYTES;

  private final Hasher hasher = Hashing.sha256().newHasher();
  private final ByteBuffer items = ByteBuffer.allocate(1024 * ITEM_BYTES);

  /** Adds checksums that follow all earlier ones. */
  void add(BlockChecksums checksums) {
    for (long block = checksums.firstBlock(); block < checksums.endBlock(); block++) {
      if (checksums.get(block) != DataRanges.ZERO_CHECKSUM
          && !items.putLong(block).putInt(checksums.get(block)).hasRemaining()) {
        hasher.putBytes(items.flip());
        items.clear();
      }
    }
  }

  HashCode finish() {
    return hasher.putBytes(items.flip()).hash();
  }
}
