package io.mirrorctl.cli.command.array;

import io.mirrorctl.cli.output.Console;
import io.mirrorctl.node.answer.CommandException;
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

/** The {@code replace} command, which replaces one member, or all members in a pool. */
@Command(
    name = "replace",
    customSynopsis = {
      "mirrorctl replace NAME OLD --with NEW [--force] [--wait] [--dry-run] [--socket PATH]",
      "       mirrorctl replace NAME OLD --with NEW --remove [--force] [--dry-run] [--socket PATH]",
      "       mirrorctl replace --pool HOST:POOL [--wait | --cancel] [--dry-run] [--socket PATH]"
    },
    description = {
      "Replace a member without losing redundancy.",
      "The old member stays in use while the new disk is rebuilt, and is then marked faulty."
          + " With --remove, it is also removed from the array. The old file of a volume is always"
          + " deleted automatically, once the volume provably does not need it."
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

  @Option(
      names = "--remove",
      description =
          "Wait for the rebuild, and then remove the old disk without erasing it. If it may hold"
              + " the only good copy of some data, it is kept, and the exit status is 4. If the"
              + " command is interrupted, repeat it.")
  private boolean remove;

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
      var replace = new VolumeChange.ReplaceMember(array(), old, target.get());
      return remove ? moveFile(console, replace) : addFile(console, replace, wait, dryRun);
    }
    List<String> disks = resolveMemberNames(console, oldDisk.get(), newDisk.get());
    String added = disks.getLast();
    String old = disks.getFirst();
    var replace = new NodeRequest.Replace(array(), old, added, force, remove);
    if (remove) {
      return dryRun.isGiven()
          ? performDryRun(console, replace, new NodeRequest.FinishReplace(array(), old, added))
          : replaceAndRemove(console, replace, old, _ -> Optional.of(added));
    }
    return dryRun.isGiven()
        ? performDryRun(console, replace)
        : change(console, replace, wait, array -> DiskChange.given(array, added).sentence());
  }

  /** Replaces a member of a volume, and waits until the old file has left the volume. */
  private ExitCode moveFile(Console console, VolumeChange.ReplaceMember request)
      throws IOException, InterruptedException {
    var detail = new NodeRequest.Detail(array());
    ArrayDetail before = send(console, detail);
    Optional<String> begun = replacementOf(before, request.disk());
    if (begun.isPresent() && isInPool(console, begun.get(), request.pool())) {
      return dryRun.isGiven()
          ? performDryRun(
              console, new NodeRequest.FinishReplace(array(), request.disk(), begun.get()))
          : replaceAndRemove(console, detail, request.disk(), _ -> begun);
    }
    if (dryRun.isGiven()) {
      return performDryRun(console, request);
    }
    List<String> known = before.members().stream().map(ArrayDetail.Member::path).toList();
    return replaceAndRemove(
        console,
        request,
        request.disk(),
        array ->
            array.members().stream()
                .map(ArrayDetail.Member::path)
                .filter(disk -> !known.contains(disk))
                .findFirst());
  }

  /** Returns the disk that is being rebuilt in order to replace the given one. */
  private static Optional<String> replacementOf(ArrayDetail array, String disk) {
    return array.members().stream()
        .filter(fresh -> OfMember.REPLACING.matches(fresh.state()) && !fresh.path().equals(disk))
        .filter(fresh ->
            array.members().stream()
                .anyMatch(old -> old.path().equals(disk) && old.index() == fresh.index()))
        .map(ArrayDetail.Member::path)
        .findFirst();
  }

  private boolean isInPool(Console console, String disk, String poolName)
      throws IOException, InterruptedException {
    try {
      return resolveMemberNames(console, poolName).contains(disk);
    } catch (CommandException _) {
      return false; // The pool has no member, and the request reports what is wrong.
    }
  }

  private ExitCode drain(Console console, String typed) throws IOException, InterruptedException {
    if (name.isPresent() || newDisk.isPresent() || force || remove) {
      throw usage("--pool cannot be combined with an array, --with, --force or --remove");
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
