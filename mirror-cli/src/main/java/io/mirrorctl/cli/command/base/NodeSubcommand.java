package io.mirrorctl.cli.command.base;

import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.control.ControlSocketFile;
import io.mirrorctl.node.daemon.control.NodeClient;
import io.mirrorctl.node.targets.TargetStatus;
import java.io.IOException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import picocli.CommandLine.Option;

/** The base class of commands that send requests to a node. */
public abstract class NodeSubcommand extends Subcommand {
  @Option(
      names = "--socket",
      paramLabel = "PATH",
      description =
          "The node's control socket. Without this option, $MIRRORCTL_SOCKET or the"
              + " default socket is used.")
  private Optional<Path> socket;

  @Override
  protected final NodeClient node() {
    return new NodeClient(
        socket
            .map(path -> path.toAbsolutePath().normalize())
            .orElseGet(ControlSocketFile::defaultClientPath),
        work());
  }

  /**
   * Sends a request to the node. If the response is slow, this method shows the user what the node
   * is waiting for.
   */
  protected final <A> A send(Console console, NodeRequest<A> request)
      throws IOException, InterruptedException {
    NodeClient node = node();
    try (var _ = WaitReasonPrinter.start(console, node)) {
      return node.call(request);
    }
  }

  /**
   * Returns the node's response to a request that release 0.6 lacks, or empty if the node runs that
   * release.
   */
  protected final <A> Optional<A> sendIfSupported(NodeRequest<A> request)
      throws IOException, InterruptedException {
    try {
      return Optional.of(node().call(request));
    } catch (CommandException e) {
      if (e.code() != ExitCode.USAGE) {
        throw e;
      }
      return Optional.empty();
    }
  }

  /** Returns the iSCSI targets of the node. */
  protected final List<TargetStatus> targets() throws IOException, InterruptedException {
    return node().call(new NodeRequest.Targets());
  }

  /** Validates a node name or node number that was given on the command line. */
  protected final String nodeName(String argument) {
    if (argument.isBlank()) {
      throw usage("the name of the node is empty");
    }
    return argument;
  }

  /** Sends a request to the node and prints what the node did. */
  protected final ExitCode sendAndPrint(Console console, NodeRequest<NodeRequest.Outcome> request)
      throws IOException, InterruptedException {
    String outcome = send(console, request).text();
    console.print(CommandOutputReport.builder().data("done", outcome).line(outcome).build());
    return ExitCode.DONE;
  }

  /** Returns a text of the node with the names that the command accepts for its disks. */
  protected String withShortNames(String text) throws IOException, InterruptedException {
    return text;
  }

  /**
   * Performs a dry run of the requests. This method prints what the requests would change, or fails
   * with the error that the real requests would cause.
   */
  protected final ExitCode performDryRun(Console console, NodeRequest<?>... requests)
      throws IOException, InterruptedException {
    List<String> effects = new ArrayList<>();
    for (NodeRequest<?> request : requests) {
      effects.add(send(console, new NodeRequest.DryRun(request)).text());
    }
    return printDryRun(console, effects);
  }

  /** Prints the result of a dry run, with one clause for each effect. */
  protected final ExitCode printDryRun(Console console, List<String> effects)
      throws IOException, InterruptedException {
    String summary = withShortNames(String.join("; ", effects));
    console.print(
        CommandOutputReport.builder()
            .data("dryRun", true)
            .data("would", summary)
            .line("dry run: %s; nothing was changed".formatted(summary))
            .build());
    return ExitCode.DONE;
  }
}
