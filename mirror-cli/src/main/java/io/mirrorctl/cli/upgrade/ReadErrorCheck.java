package io.mirrorctl.cli.upgrade;

import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.ArraySummary;
import io.mirrorctl.node.daemon.DamageReport;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.control.NodeClient;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.function.Consumer;

/**
 * Finds the damaged sectors that a node of release 0.6 returns to clients, and whose reads would
 * fail after its restart.
 *
 * @param acceptsReadErrors whether the operator permits such a restart
 */
record ReadErrorCheck(HostProcesses processes, boolean acceptsReadErrors, Consumer<String> notes) {
  /** Refuses the restart of the nodes if it would make reads fail. */
  void check(List<NodeClient> nodes) throws CommandException, InterruptedException {
    if (acceptsReadErrors) {
      return;
    }
    List<String> damaged = new ArrayList<>();
    for (NodeClient node : nodes) {
      try {
        if (processes.runsRelease06OrEarlier(node)) {
          damaged.addAll(findDamage(node));
        }
      } catch (IOException e) {
        // A restart is the remedy for a node that hangs, so such a node must not prevent it.
        notes.accept("the node's damaged sectors could not be listed: " + e.getMessage());
      }
    }
    if (!damaged.isEmpty()) {
      throw new CommandException(ExitCode.PROTECTED, explain(damaged));
    }
  }

  private List<String> findDamage(NodeClient node) throws IOException, InterruptedException {
    List<String> damaged = new ArrayList<>();
    for (ArraySummary array : processes.ask(node, new NodeRequest.Status())) {
      try {
        DamageReport report = processes.ask(node, new NodeRequest.Damage(array.name(), false));
        long sectors = report.bytes(DamageReport.Kind.DAMAGED) / SectorRange.SECTOR_BYTES;
        if (sectors > 0) {
          damaged.add("%s (%d sectors)".formatted(array.name(), sectors));
        }
      } catch (IOException e) {
        notes.accept(
            "the damaged sectors of %s could not be listed: %s"
                .formatted(array.name(), e.getMessage()));
      }
    }
    return damaged;
  }

  private static String explain(List<String> damaged) {
    return """
    the node was not restarted, because reads of damaged sectors would then fail, whereas its release returns their wrong data. These arrays have damaged sectors: %s. Try the following for each, in this order, and then run mirrorctl upgrade again:
      1. Re-add any missing disk, and run mirrorctl check NAME --mend.
      2. Restore the affected files from a backup. mirrorctl check NAME --list shows the sectors.
    To accept the read errors instead, run mirrorctl upgrade --accept-read-errors. Afterwards, mirrorctl repair NAME --accept saves the copies and makes the sectors readable\
    """
        .formatted(String.join(", ", damaged));
  }
}
