package io.mirrorctl.cli.command.array;

import io.mirrorctl.attach.SuspendedAttachment;
import io.mirrorctl.cli.attach.AttachmentSuspension;
import io.mirrorctl.cli.command.base.NodeSubcommand;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.cli.output.ConsoleProgressBar;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.HostName;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.SnapshotName;
import io.mirrorctl.node.daemon.VolumeRollback;
import java.io.IOException;
import java.util.Optional;
import java.util.stream.Stream;
import picocli.CommandLine.Command;
import picocli.CommandLine.Mixin;
import picocli.CommandLine.Option;
import picocli.CommandLine.Parameters;

/** The {@code rollback} command, which returns a volume to the data of one of its snapshots. */
@Command(
    name = "rollback",
    description = {
      "Return a volume to the data of a snapshot.",
      "Run this command on the host that has the volume attached, if any. It stops the services"
          + " that require the mount, detaches the volume, saves its data in a new snapshot, writes"
          + " the old data, and starts everything again. The volume keeps its UUID, its failover and"
          + " LUN settings, and its later snapshots.",
      "A volume that another client uses or has reserved is refused with exit status 4, and so is a"
          + " LUN whose initiator has not logged out. Disconnected third-party NBD clients cannot be"
          + " detected, so stop them first.",
      "If a crash interrupts the writing, the volume refuses all clients until you repeat the"
          + " command, or roll back to another snapshot."
    },
    customSynopsis = {
      "mirrorctl rollback VOLUME@NAME [--force | --dry-run] [--no-undo]",
      "                                      [--initiators-stopped]",
      "       mirrorctl rollback VOLUME --reattach [--skip-failed]",
      "       mirrorctl rollback VOLUME --accept-incomplete [--force | --dry-run]"
    },
    footer = {"", "Example: mirrorctl rollback db@monday --force"})
public final class RollbackCommand extends NodeSubcommand {
  @Parameters(
      paramLabel = "VOLUME@NAME",
      description = "The snapshot. With --reattach or --accept-incomplete, only the volume.")
  private String target = "";

  @Option(
      names = "--force",
      description =
          "Confirm the rollback. Otherwise, the command prints its plan and exits with status 4.")
  private boolean force;

  @Option(
      names = "--no-undo",
      description =
          "Do not save the present data, for example because it is damaged or the pools are full."
              + " The whole volume is then compared with the snapshot.")
  private boolean noUndo;

  @Option(
      names = "--initiators-stopped",
      description =
          "Confirm that the iSCSI initiators that did not log out have been shut down or restarted."
              + " One that returns with cached data corrupts the volume.")
  private boolean initiatorsStopped;

  @Option(
      names = "--reattach",
      description =
          "Only restore the attachment, services and takeovers that an earlier rollback on this"
              + " host has left stopped.")
  private boolean reattach;

  @Option(
      names = "--skip-failed",
      description =
          "With --reattach, give up the mounts and services that still fail, for example because"
              + " the snapshot lacks their directory.")
  private boolean skipFailed;

  @Option(
      names = "--accept-incomplete",
      description =
          "Let clients use the mixture of old and new data that an interrupted rollback has left."
              + " This is the last resort if no snapshot is usable.")
  private boolean acceptIncomplete;

  @Mixin private DryRunOption dryRun = new DryRunOption();

  @Override
  protected ExitCode run(Console console) throws IOException, InterruptedException {
    if (Stream.of(noUndo, reattach, acceptIncomplete).filter(given -> given).count() > 1) {
      throw usage("specify only one of --no-undo, --reattach and --accept-incomplete");
    }
    if (skipFailed && !reattach) {
      throw usage("--skip-failed requires --reattach");
    }
    if (!reattach && !acceptIncomplete) {
      return rollBack(console, parseArgument(() -> SnapshotName.parse(target)));
    }
    if (SnapshotName.isSnapshot(target)) {
      throw usage("--reattach and --accept-incomplete take the name of a volume, without @NAME");
    }
    return reattach ? reattach(console, array(target)) : accept(console, array(target));
  }

  private AttachmentSuspension suspension(Console console, String volume) {
    return new AttachmentSuspension(
        volume, node(), text -> console.note("%s: %s", volume, text), Env.system());
  }

  private ExitCode rollBack(Console console, SnapshotName name)
      throws IOException, InterruptedException {
    String volume = name.volume();
    try (var suspension = suspension(console, volume)) {
      suspension.inspect();
      AttachmentSuspension.Effects effects = suspension.effects();
      Optional<String> detaching =
          Optional.of(HostName.local()).filter(_ -> effects.detaches() || effects.failover());
      VolumeRollback.Plan plan =
          send(console, new VolumeRollback.Check(name, noUndo, detaching, initiatorsStopped));
      if (!force || dryRun.isGiven()) {
        console.print(RollbackFormatter.plan(volume, plan, effects));
        console.note(
            "nothing was changed; to confirm, run %s%s%s",
            RollbackFormatter.command(target),
            noUndo ? " --no-undo" : "",
            initiatorsStopped ? " --initiators-stopped" : "");
        return dryRun.isGiven() ? ExitCode.DONE : ExitCode.PROTECTED;
      }
      RollbackFormatter.warnings(volume, plan).forEach(warning -> console.note("%s", warning));
      try (var interrupt =
          new DeferredInterrupt(() ->
              console.note(
                  "finishing the current step, and restoring what was stopped; to exit immediately, interrupt the command again, and then see mirrorctl status"))) {
        VolumeRollback.Result result;
        boolean mayBeIncomplete = plan.incomplete();
        try {
          suspension.suspend();
          if (interrupt.isRequested()) {
            throw new CommandException(
                ExitCode.FAILED, volume + ": the rollback was cancelled, and has changed no data");
          }
          mayBeIncomplete = true;
          result = write(console, name);
        } catch (IOException e) {
          if (detaching.isPresent() && (!mayBeIncomplete || confirmComplete(console, volume))) {
            restoreAfterFailure(console, suspension, interrupt);
          }
          throw e;
        }
        // The user needs the undo command most if the services do not start.
        console.print(RollbackFormatter.result(volume, plan, effects, result));
        CopyProgress.noteFaults(console, result.faults());
        restore(suspension, interrupt);
      }
    }
    return ExitCode.DONE;
  }

  private VolumeRollback.Result write(Console console, SnapshotName name)
      throws IOException, InterruptedException {
    try (ConsoleProgressBar bar = console.progress(Env.system())) {
      return node()
          .call(
              new VolumeRollback.Run(name, noUndo, initiatorsStopped),
              VolumeRollback.Progress.class,
              now ->
                  bar.update(
                      switch (now.phase()) {
                        case WAITING -> "waiting for the resync";
                        case UNDO_SNAPSHOT -> "saving the present data";
                        case VERIFYING -> "verifying";
                        case WRITING -> "writing";
                      },
                      100.0 * now.doneBytes() / Math.max(1, now.totalBytes()),
                      "rollback of " + name.volume()));
    }
  }

  private static void restore(AttachmentSuspension suspension, DeferredInterrupt interrupt)
      throws IOException, InterruptedException {
    try {
      suspension.restore(false);
    } catch (IOException e) {
      if (!interrupt.isRequested()) {
        throw e;
      }
      suspension.restore(false); // Ctrl-C also ends the program that this command is running.
    }
  }

  /** Returns whether the node reports complete data, and otherwise prints a note. */
  private boolean confirmComplete(Console console, String volume) throws InterruptedException {
    try {
      checkComplete(console, volume);
      return true;
    } catch (IOException _) {
      console.note(
          "%s stays detached, because its data may be incomplete; repeating the command also attaches it again",
          volume);
      return false;
    }
  }

  /** Reports its own failure as a note, so that the first one determines the exit status. */
  private static void restoreAfterFailure(
      Console console, AttachmentSuspension suspension, DeferredInterrupt interrupt)
      throws InterruptedException {
    try {
      restore(suspension, interrupt);
    } catch (IOException e) {
      console.note("%s", e.getMessage());
    }
  }

  private void checkComplete(Console console, String volume)
      throws IOException, InterruptedException {
    if (send(console, new VolumeRollback.State(volume)).incomplete()) {
      throw new CommandException(
          ExitCode.PROTECTED,
          volume
              + " cannot be attached, because its rollback is incomplete; mirrorctl status shows how to finish or undo it");
    }
  }

  private ExitCode reattach(Console console, String volume)
      throws IOException, InterruptedException {
    if (dryRun.isGiven()) {
      throw usage("--reattach and --dry-run cannot be combined");
    }
    checkComplete(console, volume);
    boolean restored = restoreLeftover(console, volume);
    String outcome =
        skipFailed
            ? ": restored what could be restored"
            : ": restored what the rollback had stopped";
    console.print(
        CommandOutputReport.builder()
            .data("name", volume)
            .data("reattached", restored)
            .line(
                volume
                    + (restored ? outcome : ": no rollback has left anything stopped on this host"))
            .build());
    return ExitCode.DONE;
  }

  private ExitCode accept(Console console, String volume) throws IOException, InterruptedException {
    var request = new VolumeRollback.Accept(volume);
    if (dryRun.isGiven()) {
      return performDryRun(console, request);
    }
    if (!force) {
      throw new CommandException(
          ExitCode.PROTECTED,
          "%s; to confirm, run mirrorctl rollback %s --accept-incomplete --force"
              .formatted(send(console, new NodeRequest.DryRun(request)).text(), volume));
    }
    ExitCode code = sendAndPrint(console, request);
    if (SuspendedAttachment.find(volume).isPresent()) {
      // Mounting a mixture, or starting a database on it, could destroy what can still be saved.
      console.note("check the file system, and then run mirrorctl rollback %s --reattach", volume);
    }
    return code;
  }

  private boolean restoreLeftover(Console console, String volume)
      throws IOException, InterruptedException {
    try (var suspension = suspension(console, volume)) {
      boolean found = suspension.load();
      suspension.restore(skipFailed);
      return found;
    }
  }
}
