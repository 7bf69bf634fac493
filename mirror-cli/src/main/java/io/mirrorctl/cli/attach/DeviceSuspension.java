package io.mirrorctl.cli.attach;

import io.mirrorctl.attach.AttachmentStateRecord;
import io.mirrorctl.attach.SavedMount;
import io.mirrorctl.attach.SuspendedAttachment.Device;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.cli.host.SystemdUnitEscaper;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.CommandFailure;
import io.mirrorctl.node.host.SystemdUnit;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.function.Consumer;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/**
 * Stops and restores an attachment without failover, its mounts, and the services that require
 * them. Both directions skip what has been done, so that they can follow any interruption.
 */
record DeviceSuspension(HostSystem host, String array, Consumer<String> notes, Env env) {
  /** The limit for starting the attachment's unit, which would wait for a node indefinitely. */
  private static final Duration ATTACH_TIMEOUT = Duration.ofMinutes(2);

  /** The dependencies along which systemd propagates a stop. */
  private static final List<String> DEPENDENTS = List.of("RequiredBy", "BoundBy", "ConsistsOf");

  /** The dependencies on units without which a unit is of no use. */
  private static final List<String> REQUIREMENTS =
      List.of("Requires", "Requisite", "BindsTo", "PartOf", "Triggers");

  private static final String REQUIRED_PATHS = "RequiresMountsFor";

  /** An element of a list from systemctl, which quotes it as a shell would need it. */
  private static final Pattern WORD = Pattern.compile("\"((?:[^\"\\\\]|\\\\.)*)\"|\\S+");

  /** Describes an attachment, including what an interrupted command has already stopped. */
  Device inspect(AttachmentStateRecord attached, Optional<Device> earlier) throws IOException {
    Device now = Device.of(attached);
    Map<String, SavedMount> mounts = new LinkedHashMap<>();
    Set<String> services = new LinkedHashSet<>(activeDependents(now));
    for (Device device : List.of(earlier.orElse(now), now)) {
      device.mounts().forEach(mount -> mounts.put(mount.directory(), mount));
      services.addAll(device.services());
    }
    return new Device(
        now.config(), now.unit(), List.copyOf(mounts.values()), List.copyOf(services));
  }

  private List<String> activeDependents(Device device) throws IOException {
    List<String> next = new ArrayList<>(device.unit().stream().toList());
    device.mounts().forEach(mount -> unitOf(Path.of(mount.directory())).ifPresent(next::add));
    Set<String> seen = new HashSet<>(next);
    List<String> found = new ArrayList<>();
    for (boolean isRoot = true; !next.isEmpty(); isRoot = false) {
      List<SystemdUnit> units = host.systemd().show(next, DEPENDENTS.toArray(String[]::new));
      next.clear();
      for (SystemdUnit unit : units.stream().filter(SystemdUnit::isActive).toList()) {
        if (!isRoot) {
          found.add(unit.name());
        }
        // Targets such as remote-fs.target require a mount, but do not use it.
        String types = isRoot ? "service|socket|timer|path" : "service|socket|timer|path|target";
        for (String dependency : DEPENDENTS) {
          for (String name : unit.units(dependency)) {
            if (name.matches(".*\\.(" + types + ")") && seen.add(name)) {
              next.add(name);
            }
          }
        }
      }
    }
    return found;
  }

  private Optional<String> unitOf(Path directory) {
    try {
      return host.runsSystemd()
          ? Optional.of(SystemdUnitEscaper.mountUnit(directory))
          : Optional.empty();
    } catch (IllegalArgumentException _) {
      return Optional.empty(); // The path is too long for a unit.
    }
  }

  void suspend(Device device) throws IOException, InterruptedException {
    apply("stop", device.services());
    Optional<AttachmentStateRecord> attached = AttachmentStateRecord.find(array);
    if (attached.isPresent()) {
      attached.get().detach(false, notes, env);
    }
  }

  /**
   * Attaches the array, and restores every mount and service that can be restored.
   *
   * @return what is still missing, and why
   * @throws IOException if the array cannot be attached
   */
  List<String> restore(Device device) throws IOException, InterruptedException {
    if (AttachmentStateRecord.find(array).isEmpty()) {
      if (device.unit().isPresent()) {
        // A command that was killed may have left the unit active without its device.
        host.systemd().runWithin(ATTACH_TIMEOUT, "restart", device.unit().get());
      } else {
        new AttachmentStarter(notes, env).startInBackground(device.request(array));
      }
    }
    AttachmentStateRecord attached =
        AttachmentStateRecord.find(array)
            .filter(one -> one.device().isPresent())
            .orElseThrow(() -> new IOException("the device is being removed"));
    return restoreUsers(
        device,
        new Mounter() {
          @Override
          public boolean isMounted(Path directory) throws IOException {
            return attached.mounts().contains(directory);
          }

          @Override
          public void mount(SavedMount mount) throws IOException {
            mount.mount(attached, notes);
          }
        });
  }

  /** The mounts of the attached device. */
  interface Mounter {
    boolean isMounted(Path directory) throws IOException;

    void mount(SavedMount mount) throws IOException;
  }

  /** Implements {@link #restore} for a device that exists. */
  List<String> restoreUsers(Device device, Mounter mounter) throws IOException {
    List<String> failures = new ArrayList<>();
    List<Path> missing = new ArrayList<>();
    for (SavedMount mount : device.mounts()) {
      Path directory = Path.of(mount.directory());
      if (mounter.isMounted(directory)) {
        continue;
      }
      // Without its source, a bind mount would show the directory beneath the mount point.
      Optional<String> failure =
          missing.stream().filter(mount::needs).findFirst().map(other -> "it needs " + other);
      if (failure.isEmpty()) {
        failure = tryMount(device, mount, mounter);
      }
      if (failure.isPresent()) {
        missing.add(directory);
        failures.add("%s is not mounted, because %s".formatted(directory, failure.get()));
      }
    }
    failures.addAll(startServices(device.services(), missing));
    return failures;
  }

  /** Returns the reason if the mount fails. */
  private Optional<String> tryMount(Device device, SavedMount mount, Mounter mounter) {
    try {
      Optional<String> unit = device.unit().flatMap(_ -> unitOf(Path.of(mount.directory())));
      if (unit.isPresent() && !host.systemd().property(unit.get(), "FragmentPath").isEmpty()) {
        apply("start", List.of(unit.get()));
      } else {
        mounter.mount(mount);
      }
      return Optional.empty();
    } catch (IOException e) {
      return Optional.of(CommandFailure.of(e).text());
    }
  }

  /** Starts the services that need none of the missing mounts, and returns the failures. */
  private List<String> startServices(List<String> names, List<Path> missing) throws IOException {
    List<SystemdUnit> services = new ArrayList<>();
    String[] properties =
        Stream.concat(Stream.of("LoadState", REQUIRED_PATHS), REQUIREMENTS.stream())
            .toArray(String[]::new);
    for (SystemdUnit unit : host.systemd().show(names, properties)) {
      if (unit.get("LoadState").equals("loaded")) {
        services.add(unit);
      } else {
        notes.accept(unit.name() + " stays stopped, because it was transient or has been removed");
      }
    }
    List<String> failures = new ArrayList<>();
    for (Path directory : missing) {
      for (SystemdUnit unit : usersOf(directory, services)) {
        services.remove(unit);
        failures.add("%s stays stopped, because it needs %s".formatted(unit.name(), directory));
      }
    }
    try {
      // systemctl starts the other units even if one fails.
      apply("start", services.stream().map(SystemdUnit::name).toList());
    } catch (IOException e) {
      failures.add(CommandFailure.of(e).text());
    }
    return failures;
  }

  /**
   * Returns the services that need a mount, directly or through each other. systemd itself would
   * start some of them, because it enforces {@code RequiresMountsFor} only for a configured mount.
   */
  private List<SystemdUnit> usersOf(Path directory, List<SystemdUnit> services) {
    Set<String> down = new HashSet<>(unitOf(directory).stream().toList());
    int known;
    do {
      known = down.size();
      for (SystemdUnit unit : services) {
        if (requiredPaths(unit).anyMatch(path -> path.startsWith(directory))
            || REQUIREMENTS.stream()
                .flatMap(property -> unit.units(property).stream())
                .anyMatch(down::contains)) {
          down.add(unit.name());
        }
      }
    } while (down.size() > known);
    return services.stream().filter(unit -> down.contains(unit.name())).toList();
  }

  private static Stream<Path> requiredPaths(SystemdUnit unit) {
    return WORD.matcher(unit.get(REQUIRED_PATHS))
        .results()
        .map(word ->
            word.group(1) == null ? word.group() : word.group(1).replaceAll("\\\\(.)", "$1"))
        .map(Path::of);
  }

  private void apply(String action, List<String> units) throws IOException {
    if (!units.isEmpty()) {
      host.systemd()
          .run(Stream.concat(Stream.of(action, "--"), units.stream()).toArray(String[]::new));
    }
  }
}
