package io.mirrorctl.cli.command.server;

import io.mirrorctl.cli.output.Console;
import io.mirrorctl.node.daemon.HttpAddress;
import java.util.Optional;
import picocli.CommandLine.Option;

/** The {@code --http} option, which sets the address at which a process serves its status. */
final class HttpOption {
  @Option(
      names = "--http",
      paramLabel = "ADDR",
      defaultValue = "${env:MIRRORCTL_HTTP}",
      description =
          "Serve /metrics (for Prometheus), /health, /ready and, on a node, the status"
              + " page over HTTP at host:port, or at :port for this host only. Port 0 selects"
              + " a free port. Default: $MIRRORCTL_HTTP, if it is set.")
  private Optional<String> http;

  /**
   * Returns the configured address. An empty option or environment variable is treated as absent.
   *
   * @throws IllegalArgumentException if the address is invalid
   */
  Optional<HttpAddress> address() {
    return http.filter(text -> !text.isEmpty()).map(HttpAddress::parse);
  }

  /** Warns if other hosts can reach the address. */
  static void warnIfExposed(Optional<HttpAddress> address, Console console) {
    address
        .filter(HttpAddress::isOpenToOthers)
        .ifPresent(open ->
            console.note(
                "HTTP at %s can be reached from other hosts, and anyone on those hosts"
                    + " can read the names and status of arrays and disks",
                open));
  }
}
