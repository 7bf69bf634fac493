package io.mirrorctl.dlm.member;

/**
 * The earlier name of {@link ProcessExitReason}.
 *
 * @deprecated Use {@link ProcessExitReason}.
 */
@Deprecated
public sealed interface Ending permits Status, HaltCode {
  /** See {@link ProcessExitReason#exitCode}. */
  int exitCode();

  /** See {@link ProcessExitReason#text}. */
  String text();
}
