package io.mirrorctl.node.daemon;

import io.mirrorctl.core.array.ArrayStatus;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.resync.SyncProgress;
import io.mirrorctl.core.resync.SyncThread;
import io.mirrorctl.dlm.cluster.Copier;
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

  /** The action that makes checksums. Nothing waits for it, and nothing is wrong meanwhile. */
  static final String CHECKSUMS = "checksums";

  private static final String BY = " by ";

  /** What another node copies or compares. */
  static SyncState elsewhere(ArrayStatus status, Copier.Work work, String node) {
    String action =
        switch (work) {
          case COPY -> isFilling(status) ? "recovery" : "resync";
          case CHECK -> "check";
          case FILL -> CHECKSUMS;
        };
    return new SyncState(action + BY + node, 0, 0, -1, false, 0);
  }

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

  boolean makesChecksums() {
    return work().equals(CHECKSUMS);
  }

  /** Checksums do not hide other work that waits for the end of a pause. */
  static Optional<SyncState> of(ArrayStatus status, SyncThread sync) {
    boolean settled = sync.isSettled();
    return sync.progress()
        .map(SyncState::of)
        .filter(state -> settled || !(state.makesChecksums() && state.paused()))
        .or(() ->
            sync.isPaused() && !sync.isIdle()
                ? Optional.of(
                    new SyncState(settled ? CHECKSUMS : waiting(status), 0, 0, -1, true, 0))
                : Optional.empty());
  }

  private static SyncState of(SyncProgress progress) {
    return new SyncState(
        progress.action(),
        Math.floor(progress.percent() * 10) / 10,
        progress.bytesPerSecond(),
        progress.etaSeconds(),
        progress.paused(),
        progress.mismatchSectors() * 512);
  }

  private static String waiting(ArrayStatus status) {
    return isFilling(status) ? "recovery" : status.neededChunks() > 0 ? "resync" : "check";
  }

  private static boolean isFilling(ArrayStatus status) {
    return status.members().stream().anyMatch(m -> m.state() instanceof MemberState.Recovering);
  }
}
