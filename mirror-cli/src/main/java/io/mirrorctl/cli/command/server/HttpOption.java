package io.mirrorctl.cli.command.server;

import io.mirrorctl.cli.output.Console;
import io.mirrorctl.node.daemon.HttpAddress;
import java.util.Optional;
import picocli.CommandLine.Option;

/** Where a process reports its status over HTTP. */
final class HttpOption {
  @Option(
      names = "--http",
      paramLabel = "ADDR",
      defaultValue = "${env:MIRRORCTL_HTTP}",
      description =
          "Tell over HTTP at host:port, or at :port for this host only, how it is: /metrics for"
              + " Prometheus, /health, /ready, and of a node a page for browsers. Port 0 takes a free one. If left out: $MIRRORCTL_HTTP, if"
              + " that is set.")
  private Optional<String> http;

  /**
   * What the option says; an empty one, or an empty variable, is as good as none.
   *
   * @throws IllegalArgumentException if it cannot be meant
   */
  Optional<HttpAddress> address() {
    return http.filter(text -> !text.isEmpty()).map(HttpAddress::parse);
  }

  /** Warns if other hosts can read it. */
  static void warn(Optional<HttpAddress> address, Console console) {
    address
        .filter(HttpAddress::isOpenToOthers)
        .ifPresent(open ->
            console.note(
                "HTTP at %s can be reached from other hosts, and anybody there can read the names of arrays and disks and how they are",
                open));
  }
}
