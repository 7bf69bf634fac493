package io.mirrorctl.cli.command.server;

import static java.util.Objects.requireNonNull;

import io.mirrorctl.cli.command.base.Subcommand;
import io.mirrorctl.cli.command.config.NodeConfigFile;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.cluster.ClusterConfig;
import java.io.IOException;
import java.nio.file.Path;
import java.util.Optional;
import java.util.stream.Stream;
import picocli.CommandLine;
import picocli.CommandLine.ParameterException;

/** Reads the ZooKeeper settings of a node's configuration file, for programs other than a node. */
public final class ConfiguredZooKeeper {
  private static final String NODE = "node";

  private ConfiguredZooKeeper() {}

  /**
   * Returns how the node reaches its cluster. The result is empty for a standalone node, and for a
   * node with an embedded ZooKeeper.
   *
   * @throws IOException if the file cannot be read or is invalid
   */
  public static Optional<ZooKeeperOptions> read(Path file, Subcommand.Root root)
      throws IOException {
    CommandLine parser = root.newParser(NODE);
    CommandLine node = requireNonNull(parser.getSubcommands().get(NODE));
    NodeConfigFile config = NodeConfigFile.read(file, node.getCommandSpec());
    try {
      var _ =
          parser.parseArgs(
              Stream.concat(Stream.of(NODE), config.argumentsNotOverridden(_ -> false).stream())
                  .toArray(String[]::new));
      var options = (ClusterOptions) requireNonNull(node.getMixins().get("cluster"));
      return options.config(NODE).flatMap(ClusterConfig::servers);
    } catch (ParameterException | IllegalArgumentException e) {
      throw new CommandException(ExitCode.USAGE, "%s: %s".formatted(file, e.getMessage()), e);
    }
  }
}
