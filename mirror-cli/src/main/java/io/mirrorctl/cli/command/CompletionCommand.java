package io.mirrorctl.cli.command;

import io.mirrorctl.cli.command.base.NodeSubcommand;
import io.mirrorctl.cli.command.base.Subcommand;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.cluster.ClusterMembers;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.ArraySummary;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.PoolOverview;
import io.mirrorctl.node.daemon.SnapshotDetail;
import java.io.IOException;
import java.util.Optional;
import java.util.stream.Stream;
import picocli.CommandLine.Command;
import picocli.CommandLine.Parameters;

/** The {@code completion} command, which prints a tab completion script for bash or zsh. */
@Command(
    name = "completion",
    description = {
      "Print a tab completion script for bash or zsh.",
      "The script completes commands and options. It also queries the node to"
          + " complete the names of arrays, snapshots, disks and nodes."
    },
    footer = {
      "",
      "bash: source <(mirrorctl completion bash)",
      "zsh:  source <(mirrorctl completion zsh)"
    })
final class CompletionCommand extends Subcommand {
  /** The shells for which a script is available. */
  enum Shell {
    bash,
    zsh
  }

  @Parameters(paramLabel = "SHELL", description = "${COMPLETION-CANDIDATES}")
  private Shell shell;

  @Override
  protected ExitCode run(Console console) throws IOException {
    if (shell == Shell.zsh) {
      console.out().print("autoload -U +X compinit && compinit\n");
    }
    console.out().print(new CompletionScript(Mirrorctl.commandLine()).text());
    console.out().flush();
    return ExitCode.DONE;
  }

  @Command(
      name = "completion-words",
      hidden = true,
      description = "Print the names that the node knows, one per line, for the completion script.")
  static final class Words extends NodeSubcommand {
    /** The kinds of names that can be completed. */
    enum Kind {
      arrays,
      disks,
      nodes,
      volumes,
      snapshots
    }

    @Parameters(index = "0", paramLabel = "KIND", description = "${COMPLETION-CANDIDATES}")
    private Kind kind;

    @Parameters(
        index = "1",
        arity = "0..1",
        paramLabel = "ARRAY",
        description = "The array whose disks are listed. If it is omitted, no disks are listed.")
    private Optional<String> array;

    @Override
    protected ExitCode run(Console console) throws IOException, InterruptedException {
      words().forEach(console.out()::println);
      console.out().flush();
      return ExitCode.DONE;
    }

    private Stream<String> words() throws IOException, InterruptedException {
      return switch (kind) {
        case arrays -> node().status().stream().map(ArraySummary::name);
        case disks ->
            array.isEmpty()
                ? Stream.of()
                : node().call(new NodeRequest.Detail(array(array.get()))).members().stream()
                    .map(ArrayDetail.Member::path);
        case nodes ->
            node().call(new NodeRequest.Members()).nodes().stream()
                .map(ClusterMembers.Member::name);
        case volumes ->
            node().call(new NodeRequest.Pools()).volumes().stream().map(PoolOverview.Volume::name);
        case snapshots ->
            node().call(new NodeRequest.Pools()).snapshots().stream()
                .filter(SnapshotDetail::finished)
                .map(SnapshotDetail::name);
      };
    }
  }
}
