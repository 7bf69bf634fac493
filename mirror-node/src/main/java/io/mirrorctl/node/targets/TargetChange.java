package io.mirrorctl.node.targets;

/**
 * The earlier name of {@link TargetChangeRequest}. It inherits the names of the requests, such as
 * {@code TargetChange.Map}.
 *
 * @deprecated Use {@link TargetChangeRequest}.
 */
@Deprecated
public sealed interface TargetChange extends TargetChangeRequest
    permits TargetChangeRequest.Create,
        TargetChangeRequest.Delete,
        TargetChangeRequest.Map,
        TargetChangeRequest.Unmap,
        TargetChangeRequest.Allow,
        TargetChangeRequest.Deny {
  /** See {@link TargetChangeRequest#initiatorName}. */
  static String initiatorName(String text) {
    return TargetChangeRequest.initiatorName(text);
  }
}
