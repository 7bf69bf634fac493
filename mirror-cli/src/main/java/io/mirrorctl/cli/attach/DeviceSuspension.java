package io.mirrorctl.cli.attach;

import io.mirrorctl.attach.AttachmentStateRecord;
import io.mirrorctl.attach.SavedMount;
import io.mirrorctl.attach.SuspendedAttachment.Device;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.cli.host.SystemdUnitEscaper;
import io.mirrorctl.core.env.Env;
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
    device.mounts().forEach(mount -> unitOf(mount).ifPresent(next::add));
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

  private Optional<String> unitOf(SavedMount mount) {
    try {
      return host.runsSystemd()
          ? Optional.of(SystemdUnitEscaper.mountUnit(Path.of(mount.directory())))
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

  void restore(Device device) throws IOException, InterruptedException {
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
    for (SavedMount mount : device.mounts()) {
      if (attached.mounts().contains(Path.of(mount.directory()))) {
        continue;
      }
      Optional<String> unit = device.unit().flatMap(_ -> unitOf(mount));
      if (unit.isPresent() && !host.systemd().property(unit.get(), "FragmentPath").isEmpty()) {
        apply("start", List.of(unit.get()));
      } else {
        mount.mount(attached.device().orElseThrow());
      }
    }
    List<String> services = new ArrayList<>();
    for (SystemdUnit unit : host.systemd().show(device.services(), "LoadState")) {
      if (unit.get("LoadState").equals("loaded")) {
        services.add(unit.name());
      } else {
        notes.accept(unit.name() + " stays stopped, because it was transient or has been removed");
      }
    }
    apply("start", services);
  }

  private void apply(String action, List<String> units) throws IOException {
    if (!units.isEmpty()) {
      host.systemd()
          .run(Stream.concat(Stream.of(action, "--"), units.stream()).toArray(String[]::new));
    }
  }
}
