package io.mirrorctl.cli.command.cluster;

import io.mirrorctl.cli.command.base.NodeSubcommand;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.dlm.member.Stage;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.cluster.ClusterMembers;
import io.mirrorctl.node.cluster.FencingPolicyStatus;
import io.mirrorctl.node.cluster.OfflineNode;
import io.mirrorctl.node.cluster.QuorumReport;
import io.mirrorctl.node.daemon.NodeRequest;
import java.io.IOException;
import java.time.Instant;
import java.time.temporal.ChronoUnit;
import java.util.List;
import java.util.Optional;
import java.util.stream.Collectors;
import picocli.CommandLine.Command;

/** The {@code nodes} command, which shows the nodes of the cluster. */
@Command(name = "nodes", description = "Show the nodes of the cluster.")
public class NodesCommand extends NodeSubcommand {
  private static final String UNFENCED = "none, so a paused node can overwrite newer data";

  @Override
  protected ExitCode run(Console console) throws IOException, InterruptedException {
    ClusterMembers members = send(console, new NodeRequest.Members());
    console.print(
        report(
            members,
            sendIfAvailable(new NodeRequest.Fencing()),
            sendIfAvailable(new NodeRequest.OptedOutOfFencing()).orElse(false),
            sendIfAvailable(new NodeRequest.Quorum()),
            sendIfAvailable(new NodeRequest.AwayNodes())));
    return ExitCode.DONE;
  }

  /**
   * Sends a request and returns the response. Returns empty if the node is out of its cluster, or
   * if it runs a release that is too old to support the request.
   */
  private <A> Optional<A> sendIfAvailable(NodeRequest<A> request)
      throws IOException, InterruptedException {
    try {
      return Optional.of(node().call(request));
    } catch (CommandException e) {
      return Optional.empty();
    }
  }

  /**
   * Builds the report.
   *
   * @param fencing the fencing state, or empty if the node does not report it
   * @param optedOut whether the cluster has {@code fence: none}
   * @param quorum the quorum state, or empty if the node does not report it
   * @param offlineNodes the absent nodes, or empty if the node does not report them
   */
  private static CommandOutputReport report(
      ClusterMembers members,
      Optional<FencingPolicyStatus> fencing,
      boolean optedOut,
      Optional<QuorumReport> quorum,
      Optional<List<OfflineNode>> offlineNodes) {
    CommandOutputReport.Builder report =
        CommandOutputReport.builder()
            .field("cluster", "Cluster", members.cluster())
            .field("self", "This node", members.self())
            .field("state", "State", members.state())
            .field("epoch", "Epoch", members.epoch());
    fencing.ifPresent(rule ->
        report
            .text("Fencing", optedOut && !rule.required() ? UNFENCED : rule.text())
            .group("fencing", fencing(rule, optedOut)));
    quorum.ifPresent(agreement -> addQuorum(report, agreement));
    report
        .text("ZooKeeper", usageText(members.zookeeper()))
        .group("zookeeper", usageData(members.zookeeper()))
        .line("")
        .table("nodes", members.nodes().stream().map(NodesCommand::member).toList());
    offlineNodes.ifPresent(nodes -> {
      if (!nodes.isEmpty()) {
        report.line("");
      }
      report.table("away", nodes.stream().map(NodesCommand::offlineNodeRow).toList());
    });
    return report.build();
  }

  private static CommandOutputReport offlineNodeRow(OfflineNode node) {
    Optional<String> since =
        Optional.of(node.sinceMillis())
            .filter(millis -> millis > 0)
            .map(millis -> Instant.ofEpochMilli(millis).truncatedTo(ChronoUnit.SECONDS).toString());
    return CommandOutputReport.builder()
        .field("number", "Number", node.number())
        .field("name", "Name", node.name())
        .field("state", "Away", node.lost() ? "lost" : "left")
        .field("since", "Since", since, since.orElse("unknown"))
        .build();
  }

  private static void addQuorum(CommandOutputReport.Builder report, QuorumReport quorum) {
    if (!quorum.stage().equals(Stage.STABLE.name())) {
      report.text("Regroup", "%s, as %s".formatted(quorum.stage(), quorum.cause()));
    }
    QuorumReport.Clock clock = quorum.clock();
    report
        .data("stage", quorum.stage())
        .data("cause", quorum.cause())
        .text("Quorum", quorum.text())
        .group(
            "quorum",
            CommandOutputReport.builder()
                .data("owner", quorum.owner())
                .data("arbitrationWinner", quorum.winner())
                .data("arbiters", quorum.arbiters())
                .build())
        .text(
            "Clock",
            "leases last %d ms, renewed every %d ms; sessions %d ms"
                .formatted(clock.leaseMillis(), clock.renewalMillis(), clock.sessionMillis()))
        .group(
            "clock",
            CommandOutputReport.builder()
                .data("tickMillis", clock.tickMillis())
                .data("renewalMillis", clock.renewalMillis())
                .data("leaseMillis", clock.leaseMillis())
                .data("sessionMillis", clock.sessionMillis())
                .build());
  }

  private static CommandOutputReport fencing(FencingPolicyStatus fencing, boolean optedOut) {
    return CommandOutputReport.builder()
        .data("required", fencing.required())
        .data("nodes", fencing.nodes())
        .data("unknown", fencing.unknown())
        .data("optedOut", optedOut)
        .build();
  }

  private static String usageText(ClusterMembers.ZooKeeperUse usage) {
    return "%d commits, %d of them renewals, %d reads, %d change notifications"
        .formatted(usage.commits(), usage.renewals(), usage.reads(), usage.changes());
  }

  private static CommandOutputReport usageData(ClusterMembers.ZooKeeperUse usage) {
    return CommandOutputReport.builder()
        .data("commits", usage.commits())
        .data("renewals", usage.renewals())
        .data("reads", usage.reads())
        .data("changes", usage.changes())
        .build();
  }

  private static CommandOutputReport member(ClusterMembers.Member member) {
    String slots =
        member.slots().stream()
            .map(slot -> "%s:%d".formatted(slot.array(), slot.slot()))
            .collect(Collectors.joining(" "));
    return CommandOutputReport.builder()
        .field("number", "Number", member.number())
        .field("name", "Name", member.name())
        .field("state", "State", member.state())
        .field("incarnation", "Incarnation", member.incarnation())
        .data("slot", member.slot())
        .text("Slots", slots)
        .items("slots", member.slots().stream().map(NodesCommand::arraySlot).toList())
        .field("waiting", "Waits for", member.waiting(), member.waiting().orElse(""))
        .build();
  }

  private static CommandOutputReport arraySlot(ClusterMembers.ArraySlot slot) {
    return CommandOutputReport.builder()
        .data("array", slot.array())
        .data("slot", slot.slot())
        .build();
  }

  /**
   * The {@code members} command, which is an alias for {@code nodes}. The alias keeps the command's
   * earlier name working.
   */
  @Command(
      name = "members",
      hidden = true,
      description = "Show the nodes of the cluster. This is an alias for the nodes command.")
  public static final class Members extends NodesCommand {}
}
