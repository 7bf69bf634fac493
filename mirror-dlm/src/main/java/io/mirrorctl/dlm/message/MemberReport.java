package io.mirrorctl.dlm.message;

/**
 * The earlier name of {@link DiskFailureReport}.
 *
 * @deprecated Use {@link DiskFailureReport}.
 */
@Deprecated
public sealed interface MemberReport extends Losses permits DiskFailureReport {
  /** A report without failures. */
  @SuppressWarnings("HidingField")
  MemberReport NONE = DiskFailureReport.NONE;
}
