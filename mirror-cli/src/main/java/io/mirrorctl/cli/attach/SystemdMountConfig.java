package io.mirrorctl.cli.attach;

import com.google.common.collect.Iterables;
import io.mirrorctl.attach.FileSystemMounter;
import io.mirrorctl.attach.XfsUuidCheck;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.cli.host.SystemdUnitEscaper;
import io.mirrorctl.core.block.SizeLimitedFileIo;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import java.nio.file.DirectoryStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.function.Consumer;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * The systemd configuration that attaches and mounts an array at boot. The configuration has two
 * parts: the options of the service {@code mirrorctl-attach@NAME}, and a mount unit that starts
 * together with the service.
 *
 * <p>The empty mount point is made immutable, so that programs cannot write to the underlying
 * directory when the array is not mounted. An automount could protect the mount point too, but
 * would need a kernel module.
 */
record SystemdMountConfig(HostSystem host, String array) {
  private static final String UNIT_DIRECTORY = "/etc/systemd/system/";

  /** A planned installation: the contents of each file, keyed by path, and the mount point. */
  record Plan(Map<String, String> files, Optional<Path> directory) {
    private static final Pattern OPTIONS = Pattern.compile("(?md)(?<=^Options=).*");

    /** Returns the plan for an XFS clone, which then mounts before or after its original. */
    private Plan forXfs() {
      Map<String, String> changed = new LinkedHashMap<>(files);
      changed.replaceAll((_, text) ->
          OPTIONS
              .matcher(text)
              .replaceAll(
                  options -> Matcher.quoteReplacement(XfsUuidCheck.disabledIn(options.group()))));
      return new Plan(changed, directory);
    }

    /** Returns whether a file has the planned text for any type of file system. */
    private boolean accepts(String file, String text) {
      return text.equals(files.get(file)) || text.equals(forXfs().files.get(file));
    }
  }

  private String service() {
    return "mirrorctl-attach@" + array + ".service";
  }

  private String optionsFile() {
    return "/etc/mirrorctl/attach-" + array + ".env";
  }

  private String header() {
    return "# Written by attach --at-boot. To remove it, run: mirrorctl detach %s --forget\n"
        .formatted(array);
  }

  /** Returns the systemd configuration files that attach an array with the given options. */
  Plan plan(List<String> options, Optional<Path> directory, String mountOptions) {
    // The type keeps a file system that someone creates later from being mounted on all hosts.
    boolean shared = options.contains("--shared=true");
    Map<String, String> files = new LinkedHashMap<>();
    files.put(optionsFile(), header() + SystemdUnitEscaper.arguments("OPTIONS", options));
    directory.ifPresent(path ->
        files.put(
            UNIT_DIRECTORY + SystemdUnitEscaper.mountUnit(path),
            header()
                + """
                [Unit]
                Description=File system on the mirrorctl array %1$s
                Requires=%2$s
                After=%2$s%5$s

                [Mount]
                What=/run/mirrorctl/attach/%1$s/device
                Where=%3$s%6$s
                Options=%4$s
                # Unmounting writes back all cached data, and may have to wait for other hosts to reboot.
                TimeoutSec=10min

                [Install]
                WantedBy=%2$s
                """
                    .formatted(
                        array,
                        service(),
                        SystemdUnitEscaper.value(path.toString()),
                        SystemdUnitEscaper.value(
                            "_netdev,nofail" + (mountOptions.isEmpty() ? "" : "," + mountOptions)),
                        shared ? " o2cb.service dlm.service" : "",
                        shared ? "\nType=" + FileSystemMounter.CLUSTER_TYPES : "")));
    return new Plan(files, directory);
  }

  /**
   * Checks that a plan would not overwrite any existing configuration.
   *
   * @return whether the plan's files are already installed
   */
  boolean check(Plan plan) throws IOException {
    if (!host.runsSystemd()) {
      throw new CommandException(
          ExitCode.FAILED,
          "--at-boot requires systemd, which is not running; have your init system run mirrorctl attach %s --foreground --wait"
              .formatted(array));
    }
    if (plan.directory().isPresent()) {
      checkNotInFstab(plan.directory().get());
    }
    List<String> installed = installedFiles();
    for (String file : Iterables.concat(installed, plan.files().keySet())) {
      if (host.read(file).filter(text -> !plan.accepts(file, text)).isPresent()) {
        throw new CommandException(
            ExitCode.PROTECTED,
            "%s exists with other settings, so it was not overwritten; %s"
                .formatted(
                    file,
                    installed.contains(file)
                        ? "first run mirrorctl detach %s --forget".formatted(array)
                        : "remove it if it is no longer needed"));
      }
    }
    return installed.size() == plan.files().size();
  }

  void checkNotInFstab(Path directory) throws IOException {
    if (isInFstab(directory)) {
      throw new CommandException(
          ExitCode.PROTECTED,
          "/etc/fstab has an entry for %s; remove it, or choose another directory"
              .formatted(directory));
    }
  }

  private boolean isInFstab(Path directory) throws IOException {
    String entry =
        "\\s*[^#\\s]\\S*\\s+"
            + Pattern.quote(directory.toString().replace(" ", "\\040"))
            + "/?\\s.*";
    return host.read("/etc/fstab").orElse("").lines().anyMatch(line -> line.matches(entry));
  }

  /**
   * Installs and starts the units. The array must not already have been attached manually.
   *
   * @param isDuplicate whether the file system is XFS with the UUID of another attachment
   */
  void install(Plan plan, boolean isDuplicate, Consumer<String> notes) throws IOException {
    if (!check(plan)) {
      plan.directory().ifPresent(directory -> protect(directory, notes));
    }
    Plan adapted = isDuplicate ? plan.forXfs() : plan;
    for (Map.Entry<String, String> file : adapted.files().entrySet()) {
      if (!host.read(file.getKey()).equals(Optional.of(file.getValue()))) {
        host.write(file.getKey(), file.getValue(), "rw-r--r--");
        notes.accept("wrote " + file.getKey());
      }
    }
    enable(plan);
  }

  /** Starts the installed units, now and at every boot. */
  void enable(Plan plan) throws IOException {
    List<String> command = new ArrayList<>(List.of("enable", "--now", service()));
    plan.directory().map(SystemdUnitEscaper::mountUnit).ifPresent(command::add);
    host.systemd().run(command.toArray(String[]::new));
  }

  void protect(Path directory, Consumer<String> notes) {
    try {
      host.run("chattr", "+i", directory.toString());
    } catch (IOException e) {
      notes.accept(
          "programs can write to %s while the array is not mounted, because %s"
              .formatted(directory, e.getMessage()));
    }
  }

  /** Returns whether the array will be attached at the next boot. */
  boolean isEnabled() {
    return Files.isSymbolicLink(host.path(UNIT_DIRECTORY + "multi-user.target.wants/" + service()));
  }

  boolean isRunning() throws IOException {
    return host.systemd().isActive(service());
  }

  boolean exists() throws IOException {
    return isEnabled() || !installedFiles().isEmpty();
  }

  /** Reverses {@link #install}. The array must be detached. */
  void remove(Consumer<String> notes) throws IOException {
    host.systemd().run("disable", "--now", service());
    for (String file : installedFiles()) {
      if (file.startsWith(UNIT_DIRECTORY)) {
        host.systemd().run("disable", file.substring(UNIT_DIRECTORY.length()));
        host.read(file)
            .orElse("")
            .lines()
            .filter(line -> line.startsWith("Where="))
            .forEach(
                line -> unprotect(line.substring("Where=".length()).replace("%%", "%"), notes));
      }
      SizeLimitedFileIo.delete(host.path(file));
      notes.accept("removed " + file);
    }
    host.systemd().run("daemon-reload");
  }

  void unprotect(String directory, Consumer<String> notes) {
    try {
      host.run("chattr", "-i", directory);
    } catch (IOException e) {
      notes.accept(e.getMessage());
    }
  }

  List<String> installedFiles() throws IOException {
    List<String> candidates = new ArrayList<>(List.of(optionsFile()));
    if (Files.isDirectory(host.path(UNIT_DIRECTORY))) {
      try (DirectoryStream<Path> units =
          Files.newDirectoryStream(host.path(UNIT_DIRECTORY), "*.mount")) {
        units.forEach(unit -> candidates.add(UNIT_DIRECTORY + unit.getFileName()));
      }
    }
    List<String> installed = new ArrayList<>();
    for (String file : candidates) {
      if (host.read(file).orElse("").startsWith(header())) {
        installed.add(file);
      }
    }
    return installed;
  }
}
