package io.mirrorctl.cli.command.server;

import com.google.common.collect.Sets;
import io.mirrorctl.node.daemon.Insecure;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import picocli.CommandLine.Option;

/** The option with which a server accepts clients that have no credentials. */
final class InsecureOption {
  @Option(
      names = "--insecure",
      split = ",",
      paramLabel = "PROTOCOL",
      description =
          "Work without authentication for these protocols: ${COMPLETION-CANDIDATES}. Everyone who"
              + " can reach the port can then read and destroy the data.")
  private List<Insecure> protocols = new ArrayList<>();

  /** Returns the protocols that need no authentication. */
  Set<Insecure> protocols() {
    return Sets.immutableEnumSet(protocols);
  }
}
