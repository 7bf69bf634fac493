package io.mirrorctl.cli.command.cluster;

import io.mirrorctl.cli.command.base.NodeSubcommand;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.NodeRequest;
import java.io.IOException;
import java.util.Optional;
import picocli.CommandLine.Command;
import picocli.CommandLine.Mixin;
import picocli.CommandLine.Option;
import picocli.CommandLine.Parameters;

/** The commands that change which nodes are in the cluster, and how they agree on that. */
public final class ClusterCommands {
  private ClusterCommands() {}

  @Command(
      name = "eject",
      description = {
        "Put another node out of the cluster.",
        "Its clients get errors, and its work is taken over when its lease is over. It comes"
            + " back by itself if it can, so stop it first if it is to stay out. Until then it counts as"
            + " left, not as lost."
      })
  public static final class Eject extends NodeSubcommand {
    @Parameters(paramLabel = "NODE", description = "Its name or number.")
    private String victim;

    @Option(
        names = "--fenced",
        description =
            "Your word that it can write no more, as its power is off: instead of the fence command."
                + " If that is not true, data are destroyed.")
    private boolean fenced;

    @Mixin private DryRunOption dryRun;

    @Override
    protected ExitCode run(Console console) throws IOException, InterruptedException {
      var eject = new NodeRequest.Eject(nodeName(victim), fenced);
      return dryRun.isGiven() ? tryOnly(console, eject) : order(console, eject);
    }
  }

  @Command(
      name = "leave",
      description = {
        "Stop the node's shared arrays, and leave the cluster.",
        "The node runs on with the arrays that it has for itself, and joins again when it is"
            + " started again."
      })
  public static final class Leave extends NodeSubcommand {
    @Option(
        names = "--shutdown",
        description =
            "The machine is about to go down: the other nodes list this one as stopping until its"
                + " process ends, and no regroup waits for it.")
    private boolean shutdown;

    @Override
    protected ExitCode run(Console console) throws IOException, InterruptedException {
      return order(console, new NodeRequest.Leave(shutdown));
    }
  }

  @Command(
      name = "regroup",
      description = {"Have the nodes agree anew on who is there.", "I/O waits meanwhile."})
  public static final class Regroup extends NodeSubcommand {
    @Option(
        names = "--fencing",
        paramLabel = "required|none",
        description =
            "Also change whether a dead node's work waits for a fence command, on all nodes. It does"
                + " since a node with --fence has joined; none is refused while a node has one.")
    private Optional<String> fencing;

    @Option(
        names = "--unreachable",
        paramLabel = "NODE",
        description =
            "Report that this node cannot reach NODE (its name or number), which is put out unless it"
                + " keeps up with the regroup. If the two report each other, or half of the nodes are"
                + " reported, the arbiters decide.")
    private Optional<String> unreachable;

    @Override
    protected ExitCode run(Console console) throws IOException, InterruptedException {
      return order(console, request());
    }

    private NodeRequest<NodeRequest.Outcome> request() {
      if (unreachable.isPresent()) {
        if (fencing.isPresent()) {
          throw usage(
              "--unreachable and --fencing are two commands; give them one after the other");
        }

        return new NodeRequest.Unreachable(nodeName(unreachable.get()));
      }
      if (fencing.isEmpty()) {
        return new NodeRequest.Regroup();
      }
      return switch (fencing.get()) {
        case "required" -> new NodeRequest.RequireFencing(true);
        case "none" -> new NodeRequest.RequireFencing(false);
        default -> throw usage("--fencing takes required or none, not %s", fencing.get());
      };
    }
  }

  @Command(
      name = "quorum-owner",
      description = {
        "Choose the node that wins an arbitration.",
        "That counts when the arbiters of several say yes. While there is no owner, any node"
            + " can choose one; then only the owner can hand the quorum on."
      })
  public static final class QuorumOwner extends NodeSubcommand {
    @Parameters(paramLabel = "NODE", arity = "0..1", description = "Its name or number.")
    private Optional<String> owner;

    @Option(names = "--none", description = "Give the quorum up; only its owner can.")
    private boolean none;

    @Override
    protected ExitCode run(Console console) throws IOException, InterruptedException {
      if (owner.isPresent() == none) {
        throw usage(
            "give the name of a node, or --none; mirrorctl nodes shows who owns the quorum");
      }

      return order(console, new NodeRequest.SetQuorumOwner(owner.map(this::nodeName)));
    }
  }
}
