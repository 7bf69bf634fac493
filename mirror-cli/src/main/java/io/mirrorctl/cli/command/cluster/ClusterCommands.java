package io.mirrorctl.cli.command.cluster;

import io.mirrorctl.attach.AttachmentWritebackWaiter;
import io.mirrorctl.cli.command.base.NodeSubcommand;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.PoolOverview;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import picocli.CommandLine.Command;
import picocli.CommandLine.Mixin;
import picocli.CommandLine.Option;
import picocli.CommandLine.Parameters;

/** The commands that change the membership of the cluster and control how the nodes agree on it. */
public final class ClusterCommands {
  private ClusterCommands() {}

  @Command(
      name = "eject",
      description = {
        "Eject another node from the cluster.",
        "The ejected node's clients get errors, and another node takes over when the"
            + " ejected node's lease expires. A running node rejoins automatically, so stop"
            + " it first to keep it out. Until it rejoins, the node is listed as having left,"
            + " not as lost."
      })
  public static final class Eject extends NodeSubcommand {
    @Parameters(paramLabel = "NODE", description = "The name or number of the node.")
    private String victim;

    @Option(
        names = "--fenced",
        description =
            "Confirm that the node can no longer write, instead of waiting for the fence"
                + " command. Power the node off first: if it can still write, it will corrupt the"
                + " shared arrays.")
    private boolean fenced;

    @Mixin private DryRunOption dryRun;

    @Override
    protected ExitCode run(Console console) throws IOException, InterruptedException {
      var eject = new NodeRequest.Eject(nodeName(victim), fenced);
      // The pools of a dead node are no longer listed afterwards.
      PoolOverview pools = node().call(new NodeRequest.Pools());
      ExitCode code =
          dryRun.isGiven() ? performDryRun(console, eject) : sendAndPrint(console, eject);
      List<String> snapshots =
          pools.snapshotsDependingOn(
              pools.pools().stream()
                  .map(PoolOverview.Pool::name)
                  .filter(pool -> pool.startsWith(victim + ":"))
                  .toList());
      if (!snapshots.isEmpty()) {
        console.note(
            "no other host has an available copy of %s; keep the pools of %s if you need the data",
            PoolOverview.abbreviate(snapshots), victim);
      }
      return code;
    }
  }

  @Command(
      name = "leave",
      description = {
        "Stop the node's shared arrays and leave the cluster.",
        "The node keeps serving its local arrays. It rejoins the cluster when it is" + " restarted."
      })
  public static final class Leave extends NodeSubcommand {
    @Option(
        names = "--shutdown",
        description =
            "Announce that the host is shutting down. The other nodes list this node as"
                + " stopping until its process exits, and regroups do not wait for it.")
    private boolean shutdown;

    @Override
    protected ExitCode run(Console console) throws IOException, InterruptedException {
      AttachmentWritebackWaiter.awaitWriteback(Env.system());
      return sendAndPrint(console, new NodeRequest.Leave(shutdown));
    }
  }

  @Command(
      name = "regroup",
      description = {
        "Make the nodes agree on the cluster membership again.",
        "I/O is paused during the regroup."
      })
  public static final class Regroup extends NodeSubcommand {
    @Option(
        names = "--fencing",
        paramLabel = "required|storage|none",
        description =
            "Also set the fencing of the whole cluster. With required, a takeover waits for a fence"
                + " command; this is set when a node with a fence command joins. With storage, the"
                + " default, every member needs a disk server or reservations. none has the effect of"
                + " node --fence none. Only required is accepted while any node has a fence command.")
    private Optional<String> fencing;

    @Option(
        names = "--unreachable",
        paramLabel = "NODE",
        description =
            "Report that this node cannot reach NODE (a name or number). NODE is ejected"
                + " unless it keeps up with the regroup. If two nodes report each other, or half"
                + " of the nodes are reported, the arbiters decide.")
    private Optional<String> unreachable;

    @Override
    protected ExitCode run(Console console) throws IOException, InterruptedException {
      return sendAndPrint(console, request());
    }

    private NodeRequest<NodeRequest.Outcome> request() {
      if (unreachable.isPresent()) {
        if (fencing.isPresent()) {
          throw usage("--unreachable and --fencing cannot be combined; run two separate commands");
        }

        return new NodeRequest.Unreachable(nodeName(unreachable.get()));
      }
      if (fencing.isEmpty()) {
        return new NodeRequest.Regroup();
      }
      return switch (fencing.get()) {
        case "required" -> new NodeRequest.RequireFencing(true);
        case "storage" -> new NodeRequest.RequireFencing(false, true);
        case "none" -> new NodeRequest.RequireFencing(false);
        default ->
            throw usage("--fencing must be required, storage or none, not %s", fencing.get());
      };
    }
  }

  @Command(
      name = "quorum-owner",
      description = {
        "Choose the node that wins an arbitration.",
        "The quorum owner wins if the arbiters of several nodes approve. If there is no"
            + " owner, any node can choose one. After that, only the owner can transfer"
            + " ownership."
      })
  public static final class QuorumOwner extends NodeSubcommand {
    @Parameters(
        paramLabel = "NODE",
        arity = "0..1",
        description = "The name or number of the node.")
    private Optional<String> owner;

    @Option(
        names = "--none",
        description = "Release ownership of the quorum. Only the owner can do this.")
    private boolean none;

    @Override
    protected ExitCode run(Console console) throws IOException, InterruptedException {
      if (owner.isPresent() == none) {
        throw usage("specify either a node or --none; mirrorctl nodes shows the quorum owner");
      }

      return sendAndPrint(console, new NodeRequest.SetQuorumOwner(owner.map(this::nodeName)));
    }
  }
}
