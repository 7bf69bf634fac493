package io.mirrorctl.cli.setup;

import com.google.common.base.Ascii;
import io.mirrorctl.attach.AttachmentOwner;
import io.mirrorctl.attach.AttachmentStateRecord;
import io.mirrorctl.attach.AttachmentStatus;
import io.mirrorctl.attach.FileSystemTrimmer;
import io.mirrorctl.attach.FileSystemTrimmer.Outcome;
import io.mirrorctl.cli.command.base.Subcommand;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.block.MountPoint;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.PoolReserve;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.ServiceKind;
import io.mirrorctl.node.daemon.versions.HostServices;
import java.io.IOException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.TimeoutException;
import picocli.CommandLine.Command;

/** The {@code reclaim} command, which trims the attached arrays and the pool disks of this host. */
@Command(
    name = "reclaim",
    description = {
      "Return the space of deleted files to pools and disks.",
      "The command trims the mounted file systems of the arrays that this host has attached"
          + " without --shared, and then the pool disks that setup has formatted. It also restores"
          + " the reserve file of each pool that has room for it. A detach or a move cancels the"
          + " trim of its array. mirrorctl-trim.timer runs this command every day."
    })
public final class ReclaimCommand extends Subcommand {
  private final HostSystem host = HostSystem.local();
  private final Env env = Env.system();
  private final List<CommandOutputReport> results = new ArrayList<>();
  private boolean complete = true;

  ReclaimCommand() {}

  @Override
  protected ExitCode run(Console console) throws IOException, InterruptedException {
    if (!"root".equals(System.getProperty("user.name"))) {
      throw new CommandException(
          ExitCode.FAILED,
          "only root can trim file systems; run this as root, for example with sudo");
    }
    for (AttachmentStatus attachment : AttachmentStatus.ofThisHost()) {
      trimArray(attachment.array(), console);
    }
    HostPools pools =
        SetupState.load(host).map(state -> state.settings().pools()).orElse(HostPools.NONE);
    for (HostPools.Entry pool : pools.entries()) {
      maintainPool(pool, console);
    }
    var report = CommandOutputReport.builder().table("fileSystems", results);
    if (results.isEmpty()) {
      report.line("This host has no file system to trim.");
    }
    console.print(report.build());
    return complete ? ExitCode.DONE : ExitCode.FAILED;
  }

  private void trimArray(String array, Console console) throws IOException, InterruptedException {
    // During the previous trim, the array may have been detached and its device reused.
    Optional<AttachmentStateRecord> attachment = AttachmentStateRecord.find(array);
    if (attachment.isPresent() && hasOutdatedFailover(attachment.get())) {
      console.note(
          "%s is skipped, because its failover runs another version; run mirrorctl upgrade", array);
      for (MountPoint mount : FileSystemTrimmer.fileSystemsOf(attachment.get())) {
        addRow(mount.path(), "skipped");
      }
    } else if (attachment.isPresent()) {
      for (MountPoint mount : FileSystemTrimmer.fileSystemsOf(attachment.get())) {
        try {
          addResult(
              mount.path(),
              FileSystemTrimmer.trim(mount, () -> !AttachmentStateRecord.isServing(array), env));
        } catch (IOException e) {
          addFailure(mount.path(), e, console);
        }
      }
    }
  }

  /** The supervisor of an earlier release cannot cancel a trim, which would then block a move. */
  private static boolean hasOutdatedFailover(AttachmentStateRecord attachment) throws IOException {
    return attachment
            .service()
            .filter(entry -> entry.owner() == AttachmentOwner.FAILOVER)
            .isPresent()
        && HostServices.ofThisProgram().scan().stream()
            .anyMatch(service ->
                service.kind() == ServiceKind.ATTACH_SERVICE && !service.runsInstalled());
  }

  private void maintainPool(HostPools.Entry pool, Console console) throws InterruptedException {
    Path directory = Path.of(pool.directory());
    Await.Task<Optional<MountedPoolDisk>> prepare =
        () -> {
          PoolReserve.restore(directory, pool.uuid());
          return MountedPoolDisk.find(host, pool);
        };
    try {
      Optional<MountedPoolDisk> disk =
          Await.within(Await.start(env.io(), prepare), Await.DEFAULT_TIMEOUT, "the pool's disk");
      if (disk.isPresent()) {
        addResult(directory, FileSystemTrimmer.trim(disk.get().mount(), () -> false, env));
      }
    } catch (IOException e) {
      addFailure(directory, e, console);
    } catch (TimeoutException e) {
      addFailure(
          directory,
          new IOException("its disk does not respond; see mirrorctl status", e),
          console);
    }
  }

  private void addResult(Path directory, Outcome outcome) {
    addRow(directory, Ascii.toLowerCase(outcome.name()));
  }

  private void addFailure(Path directory, IOException cause, Console console) {
    complete = false;
    addRow(directory, "failed");
    console.note("cannot reclaim the space in %s: %s", directory, cause.getMessage());
  }

  private void addRow(Path directory, String result) {
    results.add(
        CommandOutputReport.builder()
            .field("directory", "Directory", directory.toString())
            .field("result", "Result", result)
            .build());
  }
}
