package io.mirrorctl.cli.setup;

import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.core.block.ShellQuoter;
import io.mirrorctl.core.pool.ReflinkDefect;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;

/**
 * Finds the properties of a host that endanger its pools. A new pool is refused in an unsafe
 * directory, and {@code upgrade} protects the pools that earlier releases have accepted in one.
 */
public final class PoolRisks {
  private static final int WRITABLE_BY_GROUP = 0020;
  private static final int STICKY = 01000;

  /** The first rule for a path wins, so this file sorts before the others. */
  private static final String EXCLUSIONS = "/etc/tmpfiles.d/00-mirrorctl-pools.conf";

  private PoolRisks() {}

  /** Returns the warnings for the pools that {@code setup} has configured. */
  public static List<String> find(HostSystem host) throws IOException {
    return find(host, configured(host));
  }

  private static HostPools configured(HostSystem host) throws IOException {
    return SetupState.load(host).map(state -> state.settings().pools()).orElse(HostPools.NONE);
  }

  /**
   * Refuses an upgrade while a pool has a risk that {@link #excludeFromCleaning} cannot remove.
   *
   * @throws CommandException with the remedy
   */
  public static void checkUpgrade(HostSystem host) throws IOException {
    for (HostPools.Entry pool : inDirectories(configured(host))) {
      Path directory = Path.of(pool.directory());
      Optional<String> risk = ofParents(directory);
      if (risk.isEmpty()) {
        risk =
            TmpfilesRules.read(host)
                .excluding(directory)
                .findDeleting(directory, Path.of(pool.mountPoint()))
                .map(rule -> describe(rule, directory));
      }
      if (risk.isPresent()) {
        throw new CommandException(
            ExitCode.PROTECTED,
            "nothing was changed, because the pool %s is at risk: %s. Then repeat this command"
                .formatted(pool.name(), risk.get()));
      }
    }
  }

  /**
   * Keeps systemd-tmpfiles from deleting old files in pools, and returns the file if it changed.
   */
  public static Optional<String> excludeFromCleaning(HostSystem host, boolean dryRun)
      throws IOException {
    var added = new StringBuilder();
    for (HostPools.Entry pool : inDirectories(configured(host))) {
      Path directory = Path.of(pool.directory());
      if (TmpfilesRules.read(host)
          .findDeleting(directory, Path.of(pool.mountPoint()))
          .isPresent()) {
        added.append(TmpfilesRules.exclusionOf(directory));
      }
    }
    if (added.isEmpty()) {
      return Optional.empty();
    }
    if (!dryRun) {
      String before = host.read(EXCLUSIONS).orElse("# Written by \"mirrorctl upgrade\".");
      host.write(EXCLUSIONS, before.stripTrailing() + "\n" + added, "rw-r--r--");
    }
    return Optional.of(EXCLUSIONS);
  }

  /**
   * Returns the available pools that have no disk of their own. In a dry run, they are unmarked.
   */
  private static List<HostPools.Entry> inDirectories(HostPools pools) throws IOException {
    List<HostPools.Entry> found = new ArrayList<>();
    for (HostPools.Entry pool : pools.entries()) {
      Path directory = Path.of(pool.directory());
      if (pool.disk().isEmpty() && PoolPreparer.holdsInTime(() -> Files.isDirectory(directory))) {
        found.add(pool);
      }
    }
    return found;
  }

  static List<String> find(HostSystem host, HostPools pools) throws IOException {
    List<String> warnings = new ArrayList<>();
    if (!pools.entries().isEmpty()) {
      ofKernel(host).ifPresent(warnings::add);
    }
    for (HostPools.Entry pool : inDirectories(pools)) {
      ofDirectory(host, Path.of(pool.directory()), Path.of(pool.mountPoint()))
          .ifPresent(risk ->
              warnings.add("the pool %s is at risk, because %s".formatted(pool.name(), risk)));
    }
    return warnings;
  }

  /** Returns why a directory could lose its files, and what to do about it. */
  static Optional<String> ofDirectory(HostSystem host, Path directory, Path mountPoint)
      throws IOException {
    Optional<String> replaceable = ofParents(directory);
    return replaceable.isPresent()
        ? replaceable
        : TmpfilesRules.read(host)
            .findDeleting(directory, mountPoint)
            .map(rule -> describe(rule, directory));
  }

  private static Optional<String> ofParents(Path directory) throws IOException {
    for (Path parent = directory.getParent(); parent != null; parent = parent.getParent()) {
      // An access control list that lets another user write also sets the group's bit.
      int mode = (int) Files.getAttribute(parent, "unix:mode");
      if ((mode & (WRITABLE_BY_GROUP | STICKY)) == WRITABLE_BY_GROUP) {
        return Optional.of(
            "%s is writable by its group, whose members could replace the pool; run chmod go-w %s"
                .formatted(parent, ShellQuoter.quote(parent.toString())));
      }
    }
    return Optional.empty();
  }

  private static String describe(TmpfilesRules.Rule rule, Path directory) {
    return "systemd-tmpfiles deletes files in %s, as %s specifies; use a directory in /srv for the pool, or %s"
        .formatted(
            rule.path(),
            rule.file(),
            rule.ignoresExclusions()
                ? "create /etc/tmpfiles.d/%s without that rule".formatted(rule.file().getFileName())
                : "add the line \"%s\" to %s"
                    .formatted(
                        TmpfilesRules.exclusionOf(directory).lines().findFirst().orElseThrow(),
                        EXCLUSIONS));
  }

  /** Returns a warning if the running kernel predates a fix that snapshots depend on. */
  static Optional<String> ofKernel(HostSystem host) throws IOException {
    return ReflinkDefect.of(kernelValue(host, "osrelease"), kernelValue(host, "version"))
        .map(defect -> "this host's pools refuse snapshots, because " + defect);
  }

  private static String kernelValue(HostSystem host, String name) throws IOException {
    Path file = host.path("/proc/sys/kernel/" + name);
    return Files.isReadable(file) ? String.join("", Files.readAllLines(file)) : "";
  }
}
