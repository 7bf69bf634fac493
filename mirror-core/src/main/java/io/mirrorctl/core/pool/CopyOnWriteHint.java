package io.mirrorctl.core.pool;

import static java.lang.foreign.ValueLayout.JAVA_INT;

import io.mirrorctl.core.block.FileDevice;
import java.io.IOException;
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

  private CopyOnWriteHint() {}

  /** Sets the hint of a file. A refusal is ignored, because only XFS with reflinks has the hint. */
  static void apply(FileDevice file) throws IOException {
    try (Arena arena = Arena.ofConfined()) {
      MemorySegment attributes = arena.allocate(ATTRIBUTES_BYTES, Long.BYTES);
      if (file.ioctl(FS_IOC_FSGETXATTR, attributes) < 0
          || attributes.get(JAVA_INT, ATTRIBUTES_AT_HINT) == HINT_BYTES) {
        return;
      }
      attributes.set(JAVA_INT, 0, attributes.get(JAVA_INT, 0) | FS_XFLAG_COWEXTSIZE);
      attributes.set(JAVA_INT, ATTRIBUTES_AT_HINT, HINT_BYTES);
      int _ = file.ioctl(FS_IOC_FSSETXATTR, attributes);
    }
  }
}
