package io.mirrorctl.cli.upgrade;

import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.core.block.ShellQuoter;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.host.SystemdUnit;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import java.util.stream.Stream;

/**
 * Checks the steps that a package performs automatically, but that the operator has to perform for
 * an archive.
 *
 * @param home the directory of the running program
 */
record InstallationCheck(HostSystem host, Path home) {
  private static final String LAUNCHER = "/usr/bin/mirrorctl";
  private static final String UNITS = "/etc/systemd/system";
  private static final String GENERATORS = "/etc/systemd/system-generators";
  private static final String UDEV_RULES = "/etc/udev/rules.d";

  /** Checks that this program is the installed one, which the unit would run after a restart. */
  void checkLauncher(SystemdUnit unit) throws IOException {
    if (!ServiceUnits.command(host, unit).map(List::getFirst).equals(Optional.of(LAUNCHER))) {
      return;
    }
    Path link = host.path(LAUNCHER);
    // In a checkout, the program is in a subdirectory of the module that has the launcher.
    if (Files.notExists(link)
        || !home.toRealPath().startsWith(link.toRealPath().resolve("../..").normalize())) {
      throw new CommandException(
          ExitCode.USAGE,
          ("%1$s runs %2$s, which is not this program, so nothing was restarted; run %2$s upgrade."
                  + " To switch to this archive, first run ln -sfn %3$s/bin/mirrorctl /usr/bin/")
              .formatted(unit.name(), LAUNCHER, quote(home)));
    }
  }

  /** Checks that units which were copied from an archive are those of this version. */
  void checkCopiedUnits() throws IOException {
    if (!Files.isDirectory(home.resolve("systemd"))
        || !Files.isRegularFile(host.path(UNITS + "/mirrorctl@.service"))) {
      return;
    }
    checkCopies(home.resolve("systemd"), UNITS);
    checkCopies(home.resolve("systemd-generators"), GENERATORS);
    checkCopies(home.resolve("udev"), UDEV_RULES);
  }

  private void checkCopies(Path originals, String directory) throws IOException {
    try (Stream<Path> files = Files.list(originals)) {
      for (Path original : files.sorted().toList()) {
        String name = directory + "/" + original.getFileName();
        Path copy = host.path(name);
        boolean masked = Files.exists(copy) && !Files.isRegularFile(copy);
        if (!masked && (Files.notExists(copy) || Files.mismatch(original, copy) >= 0)) {
          throw new CommandException(
              ExitCode.USAGE,
              ("%1$s is missing or differs from the file of this version, so nothing was restarted;"
                      + " move your own changes to a drop-in, run cp %2$s/systemd/* %3$s/,"
                      + " install -D -t %4$s %2$s/systemd-generators/* and"
                      + " install -D -m 644 -t %5$s %2$s/udev/*, and repeat this command")
                  .formatted(name, quote(home), UNITS, GENERATORS, UDEV_RULES));
        }
      }
    }
  }

  private static String quote(Path path) {
    return ShellQuoter.quote(path.toString());
  }
}
