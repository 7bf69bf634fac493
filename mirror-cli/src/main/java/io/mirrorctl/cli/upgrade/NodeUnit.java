package io.mirrorctl.cli.upgrade;

import static java.util.Objects.requireNonNull;

import com.google.common.base.Splitter;
import io.mirrorctl.cli.command.base.Subcommand;
import io.mirrorctl.cli.command.config.NodeConfigFile;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.node.daemon.control.ControlSocketFile;
import io.mirrorctl.node.daemon.control.NodeClient;
import io.mirrorctl.node.host.SystemdUnit;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;

/**
 * A unit that runs a node, with the settings that the node reads at its next start.
 *
 * @param command the unit's command line
 * @param configured the arguments that the node's configuration file stands for
 */
record NodeUnit(HostSystem host, SystemdUnit unit, List<String> command, List<String> configured) {
  /** Returns the nodes that run or are enabled. */
  static List<NodeUnit> find(HostSystem host, Subcommand.Root root) throws IOException {
    List<NodeUnit> nodes = new ArrayList<>();
    for (SystemdUnit unit : ServiceUnits.all(host)) {
      List<String> command = ServiceUnits.command(host, unit).orElse(List.of());
      if ((unit.name().startsWith("mirrorctl@") || command.contains("node"))
          && ServiceUnits.isInUse(unit)) {
        nodes.add(new NodeUnit(host, unit, command, configured(host, root, command)));
      }
    }
    return nodes;
  }

  /** Returns a client for each distinct control socket. */
  static List<NodeClient> clients(List<NodeUnit> nodes) {
    return nodes.stream().map(NodeUnit::socket).distinct().map(NodeClient::new).toList();
  }

  Path socket() {
    return path(
        option("--socket").stream()
            .findFirst()
            .or(() -> variable("MIRRORCTL_SOCKET"))
            .orElse(ControlSocketFile.SERVICE_PATH.toString()));
  }

  /** Returns the values of an option. The command line takes precedence over the file. */
  List<String> option(String name) {
    List<String> typed = values(command, name);
    return typed.isEmpty() ? values(configured, name) : typed;
  }

  /** Returns a variable that the unit sets with {@code Environment=}. */
  Optional<String> variable(String name) {
    return values(Splitter.on(' ').splitToList(unit.get("Environment")), name).stream().findFirst();
  }

  /** Resolves a path as the node does, which runs in the root directory. */
  Path path(String file) {
    return host.path(absolute(file));
  }

  private static List<String> configured(
      HostSystem host, Subcommand.Root root, List<String> command) {
    List<String> arguments = new ArrayList<>();
    Optional<String> file =
        values(command, "--config").stream().findFirst().map(NodeUnit::absolute);
    try {
      if (file.isPresent() && Files.exists(host.path(file.get()))) {
        var node = requireNonNull(root.newParser("node").getSubcommands().get("node"));
        arguments.addAll(
            NodeConfigFile.read(host.path(file.get()), node.getCommandSpec())
                .argumentsNotOverridden(_ -> false));
      }
    } catch (IOException _) {
      // ServerCheck reports the fault before the node is restarted.
    }
    return arguments;
  }

  /** Returns the values that follow a name, either after "=" or as the next word. */
  private static List<String> values(List<String> words, String name) {
    List<String> values = new ArrayList<>();
    for (int i = 0; i < words.size(); i++) {
      if (words.get(i).startsWith(name + "=")) {
        values.add(words.get(i).substring(name.length() + 1));
      } else if (words.get(i).equals(name) && i + 1 < words.size()) {
        values.add(words.get(i + 1));
      }
    }
    return values;
  }

  private static String absolute(String path) {
    return path.startsWith("/") ? path : "/" + path;
  }
}
