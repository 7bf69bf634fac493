package io.mirrorctl.cli.command.base;

import io.mirrorctl.cli.output.ByteProgressDisplay;
import io.mirrorctl.cli.output.ConsoleProgressBar;
import io.mirrorctl.core.env.ByteSize;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.SyncState;
import io.mirrorctl.node.daemon.control.NodeClient;
import java.io.IOException;

/** A helper that shows the progress of a resync, rebuild or check that runs on a node. */
public final class SyncProgressDisplay {
  private SyncProgressDisplay() {}

  /**
   * Sends a request to the node and shows the operation's progress until the response arrives. The
   * progress display is then closed.
   */
  public static <T> T follow(ConsoleProgressBar progress, NodeClient node, NodeRequest<T> request)
      throws IOException, InterruptedException {
    return follow(progress, node, request, _ -> {});
  }

  /** Does the same, and passes each state to the observer after it has been shown. */
  public static <T> T follow(
      ConsoleProgressBar progress,
      NodeClient node,
      NodeRequest<T> request,
      NodeClient.Progress<SyncState> observer)
      throws IOException, InterruptedException {
    try (progress) {
      return node.call(
          request,
          SyncState.class,
          sync -> {
            progress.update(sync.description(), sync.percent(), speed(sync));
            observer.onProgress(sync);
          });
    }
  }

  /** Returns the speed and the estimated remaining time as text. */
  public static String speed(SyncState sync) {
    if (!sync.hasProgress()) {
      return "no progress reported yet";
    }
    if (sync.paused()) {
      return "paused";
    }
    String speed = ByteSize.format(sync.bytesPerSecond()) + "/s";
    return sync.etaSeconds() < 0
        ? speed
        : speed + ", " + ByteProgressDisplay.timeLeft(sync.etaSeconds());
  }
}
