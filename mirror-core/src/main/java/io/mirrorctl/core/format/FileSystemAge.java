package io.mirrorctl.core.format;

import java.io.IOException;
import java.nio.ByteBuffer;

/**
 * What an ext2, ext3 or ext4 file system records about itself.
 *
 * @param made when, in seconds since 1970; 0 if it does not say
 * @param written when it was last mounted or written, likewise
 * @param inUse whether it was mounted, and never unmounted
 */
record FileSystemAge(long made, long written, boolean inUse) {
  private static final int SUPERBLOCK = 1024;
  private static final int MOUNTED = 0x2C;
  private static final int WRITTEN = 0x30;
  private static final int STATE = 0x3A;
  private static final int INCOMPATIBLE = 0x60;
  private static final int MADE = 0x108;
  private static final int WRITTEN_HIGH = 0x274;
  private static final int MOUNTED_HIGH = 0x275;
  private static final int MADE_HIGH = 0x276;

  private static final int UNMOUNTED = 1;
  private static final int RECOVER = 0x4;

  /** Of the file system that is on a device. */
  static FileSystemAge read(AlignedReader reader) throws IOException {
    ByteBuffer b = reader.read(SUPERBLOCK, SUPERBLOCK);
    if (b.remaining() < SUPERBLOCK) {
      return new FileSystemAge(0, 0, false);
    }
    return new FileSystemAge(
        time(b, MADE, MADE_HIGH),
        Math.max(time(b, WRITTEN, WRITTEN_HIGH), time(b, MOUNTED, MOUNTED_HIGH)),
        (b.getInt(INCOMPATIBLE) & RECOVER) != 0 || (b.getShort(STATE) & UNMOUNTED) == 0);
  }

  private static long time(ByteBuffer b, int low, int high) {
    return Integer.toUnsignedLong(b.getInt(low)) | (long) Byte.toUnsignedInt(b.get(high)) << 32;
  }
}
