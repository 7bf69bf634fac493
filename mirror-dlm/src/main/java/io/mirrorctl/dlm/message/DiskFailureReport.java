package io.mirrorctl.dlm.message;

/**
 * The disk failures that nodes report when they answer a request to pause I/O ({@link
 * ClusterMessage.Hold}).
 *
 * @param failing the numbers of the members that are failing on the receivers as well
 * @param missed whether a write did not reach every member; if true, the change of members must not
 *     mark any member as in sync
 */
public record DiskFailureReport(Bits256 failing, boolean missed) {
  /** A report without failures. */
  public static final DiskFailureReport NONE = new DiskFailureReport(Bits256.NONE, false);

  /** Returns the union of this report and the other report. */
  DiskFailureReport or(DiskFailureReport other) {
    return new DiskFailureReport(failing.or(other.failing), missed || other.missed);
  }
}
