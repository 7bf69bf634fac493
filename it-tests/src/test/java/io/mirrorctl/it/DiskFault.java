package io.mirrorctl.it;

/**
 * An error that a {@link FuseFaultyFile} injects.
 *
 * @param request the type of request that fails, as blkdebug names it: read, write, write-zeroes,
 *     discard or flush
 * @param sector the 512-byte sector whose requests fail, or -1 to fail all requests
 * @param errno the error number; 5 is EIO
 * @param once whether the error disappears after it has occurred once, as a bad sector does when
 *     the disk rewrites it
 */
public record DiskFault(String request, long sector, int errno, boolean once) {
  private static final int EIO = 5;
  private static final int ENOSPC = 28;

  /** Returns a fault that fails reads of the sector with EIO. */
  public static DiskFault onRead(long sector) {
    return new DiskFault("read", sector, EIO, false);
  }

  /** Returns a fault that fails writes to the sector with EIO. */
  public static DiskFault onWrite(long sector) {
    return new DiskFault("write", sector, EIO, false);
  }

  /**
   * Returns a fault that fails every flush with EIO. Closing the file also fails, because it
   * flushes.
   */
  public static DiskFault onFlush() {
    return new DiskFault("flush", -1, EIO, false);
  }

  /** Returns a fault that fails writes to the sector with ENOSPC. */
  public static DiskFault noSpaceOn(long sector) {
    return new DiskFault("write", sector, ENOSPC, false);
  }

  /** Returns a copy of this fault that occurs only once. */
  public DiskFault onlyOnce() {
    return new DiskFault(request, sector, errno, true);
  }

  /** Formats this fault as blkdebug options. */
  String toOptions(int index) {
    String rule = ",inject-error." + index + ".";
    return rule
        + ("event=none" + rule + "iotype=" + request + rule + "errno=" + errno)
        + (rule + "sector=" + sector + rule + "once=" + (once ? "on" : "off"));
  }
}
