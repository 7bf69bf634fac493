package io.mirrorctl.core.block;

import java.lang.System.Logger.Level;

/**
 * Whether handing over a request to a file or disk may hold the thread that does it. The kernel can
 * be asked to refuse instead, but not for writes to files, which it refuses too often, and not by
 * every driver: of the device mapper's, thin and encrypted volumes cannot. What such a disk answers
 * once is remembered.
 *
 * <p>Threading: any thread.
 */
final class CallerWait {
  private static final System.Logger LOG = System.getLogger(CallerWait.class.getName());

  private final String name;
  private final FileStatus file;
  private volatile boolean unavoidable;

  CallerWait(String name, FileStatus file) {
    this.name = name;
    this.file = file;
  }

  /** What may hold the thread, as a number, or {@link AioBatch#NOBODY}. */
  long holder(Transfer transfer) {
    if (file.isBlockDevice()) {
      return unavoidable ? file.device() : AioBatch.NOBODY;
    }
    return unavoidable || transfer.isWrite() ? file.fileSystem() : AioBatch.NOBODY;
  }

  /** Hears how a request ended for which {@link #holder} was nobody. */
  void refusedToWait(Transfer transfer, int result) {
    // of a durable write, the other flag may be what is not supported
    if (Errno.EOPNOTSUPP.is(result) && !transfer.isDurable()) {
      unavoidable = true;
      LOG.log(Level.DEBUG, "{0} cannot refuse requests for which it has to wait", name);
    }
  }
}
