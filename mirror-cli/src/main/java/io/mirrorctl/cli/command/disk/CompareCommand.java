package io.mirrorctl.cli.command.disk;

import com.google.common.collect.RangeSet;
import com.google.common.collect.TreeRangeSet;
import com.google.common.io.Closer;
import io.mirrorctl.cli.command.base.DiskSubcommand;
import io.mirrorctl.cli.command.base.TestExitStatusOption;
import io.mirrorctl.cli.output.ByteProgressDisplay;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BadBlockLogReadResult;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.disks.DiskOpener;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import picocli.CommandLine.Command;
import picocli.CommandLine.Mixin;
import picocli.CommandLine.Parameters;

/** The {@code compare} command, which compares the data on the members of a stopped array. */
@Command(
    name = "compare",
    description = {
      "Compare the data on the members of a stopped array.",
      "The command lists the ranges that differ and which disks agree. It also lists"
          + " ranges that are unreadable or in a bad-block log. The exit status is 1 if any"
          + " range is listed.",
      "Ranges whose bitmap bits are set are allowed to differ: they are resynced at" + " assembly."
    })
public final class CompareCommand extends DiskSubcommand {
  @Parameters(
      arity = "2..*",
      paramLabel = "DISK",
      description = "Files, block devices or NBD URLs.")
  private List<String> disks;

  @Mixin private TestExitStatusOption test;

  @Override
  protected ExitCode run(Console console) throws IOException, InterruptedException {
    return test.run(this::compare, console);
  }

  private ExitCode compare(Console console) throws IOException {
    if (disks.size() < 2) {
      throw usage("compare requires at least two disks");
    }
    List<String> names = distinctDisks(disks);
    DiskOpener opener = disks();
    try (var closer = Closer.create()) {
      List<ComparisonInputDisk> members = new ArrayList<>();
      for (String name : names) {
        members.add(ComparisonInputDisk.read(closer.register(open(opener, name, console))));
      }
      ComparisonInputDisk.checkSameArray(members);
      printWarnings(members, console);
      return compare(members, console);
    }
  }

  /**
   * Opens a disk exclusively, so that no other process writes to it during the comparison. A disk
   * that is not writable is opened read-only.
   */
  private static BlockDevice open(DiskOpener opener, String disk, Console console)
      throws IOException {
    try {
      return opener.open(disk, new DeviceAccess.Exclusive());
    } catch (DeviceException e) {
      if (e.failure() != IoFailure.READ_ONLY) {
        throw e;
      }
      BlockDevice device = opener.open(disk, new DeviceAccess.ReadOnly());
      console.note(
          "%s is not writable, so it cannot be locked against changes during the comparison", disk);
      return device;
    }
  }

  private static void printWarnings(List<ComparisonInputDisk> members, Console console) {
    Superblock first = members.getFirst().superblock();
    for (ComparisonInputDisk member : members) {
      Superblock s = member.superblock();
      if (member.isRecovering()) {
        console.note(
            "%s is being rebuilt: differences are expected from sector %d onward",
            member.device().name(), s.recoveryOffset());
      }
      if (s.events() != first.events()) {
        console.note(
            "%s has event count %d, %s has %d: one of them is stale",
            member.device().name(), s.events(), members.getFirst().device().name(), first.events());
      }
      if (member.metadata().badBlockLog() instanceof BadBlockLogReadResult.Corrupt corrupt) {
        console.note("%s: %s; any of its data may be stale", member.device().name(), corrupt);
      }
      if (s.size() != first.size()) {
        console.note(
            "%s uses %d sectors and %s uses %d: only the common range is compared",
            member.device().name(), s.size(), members.getFirst().device().name(), first.size());
      }
    }
    if (members.size() < first.raidDisks()) {
      console.note("%d of the array's %d members are compared", members.size(), first.raidDisks());
    }
  }

  private static ExitCode compare(List<ComparisonInputDisk> members, Console console)
      throws IOException {
    long sectors = members.stream().mapToLong(m -> m.superblock().size()).min().orElseThrow();
    long bytes = sectors * SectorRange.SECTOR_BYTES;
    RangeSet<Long> dirty = TreeRangeSet.create();
    for (ComparisonInputDisk member : members) {
      addDirtySectors(member, dirty, console);
    }
    Env env = Env.system();
    var comparison =
        new DiskComparison(
            members.stream().map(ComparisonInputDisk::data).toList(), bytes, env.io());
    DiskComparison.Result result;
    try (ByteProgressDisplay progress = console.progress("compare", bytes, env)) {
      result = comparison.run(progress::update);
    }
    console.print(new ComparisonReport(members, bytes, result, dirty).build());
    return result.identical() ? ExitCode.DONE : ExitCode.FAILED;
  }

  private static void addDirtySectors(
      ComparisonInputDisk member, RangeSet<Long> dirty, Console console) throws IOException {
    try {
      member.addDirtySectors(dirty);
    } catch (DeviceException e) {
      if (e.failure() != IoFailure.MEDIUM) {
        throw e;
      }
      console.note("the bitmap of %s is ignored: %s", member.device().name(), e.getMessage());
    }
  }
}
