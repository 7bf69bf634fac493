package io.mirrorctl.cli.attach;

import io.mirrorctl.attach.AttachmentStateRecord;
import io.mirrorctl.cli.command.base.Subcommand;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import java.util.Optional;
import java.util.function.Consumer;
import picocli.CommandLine.Command;
import picocli.CommandLine.Option;
import picocli.CommandLine.Parameters;

/** The {@code detach} command, which unmounts an attached array and removes its block device. */
@Command(name = "detach", description = "Unmount an attached array, and remove its block device.")
public final class DetachCommand extends Subcommand {
  @Parameters(paramLabel = "NAME", description = "The array.")
  private String name;

  @Option(
      names = "--force",
      description =
          "Detach the array even if no node responds or a program is using it. Data that has"
              + " not been written back is lost.")
  private boolean force;

  @Option(
      names = "--forget",
      description =
          "Also reverse attach --at-boot or --failover, so that the array stays detached.")
  private boolean forget;

  @Override
  protected ExitCode run(Console console) throws IOException, InterruptedException {
    AttachmentStateRecord.requireRoot();
    Consumer<String> notes = text -> console.note("%s: %s", name, text);
    var boot = new SystemdMountConfig(HostSystem.local(), array(name));
    boolean removesUnits = forget && boot.exists();
    var failover = new FailoverDetach(HostSystem.local(), name, notes, Env.system());
    boolean hasFailover = failover.isInstalled();
    if (hasFailover) {
      failover.leave(force);
    }
    Optional<AttachmentStateRecord> attached = AttachmentStateRecord.find(name);
    if (attached.isPresent()) {
      attached.get().detach(force, notes, Env.system());
    } else if (!removesUnits && !hasFailover) {
      throw new CommandException(
          ExitCode.FAILED,
          name
              + ": the array is not attached on this host; mirrorctl attach --list shows the attached arrays");
    }
    if (hasFailover && forget) {
      failover.forget(force);
    }
    if (removesUnits) {
      boot.remove(notes);
    } else if (hasFailover && !forget) {
      console.note(
          "this host will stand by for %1$s again at the next boot; to prevent that, run mirrorctl detach %1$s --forget",
          name);
    } else if (boot.isEnabled()) {
      console.note(
          "%1$s will be attached again at the next boot; to prevent that, run mirrorctl detach %1$s --forget",
          name);
    }
    console.print(
        CommandOutputReport.builder()
            .data("name", name)
            .data("detached", true)
            .line(name + ": detached")
            .build());
    return ExitCode.DONE;
  }
}
