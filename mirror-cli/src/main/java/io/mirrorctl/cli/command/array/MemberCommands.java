package io.mirrorctl.cli.command.array;

import io.mirrorctl.cli.output.Console;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.DiskChange;
import io.mirrorctl.node.daemon.NodeRequest;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import picocli.CommandLine.Command;
import picocli.CommandLine.Mixin;
import picocli.CommandLine.Option;
import picocli.CommandLine.Parameters;

/** The commands that change which disks an array has. */
public final class MemberCommands {
  private MemberCommands() {}

  /** A command about one disk of the array. */
  abstract static class MemberSubcommand extends ArraySubcommand {

    @Parameters(index = "1", paramLabel = "DISK", description = "The disk.")
    private String disk;

    /** The disk as the array names it, if it has it. */
    final String disk(Console console) throws IOException, InterruptedException {
      return asInArray(console, disk).getFirst();
    }
  }

  @Command(
      name = "add",
      description = {
        "Add a disk: as a member if one is missing, else as a spare.",
        "A former member is re-added.",
        "Once a member has sectors of 4096 bytes, Linux cannot mount a file system with smaller blocks"
            + " from the array. Here that goes on working."
      })
  public static final class Add extends MemberSubcommand {
    @Option(names = "--wait", description = "Return when it holds all data.")
    private boolean wait;

    @Option(names = "--force", description = "Take it although it holds other data, which is lost.")
    private boolean force;

    @Mixin private DryRunOption dryRun;

    @Override
    protected ExitCode run(Console console) throws IOException, InterruptedException {
      String disk = disk(console);
      var add = new NodeRequest.Add(array(), disk, force);
      return dryRun.isGiven()
          ? tryOnly(console, add)
          : change(console, add, wait, array -> DiskChange.given(array, disk).sentence());
    }
  }

  @Command(
      name = "re-add",
      description = {
        "Take a former member back.",
        "Only what changed since is copied, if the bitmap knows."
      })
  public static final class ReAdd extends MemberSubcommand {
    @Option(names = "--wait", description = "Return when it holds all data.")
    private boolean wait;

    @Mixin private DryRunOption dryRun;

    @Override
    protected ExitCode run(Console console) throws IOException, InterruptedException {
      String disk = disk(console);
      var reAdd = new NodeRequest.ReAdd(array(), disk);
      return dryRun.isGiven()
          ? tryOnly(console, reAdd)
          : change(console, reAdd, wait, array -> DiskChange.given(array, disk).sentence());
    }
  }

  @Command(
      name = "replace",
      description = {
        "Fill another disk while the old member stays in use.",
        "When that is done, the old one becomes faulty."
      })
  public static final class Replace extends ArraySubcommand {

    @Parameters(index = "1", paramLabel = "OLD", description = "The member to be replaced.")
    private String old;

    @Option(
        names = "--with",
        paramLabel = "NEW",
        required = true,
        description = "The new disk, or a spare of the array.")
    private String with;

    @Option(names = "--force", description = "Take it although it holds other data, which is lost.")
    private boolean force;

    @Option(names = "--wait", description = "Return when the new disk holds all data.")
    private boolean wait;

    @Mixin private DryRunOption dryRun;

    @Override
    protected ExitCode run(Console console) throws IOException, InterruptedException {
      List<String> disks = asInArray(console, old, with);
      String added = disks.getLast();
      var replace = new NodeRequest.Replace(array(), disks.getFirst(), added, force);
      return dryRun.isGiven()
          ? tryOnly(console, replace)
          : change(console, replace, wait, array -> DiskChange.given(array, added).sentence());
    }
  }

  @Command(
      name = "fail",
      description = {"Stop using a member.", "The last one that holds all data is refused."})
  public static final class Fail extends MemberSubcommand {
    @Override
    protected ExitCode run(Console console) throws IOException, InterruptedException {
      String disk = disk(console);
      var fail = new NodeRequest.Fail(array(), disk);
      return change(console, fail, false, array -> DiskChange.failed(array, disk).sentence());
    }
  }

  @Command(name = "remove", description = "Let go of a faulty member or a spare, and close it.")
  public static final class Remove extends MemberSubcommand {
    @Mixin private DryRunOption dryRun;

    @Override
    protected ExitCode run(Console console) throws IOException, InterruptedException {
      String disk = disk(console);
      var remove = new NodeRequest.Remove(array(), disk);
      return dryRun.isGiven()
          ? tryOnly(console, remove)
          : change(console, remove, false, array -> DiskChange.removed(array, disk).sentence());
    }
  }

  @Command(
      name = "confirm",
      customSynopsis = {
        "mirrorctl confirm NAME DISK [--socket PATH]",
        "       mirrorctl confirm NAME --missing [--socket PATH]"
      },
      description = {
        "Tell this node where a disk is that another node adds.",
        "Or that it is not here."
      })
  public static final class Confirm extends ArraySubcommand {

    @Parameters(
        index = "1",
        arity = "0..1",
        paramLabel = "DISK",
        description = "The disk, as this node names it.")
    private Optional<String> disk;

    @Option(names = "--missing", description = "It is not here: the other node gives up adding it.")
    private boolean missing;

    @Override
    protected ExitCode run(Console console) throws IOException, InterruptedException {
      if (disk.isPresent() == missing) {
        throw usage("name the disk, or say --missing");
      }
      return change(console, new NodeRequest.Confirm(array(), disk.map(this::disk)), false, null);
    }
  }
}
