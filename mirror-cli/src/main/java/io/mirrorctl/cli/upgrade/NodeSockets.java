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
import java.util.ArrayList;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;

/** Finds the control sockets of the nodes that this host's units run. */
final class NodeSockets {
  private NodeSockets() {}

  /** Returns a client for each node that runs or is enabled. */
  static List<NodeClient> find(HostSystem host, Subcommand.Root root) throws IOException {
    Set<String> sockets = new LinkedHashSet<>();
    for (SystemdUnit unit : ServiceUnits.all(host)) {
      List<String> command = ServiceUnits.command(host, unit).orElse(List.of());
      if ((unit.name().startsWith("mirrorctl@") || command.contains("node"))
          && (!unit.isInactive() || unit.get("UnitFileState").startsWith("enabled"))) {
        sockets.add(
            value(command, "--socket")
                .or(() -> value(configured(host, root, command), "--socket"))
                .or(() ->
                    value(
                        Splitter.on(' ').splitToList(unit.get("Environment")), "MIRRORCTL_SOCKET"))
                .orElse(ControlSocketFile.SERVICE_PATH.toString()));
      }
    }
    return sockets.stream().map(path -> new NodeClient(host.path(absolute(path)))).toList();
  }

  private static List<String> configured(
      HostSystem host, Subcommand.Root root, List<String> command) {
    List<String> arguments = new ArrayList<>();
    Optional<String> file = value(command, "--config").map(NodeSockets::absolute);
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

  /** Returns the value that follows a name, either after "=" or as the next word. */
  private static Optional<String> value(List<String> words, String name) {
    int index = words.indexOf(name);
    return index >= 0 && index + 1 < words.size()
        ? Optional.of(words.get(index + 1))
        : words.stream()
            .filter(word -> word.startsWith(name + "="))
            .map(word -> word.substring(name.length() + 1))
            .findFirst();
  }

  /** Services run in the root directory. */
  private static String absolute(String path) {
    return path.startsWith("/") ? path : "/" + path;
  }
}
