package io.mirrorctl.cli.command.array;

import io.mirrorctl.cli.attach.AttachmentSuspension.Effects;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.core.block.ShellQuoter;
import io.mirrorctl.core.env.ByteSize;
import io.mirrorctl.node.daemon.VolumeRollback;
import java.time.temporal.ChronoUnit;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;

/** Formats the plan and the result of a rollback. */
final class RollbackFormatter {
  private RollbackFormatter() {}

  static CommandOutputReport plan(String volume, VolumeRollback.Plan plan, Effects effects) {
    List<String> steps = new ArrayList<>();
    if (effects.failover()) {
      steps.add("pause takeovers");
    }
    if (!effects.services().isEmpty()) {
      steps.add("stop " + String.join(", ", effects.services()));
    }
    if (!effects.mounts().isEmpty()) {
      steps.add("unmount " + String.join(", ", effects.mounts()));
    }
    if (effects.detaches()) {
      steps.add("detach %s from this host".formatted(volume));
    }
    if (plan.takesUndo()) {
      steps.add("save the present data as %s@before-rollback-TIME".formatted(volume));
    }
    steps.add(
        "replace the data of %s with that of %s, taken at %s"
            .formatted(volume, plan.snapshot(), plan.time().truncatedTo(ChronoUnit.SECONDS)));
    if (effects.detaches() || effects.failover()) {
      steps.add("restore everything that it has stopped");
    }
    CommandOutputReport.Builder report =
        common(volume, plan, effects)
            .data("dryRun", true)
            .data("would", String.join("; ", steps))
            .data("takesUndo", plan.takesUndo())
            .line("The rollback would:");
    for (int i = 0; i < steps.size(); i++) {
      report.line("  %d. %s".formatted(i + 1, steps.get(i)));
    }
    warnings(volume, plan).forEach(warning -> report.line("Warning: " + warning + "."));
    return report.build();
  }

  static List<String> warnings(String volume, VolumeRollback.Plan plan) {
    List<String> warnings = new ArrayList<>();
    warnings.add(
        "disconnected third-party NBD clients cannot be detected; stop any that have used %s, because their caches would corrupt it"
            .formatted(volume));
    if (!plan.luns().isEmpty()) {
      warnings.add(
          "initiators can reach %s as %s".formatted(volume, String.join(", ", plan.luns())));
    }
    if (plan.incomplete()) {
      warnings.add(
          "an earlier rollback is incomplete, so the present mixture of data is not saved");
    } else if (!plan.takesUndo()) {
      warnings.add("the present data is not saved, so this rollback cannot be undone");
    }
    if (plan.volumeBytes() > plan.snapshotBytes()) {
      warnings.add(
          "%s has grown since the snapshot; it keeps its size, but everything after the first %s becomes zeroes, so its file system must be grown again"
              .formatted(volume, ByteSize.format(plan.snapshotBytes())));
    }
    return warnings;
  }

  static CommandOutputReport result(
      String volume, VolumeRollback.Plan plan, Effects effects, VolumeRollback.Result result) {
    Optional<String> undo = result.undo().map(RollbackFormatter::command);
    CommandOutputReport.Builder report =
        common(volume, plan, effects)
            .data("undo", result.undo().orElse(null))
            .data("undoCommand", undo.orElse(null))
            .data("writtenBytes", result.writtenBytes())
            .data("undoMillis", result.undoMillis())
            .data("rollbackMillis", result.rollbackMillis())
            .data("faults", result.faults())
            .line(
                "%s: rolled back to %s (%s written)"
                    .formatted(volume, result.snapshot(), ByteSize.format(result.writtenBytes())));
    undo.ifPresent(command -> report.line("To undo this, run: " + command));
    return report.build();
  }

  static String command(String snapshot) {
    return "mirrorctl rollback %s --force".formatted(ShellQuoter.quote(snapshot));
  }

  private static CommandOutputReport.Builder common(
      String volume, VolumeRollback.Plan plan, Effects effects) {
    return CommandOutputReport.builder()
        .data("name", volume)
        .data("snapshot", plan.snapshot())
        .data("mounts", effects.mounts())
        .data("services", effects.services())
        .data("luns", plan.luns())
        .data("warnings", warnings(volume, plan));
  }
}
