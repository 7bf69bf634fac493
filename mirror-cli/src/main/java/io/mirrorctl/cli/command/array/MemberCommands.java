package io.mirrorctl.cli.command.array;

import static java.util.stream.Collectors.joining;

import io.mirrorctl.cli.output.Console;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.answer.ReportedState.OfMember;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.DiskChange;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.VolumeChange;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import picocli.CommandLine.Command;
import picocli.CommandLine.Mixin;
import picocli.CommandLine.Option;
import picocli.CommandLine.Parameters;

/** The commands that change the disks of an array. */
public final class MemberCommands {
  private MemberCommands() {}

  /** The base class of commands that act on one disk of an array. */
  abstract static class MemberSubcommand extends ArraySubcommand {

    @Parameters(
        index = "1",
        paramLabel = "DISK",
        description =
            "The path or NBD URL of the disk. For a volume, HOST:POOL names a file in that pool.")
    private String disk;

    /** Returns the pool that the command line names in place of a disk. */
    final Optional<String> pool() throws IOException, InterruptedException {
      return poolArgument(disk);
    }

    /**
     * Returns the name under which the array knows the disk, or the name that the user typed if the
     * disk is not in the array.
     */
    final String disk(Console console) throws IOException, InterruptedException {
      return resolveMemberNames(console, disk).getFirst();
    }

    /**
     * Returns the disk given on the command line. As in mdadm, the keywords {@code failed} and
     * {@code faulty} select all faulty members. If a member is itself named {@code failed} or
     * {@code faulty}, that word selects only that member.
     */
    final List<String> diskOrFaulty(Console console) throws IOException, InterruptedException {
      String named = disk(console);
      if (!FAULTY_WORDS.contains(disk)) {
        return List.of(named);
      }
      List<ArrayDetail.Member> members = send(console, new NodeRequest.Detail(array())).members();
      return members.stream().anyMatch(member -> member.path().equals(named))
          ? List.of(named)
          : members.stream()
              .filter(member -> OfMember.FAULTY.matches(member.state()))
              .map(ArrayDetail.Member::path)
              .toList();
    }
  }

  @Command(
      name = "add",
      description = {
        "Add a disk to an array as a member or a spare.",
        "The disk is rebuilt if the array is missing a member, and becomes a spare"
            + " otherwise. A former member is re-added. A new disk at the address of a faulty"
            + " member replaces that member. For a volume, HOST:POOL creates a new file in that"
            + " pool.",
        "If a member has 4096-byte sectors and Linux md assembles the array, a file"
            + " system with smaller blocks cannot be mounted. Arrays that a node serves are"
            + " not affected."
      })
  public static final class Add extends MemberSubcommand {
    @Option(names = "--wait", description = "Wait until the disk has been rebuilt.")
    private boolean wait;

    @Option(
        names = "--force",
        description = "Use the disk even if it is not empty. Its existing data is lost.")
    private boolean force;

    @Mixin private DryRunOption dryRun;

    @Override
    protected ExitCode run(Console console) throws IOException, InterruptedException {
      Optional<String> pool = pool();
      if (pool.isPresent()) {
        return addFile(console, new VolumeChange.AddMember(array(), pool.get()), wait, dryRun);
      }
      String disk = disk(console);
      var add = new NodeRequest.Add(array(), disk, force);
      return dryRun.isGiven()
          ? performDryRun(console, add)
          : change(console, add, wait, array -> DiskChange.given(array, disk).sentence());
    }
  }

  @Command(
      name = "re-add",
      description = {
        "Return a former member to its array.",
        "If the bitmap has tracked all writes since the member left, only the changed"
            + " chunks are copied. The command also succeeds if the disk has already been"
            + " re-added automatically."
      })
  public static final class ReAdd extends MemberSubcommand {
    @Option(names = "--wait", description = "Wait until the disk is in sync.")
    private boolean wait;

    @Option(
        names = "--force",
        description =
            "Re-add the disk even if an in-sync disk has unreadable sectors. If this disk holds"
                + " the only readable copy of those sectors, that copy is lost.")
    private boolean force;

    @Mixin private DryRunOption dryRun;

    @Override
    protected ExitCode run(Console console) throws IOException, InterruptedException {
      String disk = disk(console);
      var reAdd = new NodeRequest.ReAdd(array(), disk, force);
      return dryRun.isGiven()
          ? performDryRun(console, reAdd)
          : change(console, reAdd, wait, array -> DiskChange.given(array, disk).sentence());
    }
  }

  @Command(
      name = "fail",
      description = {
        "Mark a member as faulty and stop using it.",
        "The disk is not re-added automatically afterwards, even if it was already faulty. The last"
            + " in-sync member cannot be failed."
      })
  public static final class Fail extends MemberSubcommand {
    @Override
    protected ExitCode run(Console console) throws IOException, InterruptedException {
      String disk = disk(console);
      var fail = new NodeRequest.Fail(array(), disk);
      return change(console, fail, false, array -> DiskChange.failed(array, disk).sentence());
    }
  }

  @Command(
      name = "remove",
      description = {
        "Remove a faulty member or a spare from an array.",
        "The disk is not erased. As in mdadm, the word failed in place of DISK removes all faulty"
            + " members."
      })
  public static final class Remove extends MemberSubcommand {
    @Mixin private DryRunOption dryRun;

    @Override
    protected ExitCode run(Console console) throws IOException, InterruptedException {
      List<String> disks = diskOrFaulty(console);
      List<NodeRequest.Remove> requests =
          disks.stream().map(disk -> new NodeRequest.Remove(array(), disk)).toList();
      if (disks.isEmpty()) {
        return change(console, new NodeRequest.Detail(array()), false, _ -> "no member is faulty");
      }
      if (dryRun.isGiven()) {
        return performDryRun(console, requests.toArray(NodeRequest<?>[]::new));
      }
      for (NodeRequest.Remove request : requests.subList(0, requests.size() - 1)) {
        // Only the last response is printed, but each one can warn about its own disk.
        List<String> notices = send(console, request).notices();
        List<String> lasting = send(console, new NodeRequest.Detail(array())).notices();
        notices.stream()
            .filter(notice -> !lasting.contains(notice))
            .forEach(notice -> console.note("%s", notice));
      }
      return change(
          console,
          requests.getLast(),
          false,
          array ->
              disks.stream()
                  .map(disk -> DiskChange.removed(array, disk).sentence())
                  .collect(joining("; ")));
    }
  }

  @Command(
      name = "confirm",
      customSynopsis = {
        "mirrorctl confirm NAME DISK [--socket PATH]",
        "       mirrorctl confirm NAME --missing [--socket PATH]"
      },
      description = {
        "Give the local path of a disk that another node is adding.",
        "Use --missing if this node cannot access the disk."
      })
  public static final class Confirm extends ArraySubcommand {

    @Parameters(
        index = "1",
        arity = "0..1",
        paramLabel = "DISK",
        description = "The path or NBD URL of the disk on this node.")
    private Optional<String> disk;

    @Option(
        names = "--missing",
        description =
            "Report that this node cannot access the disk. The other node then does not add it.")
    private boolean missing;

    @Override
    protected ExitCode run(Console console) throws IOException, InterruptedException {
      if (disk.isPresent() == missing) {
        throw usage("specify either the disk or --missing");
      }
      return change(console, new NodeRequest.Confirm(array(), disk.map(this::disk)), false, null);
    }
  }
}
