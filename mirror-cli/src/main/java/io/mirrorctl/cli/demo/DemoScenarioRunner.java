package io.mirrorctl.cli.demo;

import com.google.common.io.MoreFiles;
import com.google.common.io.RecursiveDeleteOption;
import io.mirrorctl.cli.command.base.ShutdownHook;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.cli.soak.LocalTestServers;
import io.mirrorctl.cli.soak.TestArrayMemberFiles;
import io.mirrorctl.core.block.PrivateFiles;
import io.mirrorctl.core.env.ByteSize;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.CommandFailure;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.process.JavaCommandLine;
import java.io.IOException;
import java.nio.file.FileSystemException;
import java.nio.file.Files;
import java.nio.file.LinkOption;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CountDownLatch;

/**
 * A runner that sets up the disks and nodes for a demo scenario, and removes them afterwards. A
 * failed check in the scenario causes an exception.
 *
 * @param keep the directory in which the disks and the nodes' logs are kept; if empty, these files
 *     are deleted after the run
 */
record DemoScenarioRunner(DemoInputFile input, Optional<Path> keep, Console console) {
  private static final long MIB = 1 << 20;

  /** JVM options that make the nodes start quickly. */
  private static final List<String> JAVA_OPTIONS =
      List.of("-XX:TieredStopAtLevel=1", JavaCommandLine.SERIAL_GC);

  /** A demo scenario. */
  @FunctionalInterface
  interface Scenario {
    /** Runs the scenario, and returns a machine-readable report of its results. */
    CommandOutputReport run(DemoSteps steps) throws IOException, InterruptedException;
  }

  /**
   * Runs a scenario. Afterwards, all processes are stopped, and all files are deleted except those
   * that the user asked to keep.
   *
   * @param nodes the number of nodes that use the mirror
   */
  CommandOutputReport run(int nodes, Scenario scenario) throws IOException, InterruptedException {
    Path scratch = Files.createTempDirectory("mirrorctl-demo-");
    Path directory = keep.orElse(scratch);
    var servers = new LocalTestServers(scratch, JAVA_OPTIONS);
    var hook = new ShutdownHook("mirror-demo-cleaner", () -> clean(servers, scratch));
    try {
      createDirectory(directory);
      checkFreeSpace(directory, input.bytes());
      var disks = new TestArrayMemberFiles(directory, nodes);
      for (Path file : disks.files()) {
        checkAbsent(file);
      }
      for (String node : DemoSteps.NODES) {
        checkAbsent(DemoSteps.log(directory, node));
      }
      return scenario.run(new DemoSteps(disks, servers, directory, console, Env.system()));
    } catch (IOException | RuntimeException | Error e) {
      if (servers.isClosed()) {
        // A signal is terminating this process, so the resulting failures are not reported.
        new CountDownLatch(1).await();
      }
      throw e;
    } finally {
      clean(servers, scratch);
      hook.close();
    }
  }

  private static void createDirectory(Path directory) throws IOException {
    try {
      PrivateFiles.createDirectories(directory);
    } catch (FileSystemException e) {
      throw new CommandException(
          ExitCode.FAILED,
          "cannot create directory %s for the disks: %s; choose another directory with --keep"
              .formatted(directory, CommandFailure.of(e).text()),
          e);
    }
  }

  private static void checkFreeSpace(Path directory, long bytes) throws IOException {
    // Use File instead of FileStore, because a FileStore is not available in a chroot.
    long freeBytes = directory.toFile().getUsableSpace();
    long needed = 2 * bytes + 16 * MIB;
    if (freeBytes < needed) {
      throw new CommandException(
          ExitCode.FAILED,
          "%s has %s free, but the two disks need %s; use a smaller --size, or choose another directory with --keep"
              .formatted(directory, ByteSize.format(freeBytes), ByteSize.format(needed)));
    }
  }

  private static void checkAbsent(Path file) throws IOException {
    if (Files.exists(file, LinkOption.NOFOLLOW_LINKS)) {
      throw new CommandException(
          ExitCode.PROTECTED,
          file + ": the file already exists; choose a new directory with --keep");
    }
  }

  private void clean(LocalTestServers servers, Path scratch) {
    servers.close();
    try {
      if (Files.exists(scratch)) {
        MoreFiles.deleteRecursively(scratch, RecursiveDeleteOption.ALLOW_INSECURE);
      }
    } catch (IOException e) {
      DemoSteps.print(console, "could not remove " + scratch + ": " + e.getMessage());
    }
  }
}
