package io.mirrorctl.cli.command.watch;

import io.mirrorctl.cli.command.base.NodeSubcommand;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.cli.output.DurationFormatter;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.ArrayLockReport;
import io.mirrorctl.node.daemon.NodeRequest;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.OptionalLong;
import picocli.CommandLine.Command;
import picocli.CommandLine.Parameters;

/** The {@code locks} command, which shows the cluster locks of clustered arrays. */
@Command(
    name = "locks",
    description = {
      "Show the cluster locks of shared arrays.",
      "The output shows which nodes hold or wait for each lock, and for how long."
    })
public final class LocksCommand extends NodeSubcommand {
  @Parameters(
      paramLabel = "NAME",
      arity = "0..1",
      description = "The name of the array (default: all shared arrays).")
  private Optional<String> name;

  @Override
  protected ExitCode run(Console console) throws IOException, InterruptedException {
    List<ArrayLockReport> arrays = send(console, new NodeRequest.Locks(name.map(this::array)));
    console.print(locks(arrays));
    return ExitCode.DONE;
  }

  /** Returns the report of the locks of clustered arrays. */
  private static CommandOutputReport locks(List<ArrayLockReport> arrays) {
    CommandOutputReport.Builder report = CommandOutputReport.builder();
    if (arrays.isEmpty()) {
      report.line("no shared arrays");
    }
    return report.items("arrays", arrays.stream().map(LocksCommand::locks).toList()).build();
  }

  private static CommandOutputReport locks(ArrayLockReport array) {
    return CommandOutputReport.builder()
        .line("%s, generation %d".formatted(array.name(), array.generation()))
        .data("name", array.name())
        .data("lockspace", array.lockspace())
        .data("generation", array.generation())
        .table("locks", array.locks().stream().map(LocksCommand::lock).toList())
        .build();
  }

  private static CommandOutputReport lock(ArrayLockReport.Entry lock) {
    return CommandOutputReport.builder()
        .field("resource", "Resource", lock.resource())
        .field("slot", "Slot", lock.slot())
        .field("node", "Node", lock.node(), lock.node().orElse("?"))
        .field("state", "State", lock.state())
        .field("granted", "Has", lock.granted(), lock.granted().orElse("-"))
        .field("requested", "Wants", lock.requested(), lock.requested().orElse("-"))
        .field("place", "Place", lock.place(), text(lock.place()))
        .field("valueValid", "Value", lock.valueValid(), lock.valueValid() ? "valid" : "lost")
        .field("waitMillis", "Waits", lock.waitMillis(), text(lock.waitMillis()))
        .field(
            "heldAtLeastMillis",
            "Held at least",
            lock.heldAtLeastMillis(),
            text(lock.heldAtLeastMillis()))
        .field(
            "behind",
            "Behind",
            lock.behind(),
            lock.behind().isEmpty() ? "-" : String.join(", ", lock.behind()))
        .build();
  }

  private static String text(OptionalInt number) {
    return number.isPresent() ? Integer.toString(number.getAsInt()) : "-";
  }

  private static String text(OptionalLong millis) {
    return millis.isPresent() ? DurationFormatter.text(millis.getAsLong()) : "-";
  }
}
