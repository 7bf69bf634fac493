package io.mirrorctl.cli.setup;

import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.cli.host.MdadmAutoAssemblyExclusion;
import io.mirrorctl.cli.host.StateDirectory;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.daemon.disks.DiskOpener;
import io.mirrorctl.node.daemon.process.ExportedDiskLocator;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.function.Consumer;

/**
 * The steps of {@code setup} that ensure that a disk server finds its disk, and finds it unused.
 *
 * @param notes receives notes for the operator
 */
record DiskExportPreparer(HostSystem host, boolean dryRun, Consumer<String> notes) {
  /** Returns whether the path currently refers to the disk of the export. */
  boolean isAt(HostSetupSettings.Export export, Path path) throws IOException {
    Path current;
    try {
      current = locator().locate(Path.of(export.path()));
    } catch (CommandException e) {
      return false; // The exported disk is missing.
    }
    return Files.exists(current) && Files.isSameFile(current, path);
  }

  /**
   * Makes mdadm ignore the array on a disk, if there is one. This must precede opening the disk for
   * writing, because closing it makes udev run mdadm.
   */
  void excludeFromMd(Path disk) {
    if (!dryRun && MdadmAutoAssemblyExclusion.isBlockDevice(disk.toString())) {
      var exclusion = new MdadmAutoAssemblyExclusion(host, notes);
      if (exclusion.managesHost()) { // Otherwise, the disk server adds the exclusion.
        DiskOpener.DEFAULT
            .readSuperblock(disk.toString())
            .ifPresent(superblock -> exclusion.exclude(superblock.setUuid()));
      }
    }
  }

  /** Records the identities of newly exported disks. */
  void record(List<HostSetupSettings.Export> added) throws IOException {
    for (HostSetupSettings.Export export : added) {
      Path disk = Path.of(export.path());
      if (!dryRun && !locator().record(disk, disk)) {
        notes.accept(
            ("the name %s may change at a reboot, and the disk has no link in /dev/disk/by-id or"
                    + " by-path; until it is a member of an array, it is recognized only by its"
                    + " name and size")
                .formatted(disk));
      }
    }
  }

  /** Deletes the records of the previous exports whose paths are no longer in use. */
  void forgetExcept(List<HostSetupSettings.Export> previous, List<HostSetupSettings.Export> kept)
      throws IOException {
    for (HostSetupSettings.Export export : previous) {
      if (!dryRun && kept.stream().noneMatch(other -> other.path().equals(export.path()))) {
        locator().forget(Path.of(export.path()));
      }
    }
  }

  private ExportedDiskLocator locator() throws CommandException {
    return new ExportedDiskLocator(StateDirectory.forServices(host), Env.system());
  }
}
