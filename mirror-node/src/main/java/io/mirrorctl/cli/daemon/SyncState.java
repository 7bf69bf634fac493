package io.mirrorctl.cli.daemon;

/** The earlier name of {@link io.mirrorctl.node.daemon.SyncState}. */
@Deprecated
public record SyncState(
    String action,
    double percent,
    long bytesPerSecond,
    long etaSeconds,
    boolean paused,
    long mismatchBytes) {
  public SyncState {
    action = action.replaceFirst(" by .*", ""); // This type does not report the node.
  }
}
