package io.mirrorctl.cli.command.server;

import com.google.common.util.concurrent.MoreExecutors;
import io.mirrorctl.cli.host.MdadmAutoAssemblyExclusion;
import io.mirrorctl.cli.host.StateDirectory;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.daemon.process.ExportedDiskLocator;
import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.Executor;

/**
 * The part of {@code serve-disk} that finds the configured disk, and keeps the host's records up to
 * date when clients make the disk a member of another array.
 *
 * <p>Threading: any thread.
 */
final class ExportedDiskTracker {
  private final Path configured;
  private final Path disk;
  private final Optional<ExportedDiskLocator> locator;
  private final Console console;
  private final MdadmAutoAssemblyExclusion exclusion;
  private final Executor background = MoreExecutors.newSequentialExecutor(Env.system().io());

  /** The array and device UUIDs of the last superblock. The list is empty for a blank disk. */
  private Optional<List<UUID>> lastSeen = Optional.empty();

  /**
   * Finds the disk.
   *
   * @throws IOException as for {@link ExportedDiskLocator#locate}
   */
  ExportedDiskTracker(Path configured, Console console) throws IOException {
    this.configured = configured;
    this.console = console;
    this.exclusion = MdadmAutoAssemblyExclusion.local(console);
    this.locator = locator();
    this.disk = locator.isPresent() ? locator.get().locate(configured) : configured;
    if (!disk.equals(configured)) {
      console.note("the disk that was exported as %s is now %s", configured, disk);
    }
  }

  private static Optional<ExportedDiskLocator> locator() {
    try {
      return Optional.of(new ExportedDiskLocator(StateDirectory.forCurrentUser(), Env.system()));
    } catch (CommandException e) {
      return Optional.empty(); // A file, or a disk with --state, needs no state directory.
    }
  }

  /** Returns the current path of the disk. */
  Path disk() {
    return disk;
  }

  /** Handles the disk's superblock, when the server starts and after each write to it. */
  synchronized void superblockSeen(Optional<Superblock> superblock) {
    Optional<List<UUID>> seen =
        Optional.of(
            superblock
                .map(found -> List.of(found.setUuid(), found.deviceUuid()))
                .orElse(List.of()));
    if (seen.equals(lastSeen)) {
      return;
    }
    lastSeen = seen;
    try {
      if (locator.isPresent()) {
        var _ = locator.get().record(configured, disk);
      }
    } catch (IOException e) {
      console.note(
          "the identity of %s cannot be recorded, so it may not be found after a reboot: %s; make"
              + " the state directory writable, and restart this server",
          disk, e);
    }
    superblock.ifPresent(
        found -> background.execute(() -> exclusion.excludeInBackground(found.setUuid())));
  }
}
