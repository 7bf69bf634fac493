package io.mirrorctl.dlm.message;

/**
 * The name of {@link DiskFailureReport} in the first release.
 *
 * @deprecated Use {@link DiskFailureReport}.
 */
@Deprecated
public sealed interface Losses permits MemberReport {
  /** A report without failures. */
  Losses NONE = DiskFailureReport.NONE;

  /** Returns the numbers of the members that are failing on the receivers as well. */
  Bits256 failing();

  /** Returns whether a write did not reach every member. */
  boolean missed();
}
