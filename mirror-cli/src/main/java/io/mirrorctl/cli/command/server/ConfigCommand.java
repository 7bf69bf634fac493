package io.mirrorctl.cli.command.server;

import io.mirrorctl.cli.command.base.NodeSubcommand;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.NodeRequest;
import java.io.IOException;
import java.nio.file.Path;
import java.util.Map;
import java.util.Optional;
import picocli.CommandLine;
import picocli.CommandLine.Command;
import picocli.CommandLine.Option;
import tools.jackson.databind.json.JsonMapper;
import tools.jackson.dataformat.yaml.YAMLMapper;
import tools.jackson.dataformat.yaml.YAMLWriteFeature;

/**
 * The {@code config} command, which prints the running configuration or checks a configuration
 * file.
 */
@Command(
    name = "config",
    description = {
      "Print the running configuration, or check a file.",
      "The output contains the node's startup options and its current arrays, disks"
          + " and iSCSI targets. It omits remembered arrays, which start without an entry."
          + " Save it with mirrorctl config > n1.yaml, and use it with"
          + " mirrorctl node --config n1.yaml."
    })
public final class ConfigCommand extends NodeSubcommand {
  private static final YAMLMapper YAML =
      YAMLMapper.builder()
          .disable(YAMLWriteFeature.WRITE_DOC_START_MARKER, YAMLWriteFeature.SPLIT_LINES)
          .enable(YAMLWriteFeature.MINIMIZE_QUOTES, YAMLWriteFeature.INDENT_ARRAYS_WITH_INDICATOR)
          .build();

  @Option(
      names = "--check",
      paramLabel = "FILE",
      description =
          "Check whether a node can start with this file, and exit with status 2 if it"
              + " is invalid. This starts nothing and needs no running node.")
  private Optional<Path> check;

  @Override
  protected ExitCode run(Console console) throws IOException, InterruptedException {
    if (check.isPresent()) {
      String[] arguments = {"node", "--config=" + check.get(), "--check"};
      CommandLine all = root().newParser(arguments).setErr(console.err());
      NodeCommand node = all.parseArgs(arguments).asCommandLineList().getLast().getCommand();
      return node.run(console);
    }
    Map<String, Object> keys = send(console, new NodeRequest.Config());
    console
        .out()
        .print(
            console.isHumanReadable()
                ? YAML.writeValueAsString(keys)
                : JsonMapper.shared().writerWithDefaultPrettyPrinter().writeValueAsString(keys)
                    + "\n");
    console.out().flush();
    return ExitCode.DONE;
  }
}
