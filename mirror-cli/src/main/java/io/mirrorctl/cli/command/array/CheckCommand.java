package io.mirrorctl.cli.command.array;

import io.mirrorctl.cli.command.base.NodeSubcommand;
import io.mirrorctl.cli.command.base.SyncProgressDisplay;
import io.mirrorctl.cli.command.base.TestExitStatusOption;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.answer.ReportedState.OfArray;
import io.mirrorctl.node.answer.ReportedState.OfSlot;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.ArraySummary;
import io.mirrorctl.node.daemon.CheckedSnapshot;
import io.mirrorctl.node.daemon.ConsistencyCheckResult;
import io.mirrorctl.node.daemon.DamageReport;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.SnapshotDetail;
import io.mirrorctl.node.daemon.SnapshotName;
import io.mirrorctl.node.daemon.VolumeCopy;
import java.io.IOException;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Comparator;
import java.util.EnumSet;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.function.Consumer;
import picocli.CommandLine.Command;
import picocli.CommandLine.Mixin;
import picocli.CommandLine.Option;
import picocli.CommandLine.Parameters;

/** The {@code check} command, which compares all members of an array and lists the differences. */
@Command(
    name = "check",
    description = {
      "Compare all members and list the differences.",
      "If the array has checksums, they identify the disk with the corrupt copy.",
      "For a volume, the command then verifies every copy of its snapshots.",
      "Interrupting the command stops the check, and the next check of the members continues from there."
    })
public final class CheckCommand extends NodeSubcommand {
  @Parameters(
      index = "0",
      arity = "0..1",
      paramLabel = "NAME",
      description = "The name of the array, or VOLUME@NAME to check only one snapshot.")
  private Optional<String> name;

  @Option(
      names = "--all",
      description =
          "Check all running, writable arrays of the node, one after another. Without --convert, a shared array is checked only on the node that holds its lowest active slot. One node of the cluster also checks the snapshots of stopped and deleted volumes.")
  private boolean all;

  @Option(
      names = "--mend",
      description =
          "Repair blocks that fail their checksums from a correct copy, and exit with"
              + " status 0 if no other problems remain. This option has no effect on an array"
              + " without checksums.")
  private boolean mend;

  @Option(
      names = "--restart",
      description = "Start at the beginning, even if the last check was interrupted.")
  private boolean restart;

  @Option(
      names = "--convert",
      description =
          "Convert CRC-32C checksums now, instead of waiting for the node to do so in the background. This implies --mend and --restart.")
  private boolean convert;

  @Option(
      names = "--list",
      description = "Only list the recorded findings and counters, without reading the data.")
  private boolean list;

  @Option(
      names = "--acknowledge",
      description =
          "Clear the list of uncertain sectors, delete the copies that this node saved of them, and list the remaining findings.")
  private boolean acknowledge;

  @Mixin private TestExitStatusOption test;

  @Override
  protected ExitCode run(Console console) throws IOException, InterruptedException {
    if (all == name.isPresent()) {
      throw usage("specify either the NAME of an array or --all");
    }
    if ((list || acknowledge) && (all || mend || restart || convert)) {
      throw usage(
          "--list and --acknowledge cannot be combined with --all, --mend, --restart or --convert");
    }
    if (all) {
      return test.run(this::checkAll, console);
    }
    if (SnapshotName.isSnapshot(name.get())) {
      if (list || acknowledge || mend || restart || convert) {
        throw usage(
            "a snapshot is only verified, and never changed; omit --list, --acknowledge, --mend, --restart and --convert");
      }
      SnapshotName snapshot = parseArgument(() -> SnapshotName.parse(name.get()));
      return test.run(_ -> checkSnapshot(console, snapshot), console);
    }
    String array = array(name.get());
    return test.run(
        _ -> list || acknowledge ? list(console, array) : check(console, array, console::print),
        console);
  }

  private ExitCode list(Console console, String array) throws IOException, InterruptedException {
    DamageReport recorded = send(console, new NodeRequest.Damage(array, acknowledge));
    console.print(DataDamageReportFormatter.list(console, array, recorded));
    return DataDamageReportFormatter.hasFaults(recorded) ? ExitCode.FAILED : ExitCode.DONE;
  }

  /**
   * Checks all arrays. An array that cannot be checked does not prevent the others from being
   * checked.
   */
  private ExitCode checkAll(Console console) throws IOException, InterruptedException {
    Set<ExitCode> outcomes = EnumSet.of(ExitCode.DONE);
    List<CommandOutputReport> reports = new ArrayList<>();
    Set<String> covered = new HashSet<>();
    for (ArraySummary array : send(console, new NodeRequest.Status(false))) {
      try {
        Optional<String> reason = reasonToSkip(console, array);
        if (reason.isPresent()) {
          console.note("%s is skipped because %s", array.name(), reason.get());
        } else {
          outcomes.add(
              check(
                  console,
                  array.name(),
                  console.isHumanReadable() ? console::print : reports::add));
        }
        if (!OfArray.WAITING.matches(array.state())) {
          covered.add(array.name());
        }
      } catch (CommandException e) {
        console.note("cannot check %s: %s", array.name(), e.getMessage());
        outcomes.add(e.code() == ExitCode.FAILED ? incompleteExitCode() : e.code());
      }
    }
    if (!convert) {
      outcomes.addAll(checkOtherSnapshots(console, covered));
    }
    if (!console.isHumanReadable()) {
      console.print(reports);
    }
    return worst(outcomes);
  }

  private static ExitCode worst(Set<ExitCode> outcomes) {
    return outcomes.contains(ExitCode.FAILED) ? ExitCode.FAILED : Collections.max(outcomes);
  }

  private Optional<String> reasonToSkip(Console console, ArraySummary array)
      throws IOException, InterruptedException {
    if (OfArray.WAITING.matches(array.state())) {
      return Optional.of("it is not running");
    }
    ArrayDetail detail = send(console, new NodeRequest.Detail(array.name()));
    if (detail.readOnly()) {
      return Optional.of("it is read-only");
    }
    if (convert && detail.checksums().isEmpty()) {
      return Optional.of("it has no checksums");
    }
    // A node knows the dirty chunks of its own slot only.
    return detail.slots().stream()
        .filter(slot -> OfSlot.ACTIVE.matches(slot.state()))
        .min(Comparator.comparingInt(ArrayDetail.Slot::slot))
        .filter(slot -> !convert && slot.dirtyChunks().isEmpty())
        .map(slot -> "node %s checks it".formatted(slot.node()));
  }

  private ExitCode check(Console console, String array, Consumer<CommandOutputReport> output)
      throws IOException, InterruptedException {
    ConsistencyCheckResult result;
    CommandOutputReport.Builder report = CommandOutputReport.builder();
    try (var interruptHandler = new ScrubInterruptHandler(node(), array)) {
      result = request(console, array);
      report.addAll(ScrubReportFormatter.of(console, array, result));
      if (convert || !result.found().complete()) {
        output.accept(report.addAll(SnapshotCheckFormatter.of(console, array, List.of())).build());
        if (convert) {
          console.note(
              result.found().complete()
                  ? "the checksums of %s are converted"
                  : "the conversion of %s is incomplete; run the command again",
              array);
        }
        return interruptHandler.complete(exitCode(result));
      }
    }
    if (console.isHumanReadable()) {
      output.accept(report.build());
      report = CommandOutputReport.builder();
    }
    List<CheckedSnapshot> snapshots = List.of();
    try {
      snapshots = checkSnapshotsOf(console, array, false);
    } finally {
      // The result for the members is valid even if the snapshots cannot be checked.
      if (!console.isHumanReadable() || !snapshots.isEmpty()) {
        output.accept(report.addAll(SnapshotCheckFormatter.of(console, array, snapshots)).build());
      }
    }
    return worst(EnumSet.of(exitCode(result), exitCodeOfSnapshots(snapshots)));
  }

  private ExitCode checkSnapshot(Console console, SnapshotName snapshot)
      throws IOException, InterruptedException {
    List<CheckedSnapshot> result =
        verify(
            console,
            new NodeRequest.CheckSnapshots(snapshot.volume(), Optional.of(snapshot.name()), false));
    console.print(SnapshotCheckFormatter.of(console, snapshot.volume(), result));
    return exitCodeOfSnapshots(result);
  }

  /** Checks the snapshots that no check of a running volume has covered. */
  private Set<ExitCode> checkOtherSnapshots(Console console, Set<String> covered)
      throws IOException, InterruptedException {
    Set<ExitCode> outcomes = EnumSet.noneOf(ExitCode.class);
    List<String> volumes =
        node().call(new NodeRequest.Pools()).snapshots().stream()
            .map(SnapshotDetail::volume)
            .filter(volume -> !covered.contains(volume))
            .distinct()
            .toList();
    for (String volume : volumes) {
      try {
        List<CheckedSnapshot> result = checkSnapshotsOf(console, volume, true);
        if (result.isEmpty()) {
          console.note(
              "the snapshots of %s are skipped because this node is not the one that checks them",
              volume);
        } else if (console.isHumanReadable()) {
          console.print(SnapshotCheckFormatter.of(console, volume, result));
        } else {
          // Scripts expect each element of the output to be the report of an array.
          SnapshotCheckFormatter.lines(volume, result).forEach(line -> console.note("%s", line));
        }
        outcomes.add(exitCodeOfSnapshots(result));
      } catch (CommandException e) {
        console.note("cannot check the snapshots of %s: %s", volume, e.getMessage());
        outcomes.add(e.code() == ExitCode.FAILED ? incompleteExitCode() : e.code());
      }
    }
    return outcomes;
  }

  private List<CheckedSnapshot> checkSnapshotsOf(
      Console console, String volume, boolean onlyOnCoordinator)
      throws IOException, InterruptedException {
    return verify(
        console, new NodeRequest.CheckSnapshots(volume, Optional.empty(), onlyOnCoordinator));
  }

  private List<CheckedSnapshot> verify(Console console, NodeRequest.CheckSnapshots request)
      throws IOException, InterruptedException {
    try (var progress = new CopyProgress(console, "checking the snapshots of " + request.array())) {
      return node().call(request, VolumeCopy.Progress.class, progress::update);
    }
  }

  /** A copy that was already missing or unavailable has its own problem, and fails no check. */
  private ExitCode exitCodeOfSnapshots(List<CheckedSnapshot> snapshots) {
    if (snapshots.stream().anyMatch(CheckedSnapshot::damaged)) {
      return ExitCode.FAILED;
    }
    boolean hadError =
        snapshots.stream()
            .flatMap(snapshot -> snapshot.copies().stream())
            .anyMatch(copy -> copy.fault().isPresent());
    return hadError ? incompleteExitCode() : ExitCode.DONE;
  }

  private ConsistencyCheckResult request(Console console, String array)
      throws IOException, InterruptedException {
    if (convert) {
      return sendWithProgress(console, new NodeRequest.ConvertChecksums(array));
    }
    return sendWithProgress(console, new NodeRequest.Check(array, mend, restart));
  }

  private <T> T sendWithProgress(Console console, NodeRequest<T> request)
      throws IOException, InterruptedException {
    return SyncProgressDisplay.follow(console.progress(Env.system()), node(), request);
  }

  private ExitCode exitCode(ConsistencyCheckResult result) {
    if (result.found().leavesFaults() || DataDamageReportFormatter.hasFaults(result.recorded())) {
      return ExitCode.FAILED;
    }
    return result.found().complete() ? ExitCode.DONE : incompleteExitCode();
  }

  private ExitCode incompleteExitCode() {
    return test.isGiven() ? ExitCode.UNKNOWN : ExitCode.FAILED;
  }
}
