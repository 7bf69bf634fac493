package io.mirrorctl.cli.command.iscsi;

import io.mirrorctl.cli.command.base.NodeRequestCommandGroup;
import io.mirrorctl.cli.command.base.NodeSubcommand;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.cli.output.OutputSeverity;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.targets.IscsiHeadsStatus;
import java.io.IOException;
import java.util.Optional;
import picocli.CommandLine.Command;
import picocli.CommandLine.Parameters;

/**
 * The {@code ha} command, which shows and changes the master of each LUN that several nodes serve.
 */
@Command(
    name = "ha",
    description = {
      "Show and move the masters of LUNs that several nodes serve.",
      "These are the LUNs of targets that were created with --mode."
    },
    synopsisSubcommandLabel = "COMMAND",
    subcommands = {
      HaCommand.HeadStatus.class,
      HaCommand.Failover.class,
      HaCommand.Failback.class,
      HaCommand.Prefer.class,
      HaCommand.Renew.class,
      HaCommand.Forget.class
    })
public final class HaCommand extends NodeRequestCommandGroup {

  HaCommand() {
    super("the heads");
  }

  @Command(
      name = "status",
      description = "Show the nodes, and which of them is the master of each LUN.")
  static final class HeadStatus extends NodeSubcommand {
    @Override
    protected ExitCode run(Console console) throws IOException, InterruptedException {
      console.print(report(send(console, new NodeRequest.Heads())));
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
    protected ExitCode run(Console console) throws IOException, InterruptedException {
      return sendAndPrint(console, new NodeRequest.Failover());
    }
  }

  @Command(name = "failback", description = "Make the preferred node of each LUN its master.")
  static final class Failback extends NodeSubcommand {
    @Override
    protected ExitCode run(Console console) throws IOException, InterruptedException {
      return sendAndPrint(console, new NodeRequest.Failback());
    }
  }

  @Command(
      name = "prefer",
      description =
          "Set the preferred node of a LUN. The preferred node becomes the master"
              + " within 30 s if it has assembled the array. After an outage, it becomes the"
              + " master again 30 s after it returns.")
  static final class Prefer extends NodeSubcommand {
    @Parameters(index = "0", paramLabel = "ARRAY", description = "The LUN's array.")
    private String array;

    @Parameters(index = "1", paramLabel = "NODE", description = "The node's name or number.")
    private String head;

    @Override
    protected ExitCode run(Console console) throws IOException, InterruptedException {

      return sendAndPrint(console, new NodeRequest.Prefer(array(array), nodeName(head)));
    }
  }

  @Command(
      name = "renew",
      description =
          "Serve a LUN again after ZooKeeper has lost the LUN's reservations. First"
              + " stop the hosts that rely on the reservations, because any allowed initiator"
              + " can write afterwards. If the target has no mode, run the command on the"
              + " node that serves the target.")
  static final class Renew extends NodeSubcommand {
    @Parameters(paramLabel = "ARRAY", description = "The LUN's array.")
    private String array;

    @Override
    protected ExitCode run(Console console) throws IOException, InterruptedException {
      return sendAndPrint(console, new NodeRequest.RenewLun(array(array)));
    }
  }

  @Command(
      name = "forget",
      description =
          "Forget a node that has been removed permanently. Its address is no longer"
              + " advertised to initiators, and LUNs that preferred it prefer their current"
              + " master instead.")
  static final class Forget extends NodeSubcommand {
    @Parameters(paramLabel = "NODE", description = "The node's name or number.")
    private String head;

    @Override
    protected ExitCode run(Console console) throws IOException, InterruptedException {

      return sendAndPrint(console, new NodeRequest.ForgetHead(nodeName(head)));
    }
  }

  private static CommandOutputReport report(IscsiHeadsStatus status) {
    CommandOutputReport.Builder report =
        CommandOutputReport.builder()
            .field("mode", "Mode", status.mode())
            .field("state", "State", status.state(), withReason(status.state(), status.reason()))
            .data("reason", status.reason())
            .field("self", "This node", status.self())
            .field("link", "Interlink", status.link().map(HaCommand::link))
            .line("")
            .table("components", status.components().stream().map(HaCommand::component).toList())
            .line("")
            .table("heads", status.heads().stream().map(HaCommand::head).toList());
    for (IscsiHeadsStatus.Head head : status.heads()) {
      head.waiting()
          .ifPresent(reason ->
              report.line(
                  "no node can take over from %s yet: %s".formatted(head.node(), reason),
                  OutputSeverity.WARNING));
    }
    report.line("").table("luns", status.luns().stream().map(HaCommand::lun).toList());
    for (IscsiHeadsStatus.Lun lun : status.luns()) {
      lun.trouble()
          .ifPresent(reason ->
              report.line(
                  "%s is not served: %s".formatted(lun.array(), reason), OutputSeverity.WARNING));
    }
    return report.build();
  }

  private static String link(IscsiHeadsStatus.Link link) {
    return withReason(link.state(), link.reason());
  }

  private static String withReason(String state, Optional<String> reason) {
    return state + reason.map(": "::concat).orElse("");
  }

  private static CommandOutputReport component(IscsiHeadsStatus.Component one) {
    return CommandOutputReport.builder()
        .field("component", "Component", one.component())
        .field("state", "State", one.state())
        .build();
  }

  private static CommandOutputReport head(IscsiHeadsStatus.Head head) {
    return CommandOutputReport.builder()
        .field("node", "Node", head.node())
        .field("state", "State", head.state())
        .field("role", "Role", head.role())
        .field("preferred", "Preferred", head.preferred())
        .field("aluaState", "Ports", head.aluaState())
        .data("waiting", head.waiting())
        .build();
  }

  private static CommandOutputReport lun(IscsiHeadsStatus.Lun lun) {
    return CommandOutputReport.builder()
        .field("target", "Target", lun.target())
        .field("lun", "LUN", lun.lun())
        .field("array", "Array", lun.array())
        .field("master", "Master", lun.master())
        .field("preferred", "Preferred", lun.preferred())
        .data("trouble", lun.trouble())
        .build();
  }
}
