package io.mirrorctl.cli.command;

import io.mirrorctl.cli.output.Console;
import io.mirrorctl.cli.output.Progress;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.NodeClient;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.ScrubResult;
import io.mirrorctl.node.daemon.SyncState;
import java.io.IOException;

/** Requests that take their time, with a progress bar. */
final class Waiting {
  private Waiting() {}

  static ArrayDetail await(Console console, NodeClient node, NodeRequest.Wait request)
      throws IOException, InterruptedException {
    return ask(console, node, request);
  }

  static ScrubResult scrub(Console console, NodeClient node, NodeRequest.Scrub request)
      throws IOException, InterruptedException {
    return ask(console, node, request);
  }

  /** Asks, and shows how it comes along. */
  static <T> T ask(Console console, NodeClient node, NodeRequest<T> request)
      throws IOException, InterruptedException {
    return ask(console.progress(Env.system()), node, request);
  }

  /** The same with this progress, which it closes. */
  static <T> T ask(Progress progress, NodeClient node, NodeRequest<T> request)
      throws IOException, InterruptedException {
    try (progress) {
      return node.ask(
          request,
          SyncState.class,
          sync -> progress.at(sync.action(), sync.percent(), NodeReports.speed(sync)));
    }
  }
}
