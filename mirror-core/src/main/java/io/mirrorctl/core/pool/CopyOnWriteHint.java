package io.mirrorctl.core.pool;

import io.mirrorctl.core.block.Holes;
import java.io.IOException;

import static java.lang.foreign.ValueLayout.JAVA_INT;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.FileDevice;
import java.lang.foreign.Arena;
import java.lang.foreign.MemorySegment;

/**
 * Limits what XFS allocates for a write to a shared block. By default, it allocates 128 KiB, and
 * keeps the surplus for as long as the file is open, so that a member can occupy twice its size.
 */
final class CopyOnWriteHint {
  private static final int HINT_BYTES = 4096;

  private static final long FS_IOC_FSGETXATTR = 0x801c581fL;
  private static final long FS_IOC_FSSETXATTR = 0x401c5820L;
  private static final int ATTRIBUTES_BYTES = 28;
  private static final int ATTRIBUTES_AT_HINT = 16;
  private static final int FS_XFLAG_COWEXTSIZE = 0x10000;

  private static final long XFS_IOC_FREE_EOFBLOCKS = 0x8080583aL;
  private static final int RELEASE_BYTES = 128;
  private static final int RELEASE_VERSION = 1;
  private static final int RELEASE_AT_FLAGS = 4;
  private static final int XFS_EOF_FLAGS_SYNC = 1;

  private CopyOnWriteHint() {}

  /**
   * Sets the hint of a member, and releases the surplus that it got without the hint. A refusal is
   * ignored: file systems without reflinks have no such hint, and only root may release the
   * surplus, which XFS also does when it is unmounted or full.
   */
  static void apply(FileDevice member) throws IOException {
    try (Arena arena = Arena.ofConfined()) {
      MemorySegment attributes = arena.allocate(ATTRIBUTES_BYTES, Long.BYTES);
      if (member.ioctl(FS_IOC_FSGETXATTR, attributes) < 0
          || attributes.get(JAVA_INT, ATTRIBUTES_AT_HINT) == HINT_BYTES) {
        return;
      }
      attributes.set(JAVA_INT, 0, attributes.get(JAVA_INT, 0) | FS_XFLAG_COWEXTSIZE);
      attributes.set(JAVA_INT, ATTRIBUTES_AT_HINT, HINT_BYTES);
      if (member.ioctl(FS_IOC_FSSETXATTR, attributes) == 0 && Holes.nextData(member, 0) < member.sizeBytes()) {
        MemorySegment release = arena.allocate(RELEASE_BYTES, Long.BYTES);
        release.set(JAVA_INT, 0, RELEASE_VERSION);
        release.set(JAVA_INT, RELEASE_AT_FLAGS, XFS_EOF_FLAGS_SYNC);
        int _ = member.ioctl(XFS_IOC_FREE_EOFBLOCKS, release);
      }
    }
  }
}
