package io.mirrorctl.cli.attach;

import io.mirrorctl.cli.command.base.Subcommand;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.cli.output.Report;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import picocli.CommandLine.Command;
import picocli.CommandLine.Option;
import picocli.CommandLine.Parameters;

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

  @Override
  protected ExitCode run(Console console) throws IOException, InterruptedException {
    AttachedArray.requireRoot();
    AttachedArray attached =
        AttachedArray.find(name)
            .orElseThrow(() ->
                new CommandException(
                    ExitCode.FAILED,
                    name
                        + ": this host has not attached it; mirrorctl attach --list shows what it has"));
    attached.detach(force, said -> console.note("%s: %s", name, said), Env.system());
    console.print(
        Report.builder()
            .data("name", name)
            .data("detached", true)
            .line(name + ": detached")
            .build());
    return ExitCode.DONE;
  }
}
