package io.mirrorctl.attach;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.common.hash.Hashing;
import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.file.Path;
import java.util.zip.CRC32C;

/**
 * Gives the Btrfs file system of an attached snapshot a UUID of its own. Before Linux 6.7, only one
 * of two devices with the same UUID can be mounted, so a snapshot and its volume would exclude each
 * other.
 *
 * <p>The change is that of {@code btrfstune -m}, but only to the superblock that the kernel reads.
 * That program commits a transaction, which is not safe before the log has been replayed.
 */
final class BtrfsIdentity {
  static final String TYPE = "btrfs";

  private static final long SUPERBLOCK_OFFSET = 0x10000;
  private static final int SUPERBLOCK_BYTES = 4096;
  private static final int UUID_BYTES = 16;

  /** The offset of the visible UUID, at which the checksummed part begins. */
  private static final int FSID = 0x20;

  private static final int INCOMPAT_FLAGS = 0xbc;
  private static final int METADATA_UUID = 0x23b;
  private static final long HAS_METADATA_UUID = 1 << 10;

  private BtrfsIdentity() {}

  /**
   * Changes the UUID on a device whose writes are discarded later. A superblock without a valid
   * CRC-32C is left alone, because it is damaged or has another type of checksum.
   */
  static void separate(Path device) throws IOException {
    try (var file = new RandomAccessFile(device.toFile(), "rwd")) {
      byte[] bytes = new byte[SUPERBLOCK_BYTES];
      file.seek(SUPERBLOCK_OFFSET);
      file.readFully(bytes);
      ByteBuffer block = ByteBuffer.wrap(bytes).order(ByteOrder.LITTLE_ENDIAN);
      if (block.getInt(0) != checksumOf(bytes)) {
        return;
      }
      long flags = block.getLong(INCOMPAT_FLAGS);
      if ((flags & HAS_METADATA_UUID) == 0) {
        block.put(METADATA_UUID, bytes, FSID, UUID_BYTES);
        block.putLong(INCOMPAT_FLAGS, flags | HAS_METADATA_UUID);
      }
      // No two snapshots on this host have the same device.
      byte[] uuid =
          Hashing.sha256()
              .newHasher()
              .putBytes(bytes, FSID, UUID_BYTES)
              .putString(device.toString(), UTF_8)
              .hash()
              .asBytes();
      block.put(FSID, uuid, 0, UUID_BYTES);
      block.putInt(0, checksumOf(bytes));
      file.seek(SUPERBLOCK_OFFSET);
      file.write(bytes);
    }
  }

  private static int checksumOf(byte[] superblock) {
    var crc = new CRC32C();
    crc.update(superblock, FSID, SUPERBLOCK_BYTES - FSID);
    return (int) crc.getValue();
  }
}
