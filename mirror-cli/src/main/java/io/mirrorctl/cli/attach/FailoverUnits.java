package io.mirrorctl.cli.attach;

import io.mirrorctl.attach.failover.FailoverConfig;
import io.mirrorctl.attach.failover.FailoverDirectory;
import io.mirrorctl.attach.failover.ServiceAddress;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.cli.host.SystemdUnitEscaper;
import io.mirrorctl.core.block.SizeLimitedFileIo;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import java.net.InetAddress;
import java.nio.file.DirectoryNotEmptyException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.function.Consumer;

/**
 * The files that make this host a candidate for an array's failover: the supervisor's
 * configuration, a mount unit, and drop-ins that bind the services to the guard and the guard to
 * the mount.
 */
record FailoverUnits(HostSystem host, String array) {
  private static final String UNIT_DIRECTORY = "/etc/systemd/system/";

  /** The name is the same for all arrays, so that a unit cannot be bound to two of them. */
  private static final String DROP_IN = ".d/mirrorctl-failover.conf";

  private String header() {
    return "# Written by attach --failover. To remove it, run: mirrorctl detach %s --forget\n"
        .formatted(array);
  }

  /** Returns the installed configuration, if there is one. */
  Optional<FailoverConfig> config() throws IOException {
    Optional<String> text = host.read(FailoverConfig.file(array));
    return text.isEmpty()
        ? Optional.empty()
        : Optional.of(FailoverConfig.decode(array, text.get()));
  }

  boolean exists() {
    return Files.exists(host.path(FailoverConfig.file(array)));
  }

  /** Returns another array of this host whose services have the given address. */
  Optional<String> otherArrayWith(InetAddress address) throws IOException {
    for (String other : FailoverConfig.arraysIn(host.path(FailoverConfig.DIRECTORY))) {
      Optional<ServiceAddress> used =
          new FailoverUnits(host, other).config().flatMap(FailoverConfig::address);
      if (!other.equals(array) && used.filter(one -> one.address().equals(address)).isPresent()) {
        return Optional.of("the array " + other);
      }
    }
    return Optional.empty();
  }

  /**
   * Returns the contents of the units and drop-ins, by path.
   *
   * @throws IllegalArgumentException if systemd cannot represent a value
   */
  Map<String, String> plan(FailoverConfig config, String mountOptions) {
    Map<String, String> files = new LinkedHashMap<>();
    config
        .mount()
        .ifPresent(mount -> {
          files.put(UNIT_DIRECTORY + mount.unit(), mountUnit(mount, mountOptions));
          files.put(
              UNIT_DIRECTORY + FailoverConfig.guardUnit(array) + DROP_IN, boundTo(mount.unit()));
        });
    files.putAll(serviceDropIns(config));
    return files;
  }

  private String mountUnit(FailoverConfig.Mount mount, String mountOptions) {
    Path runtime = FailoverDirectory.of(array).path();
    return header()
        + """
        [Unit]
        Description=File system on the mirrorctl array %1$s
        After=%2$s
        # Only the host that holds the array has this file.
        AssertPathExists=%3$s/deadline

        [Mount]
        What=/run/mirrorctl/attach/%1$s/device
        Where=%4$s
        Options=%5$s
        # Unmounting writes back all cached data, and may have to wait for other hosts to reboot.
        TimeoutSec=10min
        """
            .formatted(
                array,
                FailoverConfig.candidateUnit(array),
                runtime,
                SystemdUnitEscaper.value(mount.directory().toString()),
                SystemdUnitEscaper.value(
                    "_netdev,nofail" + (mountOptions.isEmpty() ? "" : "," + mountOptions)));
  }

  private Map<String, String> serviceDropIns(FailoverConfig config) {
    String guard = FailoverConfig.guardUnit(array);
    Path runtime = FailoverDirectory.of(array).path();
    Map<String, String> files = new LinkedHashMap<>();
    for (String unit : config.boundUnits()) {
      files.put(
          UNIT_DIRECTORY + unit + DROP_IN,
          boundTo(guard)
              + (unit.endsWith(".service")
                  ? """

                  [Service]
                  # This distinguishes a stop by an operator from a failure.
                  ExecStopPost=-+/bin/bash %s/guard note-stop %%n
                  """
                      .formatted(runtime)
                  : """
                  # By default, this unit would be ordered before basic.target, which precedes the guard.
                  DefaultDependencies=no
                  """));
    }
    return files;
  }

  /** Returns the mount options that were passed to {@link #plan} for the installed units. */
  Optional<String> mountOptions(FailoverConfig config) throws IOException {
    String prefix = "Options=_netdev,nofail,";
    if (config.mount().isEmpty()) {
      return Optional.empty();
    }
    return host.read(UNIT_DIRECTORY + config.mount().get().unit())
        .orElse("")
        .lines()
        .filter(line -> line.startsWith(prefix))
        .map(line -> line.substring(prefix.length()).replace("%%", "%"))
        .findFirst();
  }

  private String boundTo(String unit) {
    return header() + "[Unit]\nBindsTo=%1$s\nAfter=%1$s\n".formatted(unit);
  }

  /**
   * Checks that a plan would overwrite nothing.
   *
   * @param replaced the files that will be removed first
   */
  void check(FailoverConfig config, Map<String, String> plan, List<String> replaced)
      throws IOException {
    Optional<FailoverConfig> installed = config();
    if (installed.isPresent() && !hasSameSettings(installed.get(), config)) {
      throw new CommandException(
          ExitCode.PROTECTED,
          "this host already has failover for %1$s with other options. To change the units, the address or the health command, see mirrorctl failover --help. For other changes, first run mirrorctl detach %1$s --forget"
              .formatted(array));
    }
    checkFiles(plan, replaced);
  }

  /** Checks that the units of changed settings can be bound to the guard. */
  void checkBindable(FailoverConfig config) throws IOException {
    checkFiles(serviceDropIns(config), installedUnitFiles());
  }

  private void checkFiles(Map<String, String> plan, List<String> replaced) throws IOException {
    for (Map.Entry<String, String> file : plan.entrySet()) {
      Optional<String> text = host.read(file.getKey());
      if (text.isPresent()
          && !text.get().equals(file.getValue())
          && !replaced.contains(file.getKey())) {
        throw otherSettings(file.getKey(), text.get());
      }
    }
  }

  private static boolean hasSameSettings(FailoverConfig a, FailoverConfig b) {
    return a.uuid().equals(b.uuid())
        && a.settings().equals(b.settings())
        && a.via().equals(b.via())
        && a.socket().equals(b.socket())
        && (a.socket().isPresent() || a.nodes().equals(b.nodes()));
  }

  private CommandException otherSettings(String file, String text) {
    if (file.endsWith(DROP_IN) && !text.startsWith(header())) {
      return new CommandException(
          ExitCode.PROTECTED,
          "%s already fails over with another array, which the first line of %s names. A service has one volume, so that its snapshots are consistent; for several file systems, put LVM on that volume"
              .formatted(unitOf(file), file));
    }
    return new CommandException(
        ExitCode.PROTECTED,
        "%s exists with other settings, so it was not overwritten; %s"
            .formatted(
                file,
                text.startsWith(header())
                    ? "first run mirrorctl detach %s --forget".formatted(array)
                    : text.startsWith("# Written by attach ")
                        ? "it belongs to another array, which its first line names"
                        : "remove it if it is no longer needed"));
  }

  /**
   * Writes the files that are missing. The configuration comes first, so that they can be found.
   */
  void write(FailoverConfig config, Map<String, String> plan, Consumer<String> notes)
      throws IOException {
    if (!exists() && config.mount().isPresent()) {
      new SystemdMountConfig(host, array).protect(config.mount().get().directory(), notes);
    }
    store(config, notes);
    for (Map.Entry<String, String> file : plan.entrySet()) {
      write(file.getKey(), file.getValue(), notes);
    }
  }

  void store(FailoverConfig config, Consumer<String> notes) throws IOException {
    write(FailoverConfig.file(array), header() + config.encode(), notes);
  }

  /** Returns the units that have a drop-in which binds them to the guard. */
  List<String> boundUnits() throws IOException {
    return installedUnitFiles().stream()
        .filter(file -> file.endsWith(DROP_IN))
        .map(FailoverUnits::unitOf)
        .filter(unit -> !unit.equals(FailoverConfig.guardUnit(array)))
        .toList();
  }

  private static String unitOf(String dropIn) {
    return dropIn.substring(UNIT_DIRECTORY.length(), dropIn.length() - DROP_IN.length());
  }

  /** Binds exactly the units of a configuration to the guard. */
  void bind(FailoverConfig config, Consumer<String> notes) throws IOException {
    for (Map.Entry<String, String> file : serviceDropIns(config).entrySet()) {
      write(file.getKey(), file.getValue(), notes);
    }
    for (String unit : boundUnits()) {
      if (!config.boundUnits().contains(unit)) {
        delete(UNIT_DIRECTORY + unit + DROP_IN, notes);
      }
    }
    host.systemd().run("daemon-reload");
  }

  private void write(String file, String text, Consumer<String> notes) throws IOException {
    if (!host.read(file).equals(Optional.of(text))) {
      host.write(file, text);
      Files.setPosixFilePermissions(host.path(file), PosixFilePermissions.fromString("rw-r--r--"));
      notes.accept("wrote " + file);
    }
  }

  /** Makes this host a candidate, now and at every boot. */
  void enable() throws IOException {
    host.systemd().run("enable", "--now", FailoverConfig.candidateUnit(array));
  }

  /** Reverses {@link #write} and {@link #enable}. This host must not hold the array. */
  void remove(Consumer<String> notes) throws IOException {
    host.systemd().run("disable", "--now", FailoverConfig.candidateUnit(array));
    for (String file : installedUnitFiles()) {
      Optional<String> where =
          host.read(file).orElse("").lines().filter(line -> line.startsWith("Where=")).findFirst();
      where.ifPresent(line ->
          new SystemdMountConfig(host, array)
              .unprotect(line.substring("Where=".length()).replace("%%", "%"), notes));
      delete(file, notes);
    }
    delete(FailoverConfig.file(array), notes);
    new FailoverDirectory(host.path(FailoverDirectory.of(array).path().toString()))
        .delete(FailoverDirectory.File.NODES);
    host.systemd().run("daemon-reload");
  }

  private void delete(String file, Consumer<String> notes) throws IOException {
    SizeLimitedFileIo.delete(host.path(file));
    notes.accept("removed " + file);
    if (file.endsWith(DROP_IN)) {
      try {
        Files.delete(host.path(file).getParent());
      } catch (DirectoryNotEmptyException e) {
        // The unit has other drop-ins.
      }
    }
  }

  /** The files are found by their first line, so that a damaged configuration can be removed. */
  private List<String> installedUnitFiles() throws IOException {
    List<String> found = new ArrayList<>();
    try (var entries = Files.newDirectoryStream(host.path(UNIT_DIRECTORY), "*.{mount,d}")) {
      for (Path entry : entries) {
        String file =
            UNIT_DIRECTORY + entry.getFileName().toString().replaceFirst("\\.d$", DROP_IN);
        if (Files.isRegularFile(host.path(file))
            && host.read(file).orElse("").startsWith(header())) {
          found.add(file);
        }
      }
    }
    return found;
  }
}
