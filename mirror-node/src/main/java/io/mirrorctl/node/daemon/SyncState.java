package io.mirrorctl.node.daemon;

import java.util.Optional;

/**
 * What is being copied or checked.
 *
 * @param action resync, recovery, check, repair or checksums; of another node, which alone knows
 *     the rest, followed by "by" and its name
 * @param percent 0 to 100, with one digit
 * @param etaSeconds -1 if unknown
 * @param mismatchBytes bytes found to differ so far, by check or repair
 */
public record SyncState(
    String action,
    double percent,
    long bytesPerSecond,
    long etaSeconds,
    boolean paused,
    long mismatchBytes) {

  private static final String BY = " by ";

  /** The other node that does it; empty if the one that was asked does. */
  public Optional<String> node() {
    int by = action.indexOf(BY);
    return by < 0 ? Optional.empty() : Optional.of(action.substring(by + BY.length()));
  }

  /** The action without its node. */
  public String work() {
    int by = action.indexOf(BY);
    return by < 0 ? action : action.substring(0, by);
  }
}
