package io.mirrorctl.cli.command.disk;

import io.mirrorctl.cli.command.base.DiskSubcommand;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.array.internal.ownership.InUseDiskGuard;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.SuperblockErasure;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.disks.OpenDiskSet;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import picocli.CommandLine.Command;
import picocli.CommandLine.Mixin;
import picocli.CommandLine.Option;
import picocli.CommandLine.Parameters;

/** The {@code zero-superblock} command, which erases the md superblocks of disks. */
@Command(
    name = "zero-superblock",
    description = {
      "Erase the md superblocks of disks.",
      "The array can no longer be assembled from these disks, although their data and"
          + " bitmaps are not erased. Damaged superblocks are erased too. If any of the"
          + " disks is in use, the command changes nothing and exits with status 4."
    })
public final class ZeroSuperblockCommand extends DiskSubcommand {
  @Parameters(arity = "1..*", paramLabel = "DISK", description = "File, block device or NBD URL.")
  private List<String> disks;

  @Option(
      names = "--force",
      description =
          "Overwrite the superblock location even if no superblock is found. Any other"
              + " data at that location is lost.")
  private boolean force;

  @Mixin private DryRunOption dryRun;

  @Override
  protected ExitCode run(Console console) throws IOException {
    try (OpenDiskSet open = OpenDiskSet.openForOverwrite(disks(), distinctDisks(disks))) {
      List<List<SectorRange>> locations = new ArrayList<>();
      for (BlockDevice device : open.devices()) {
        locations.add(findSuperblocks(device));
        InUseDiskGuard.check(device, Env.system());
      }
      List<CommandOutputReport> reports = new ArrayList<>();
      for (int i = 0; i < locations.size(); i++) {
        reports.add(erase(open.devices().get(i), locations.get(i), !dryRun.isGiven()));
      }
      console.print(reports);
      return ExitCode.DONE;
    }
  }

  private List<SectorRange> findSuperblocks(BlockDevice device) throws IOException {
    List<SectorRange> locations = new ArrayList<>(SuperblockErasure.find(device));
    SectorRange defaultLocation = SuperblockErasure.defaultLocation();
    boolean defaultFits =
        device.sizeBytes() >= defaultLocation.startBytes() + defaultLocation.lengthBytes();
    if (force && defaultFits && !locations.contains(defaultLocation)) {
      locations.add(defaultLocation);
    }
    if (locations.isEmpty()) {
      throw new CommandException(
          ExitCode.FAILED, device.name() + ": no md superblock; nothing was changed on any disk");
    }
    return locations;
  }

  private static CommandOutputReport erase(
      BlockDevice device, List<SectorRange> locations, boolean apply) throws IOException {
    if (apply) {
      for (SectorRange location : locations) {
        SuperblockErasure.erase(device, location);
      }
    }
    List<Long> sectors = locations.stream().map(SectorRange::start).toList();
    return CommandOutputReport.builder()
        .data("path", device.name())
        .data("erasedSectors", sectors)
        .data("dryRun", !apply)
        .line(
            "%s%s: superblock %s (sector %s)"
                .formatted(
                    apply ? "" : "dry run: ",
                    device.name(),
                    apply ? "overwritten" : "would be overwritten",
                    join(sectors)))
        .build();
  }

  private static String join(List<Long> sectors) {
    return String.join(", ", sectors.stream().map(String::valueOf).toList());
  }
}
