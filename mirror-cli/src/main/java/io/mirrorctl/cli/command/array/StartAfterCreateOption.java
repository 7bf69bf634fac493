package io.mirrorctl.cli.command.array;

import static java.util.stream.Collectors.joining;

import io.mirrorctl.cli.command.base.WaitReasonPrinter;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.block.ShellQuoter;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.AutostartNames;
import io.mirrorctl.node.daemon.KnownServerAddresses;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.control.NodeClient;
import java.io.IOException;
import java.util.List;

/** Implements {@code create --start}: the local node starts the new array and remembers it. */
record StartAfterCreateOption(NodeClient node, String name, KnownServerAddresses topology) {
  /**
   * The smallest default number of bitmap slots. The value leaves room for hosts that are added
   * later, because adding slots requires stopping the array.
   */
  private static final int MIN_SLOTS = 8;

  /**
   * Checks, before any disk is written, that the node is running and that the array's name is not
   * in use.
   */
  static StartAfterCreateOption prepare(NodeClient node, String name, Console console)
      throws IOException, InterruptedException {
    try (var _ = WaitReasonPrinter.start(console, node)) {
      AutostartNames autostart = node.call(new NodeRequest.Autostart());
      if (autostart.configured().contains(name)) {
        throw new CommandException(
            ExitCode.FAILED,
            "the node's configuration already lists an array %s; choose another name"
                .formatted(name));
      }
      if (autostart.remembered().contains(name)
          || node.status().stream().anyMatch(array -> array.name().equals(name))) {
        throw new CommandException(
            ExitCode.FAILED,
            "the node already has an array %1$s; choose another name, or first run mirrorctl stop %1$s --forget"
                .formatted(name));
      }
      return new StartAfterCreateOption(node, name, node.call(new NodeRequest.Discover()));
    } catch (CommandException e) {
      throw e.code() == ExitCode.NO_NODE
          ? new CommandException(
              e.code(), "%s; on a new host, run mirrorctl setup first".formatted(e.getMessage()), e)
          : e;
    }
  }

  /** Returns the number of bitmap slots that a clustered array gets by default. */
  int slots() {
    return Math.max(MIN_SLOTS, topology.peers().size() + 1);
  }

  /**
   * Asks the node to assemble and remember the new array. The caller must have closed the array's
   * disks.
   *
   * @return the state of the array on the other nodes
   */
  ClusterWideCheck.Result start(
      List<String> disks, boolean degraded, boolean coherent, Console console)
      throws IOException, InterruptedException {
    String retry =
        "mirrorctl assemble %s %s --remember"
                .formatted(name, disks.stream().map(ShellQuoter::quote).collect(joining(" ")))
            + (degraded ? " --run" : "")
            + (coherent ? " --coherent" : "");
    try (var _ = WaitReasonPrinter.start(console, node)) {
      var _ =
          node.call(NodeRequest.Assemble.of(name, disks).withRun(degraded).withCoherent(coherent));
      retry = "mirrorctl assemble %s --remember".formatted(name);
      var _ = node.call(new NodeRequest.Remember(name));
    } catch (IOException e) {
      throw new CommandException(
          ExitCode.FAILED,
          "%s was created, but its start did not complete: %s; to retry, run %s"
              .formatted(name, e.getMessage(), retry),
          e);
    }
    return ClusterWideCheck.of(node, name).awaitStarted(console);
  }
}
