package io.mirrorctl.cli.command.array;

import io.mirrorctl.cli.output.Console;
import io.mirrorctl.node.answer.ExitCode;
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

/** The {@code replace} command, which replaces one member, or all members in a pool. */
@Command(
    name = "replace",
    customSynopsis = {
      "mirrorctl replace NAME OLD --with NEW [--force] [--wait] [--dry-run] [--socket PATH]",
      "       mirrorctl replace --pool HOST:POOL [--wait | --cancel] [--dry-run] [--socket PATH]"
    },
    description = {
      "Replace a member without losing redundancy.",
      "The old member stays in use while the new disk is rebuilt, and is then marked faulty."
          + " The old file of a volume is then removed automatically."
    })
public final class ReplaceCommand extends ArrayRequestSubcommand {
  @Parameters(
      index = "0",
      arity = "0..1",
      paramLabel = "NAME",
      description = "The name of the array.")
  private Optional<String> name = Optional.empty();

  @Parameters(
      index = "1",
      arity = "0..1",
      paramLabel = "OLD",
      description = "The member to be replaced. For a volume, HOST:POOL names its member there.")
  private Optional<String> oldDisk = Optional.empty();

  @Option(
      names = "--with",
      paramLabel = "NEW",
      description =
          "The new disk, or a spare of the array. For a volume, HOST:POOL creates a new file in"
              + " that pool.")
  private Optional<String> newDisk = Optional.empty();

  @Option(
      names = "--pool",
      paramLabel = "HOST:POOL",
      description =
          "Move the members of all volumes out of this pool, and place no new ones there. The"
              + " move continues in the background.")
  private Optional<String> pool = Optional.empty();

  @Option(names = "--cancel", description = "With --pool, stop the move and use the pool again.")
  private boolean cancel;

  @Option(
      names = "--force",
      description = "Use the new disk even if it is not empty. Its existing data is lost.")
  private boolean force;

  @Option(
      names = "--wait",
      description =
          "Wait until the new disk has been rebuilt or, with --pool, until the pool has no"
              + " members.")
  private boolean wait;

  @Mixin private DryRunOption dryRun = new DryRunOption();

  @Override
  String array() {
    return array(name.orElseThrow());
  }

  @Override
  protected ExitCode run(Console console) throws IOException, InterruptedException {
    if (pool.isPresent()) {
      return drain(console, pool.get());
    }
    if (oldDisk.isEmpty() || newDisk.isEmpty()) {
      throw usage("Missing required parameters: NAME, OLD and --with NEW, or --pool");
    }
    if (cancel) {
      throw usage("--cancel requires --pool");
    }
    Optional<String> target = poolArgument(newDisk.get());
    if (target.isPresent()) {
      String old = resolveMemberNames(console, oldDisk.get()).getFirst();
      return addFile(
          console, new VolumeChange.ReplaceMember(array(), old, target.get()), wait, dryRun);
    }
    List<String> disks = resolveMemberNames(console, oldDisk.get(), newDisk.get());
    String added = disks.getLast();
    var replace = new NodeRequest.Replace(array(), disks.getFirst(), added, force);
    return dryRun.isGiven()
        ? performDryRun(console, replace)
        : change(console, replace, wait, array -> DiskChange.given(array, added).sentence());
  }

  private ExitCode drain(Console console, String typed) throws IOException, InterruptedException {
    if (name.isPresent() || newDisk.isPresent() || force) {
      throw usage("--pool cannot be combined with an array, --with or --force");
    }
    if (cancel && wait) {
      throw usage("--cancel and --wait cannot be combined");
    }
    var request = new VolumeChange.Drain(typed, cancel);
    if (dryRun.isGiven()) {
      return performDryRun(console, request);
    }
    String outcome = send(console, request).text();
    return new PoolDrainReporter(node(), typed, console).report(outcome, wait);
  }
}
