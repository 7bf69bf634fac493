package io.mirrorctl.cli.command;

import io.mirrorctl.cli.output.Console;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.NodeRequest;
import java.io.IOException;
import java.util.concurrent.Callable;
import picocli.CommandLine.Command;
import picocli.CommandLine.Mixin;
import picocli.CommandLine.Model.CommandSpec;
import picocli.CommandLine.ParameterException;
import picocli.CommandLine.Parameters;
import picocli.CommandLine.Spec;

@Command(
    name = "ha",
    description = {
      "See and move the masters of LUNs that several nodes serve.",
      "These are the LUNs of targets that were created with --mode."
    },
    synopsisSubcommandLabel = "COMMAND",
    subcommands = {
      HaCommand.StatusOfHeads.class,
      HaCommand.Failover.class,
      HaCommand.Failback.class,
      HaCommand.Prefer.class,
      HaCommand.Renew.class,
      HaCommand.Forget.class
    })
final class HaCommand implements Callable<Integer> {
  @Spec private CommandSpec spec;
  @Mixin GroupSocket socket;

  @Override
  public Integer call() {
    throw new ParameterException(
        spec.commandLine(),
        "what to do with the heads is missing: one of "
            + String.join(", ", spec.subcommands().keySet()));
  }

  @Command(
      name = "status",
      description = "Show the nodes, and which of them is the master of each LUN.")
  static final class StatusOfHeads extends NodeSubcommand {
    @Override
    ExitCode run(Console console) throws IOException, InterruptedException {
      console.print(HeadsReport.of(ask(console, new NodeRequest.Heads())));
      return ExitCode.DONE;
    }
  }

  @Command(
      name = "failover",
      description =
          "Make other nodes the masters of this node's LUNs, for instance before you restart it."
              + " Initiators follow, and no request fails.")
  static final class Failover extends NodeSubcommand {
    @Override
    ExitCode run(Console console) throws IOException, InterruptedException {
      console.print(NodeReports.outcome(ask(console, new NodeRequest.Failover())));
      return ExitCode.DONE;
    }
  }

  @Command(name = "failback", description = "Make the preferred node of each LUN its master.")
  static final class Failback extends NodeSubcommand {
    @Override
    ExitCode run(Console console) throws IOException, InterruptedException {
      console.print(NodeReports.outcome(ask(console, new NodeRequest.Failback())));
      return ExitCode.DONE;
    }
  }

  @Command(
      name = "prefer",
      description =
          "Choose the preferred node of a LUN. It becomes the master within 30 s if it has the"
              + " array in use, and again 30 s after it was away.")
  static final class Prefer extends NodeSubcommand {
    @Parameters(index = "0", paramLabel = "ARRAY", description = "The array that is the LUN.")
    private String array;

    @Parameters(index = "1", paramLabel = "NODE", description = "Its name or number.")
    private String head;

    @Override
    ExitCode run(Console console) throws IOException, InterruptedException {
      if (head.isBlank()) {
        throw usage("the name of the node is empty");
      }
      console.print(NodeReports.outcome(ask(console, new NodeRequest.Prefer(array(array), head))));
      return ExitCode.DONE;
    }
  }

  @Command(
      name = "renew",
      description =
          "Serve a LUN again after ZooKeeper has lost its reservations. First stop the hosts that"
              + " rely on them: afterwards, any initiator can write. If the target has no mode,"
              + " give the command to the node that serves it.")
  static final class Renew extends NodeSubcommand {
    @Parameters(paramLabel = "ARRAY", description = "The array that is the LUN.")
    private String array;

    @Override
    ExitCode run(Console console) throws IOException, InterruptedException {
      console.print(NodeReports.outcome(ask(console, new NodeRequest.RenewLun(array(array)))));
      return ExitCode.DONE;
    }
  }

  @Command(
      name = "forget",
      description =
          "Forget a node that does not come back. Initiators no longer get its address, and LUNs"
              + " that prefer it prefer their master instead.")
  static final class Forget extends NodeSubcommand {
    @Parameters(paramLabel = "NODE", description = "Its name or number.")
    private String head;

    @Override
    ExitCode run(Console console) throws IOException, InterruptedException {
      if (head.isBlank()) {
        throw usage("the name of the node is empty");
      }
      console.print(NodeReports.outcome(ask(console, new NodeRequest.ForgetHead(head))));
      return ExitCode.DONE;
    }
  }
}
