package io.mirrorctl.cli.attach;

import static java.util.stream.Collectors.joining;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.attach.SavedMount;
import io.mirrorctl.attach.SuspendedAttachment.Device;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Restores mounts and services on a simulated host, on which some of them fail. */
class DeviceSuspensionTest {
  @TempDir Path root;

  /** The dependencies of each service, as systemctl shows them. */
  private final Map<String, String> services = new LinkedHashMap<>();

  private final Set<String> mountUnits = new HashSet<>();

  /** The directories and units that fail. */
  private final Set<String> broken = new HashSet<>();

  /** The directories and units that have been restored. */
  private final List<String> restored = new ArrayList<>();

  private static SavedMount mount(String directory) {
    return new SavedMount(directory, "", "ext4", "", Optional.empty());
  }

  private static SavedMount bind(String source, String directory) {
    return new SavedMount(directory, "", "ext4", "rw", Optional.of(source));
  }

  private void start(List<String> names) throws IOException {
    names.stream().filter(name -> !broken.contains(name)).forEach(restored::add);
    if (names.stream().anyMatch(broken::contains)) {
      throw new IOException("it has failed");
    }
  }

  private String systemctl(List<String> command) throws IOException {
    if (command.contains("FragmentPath")) {
      return mountUnits.contains(command.getLast()) ? "/etc/fstab" : "";
    }
    List<String> units = command.subList(command.indexOf("--") + 1, command.size());
    if (command.contains("start")) {
      start(units);
      return "";
    }
    return units.stream()
        .map(unit -> "Id=%s\nLoadState=loaded\n%s".formatted(unit, services.get(unit)))
        .collect(joining("\n\n"));
  }

  private List<String> restore(SavedMount... mounts) throws IOException {
    Files.createDirectories(root.resolve("run/systemd/system"));
    var device =
        new Device(
            "", Optional.of("attach.service"), List.of(mounts), List.copyOf(services.keySet()));
    return new DeviceSuspension(new HostSystem(root, this::systemctl), "db", _ -> {}, Env.system())
        .restoreUsers(
            device,
            new DeviceSuspension.Mounter() {
              @Override
              public boolean isMounted(Path directory) {
                return restored.contains(directory.toString());
              }

              @Override
              public void mount(SavedMount mount) throws IOException {
                start(List.of(mount.directory()));
              }
            });
  }

  @Test
  void aMissingMountStopsOnlyTheServicesThatNeedIt() throws IOException {
    broken.add("/new data");
    services.put("indirect.service", "Requires=sysinit.target path.service");
    services.put("path.service", "RequiresMountsFor=/data \"/new data/db\"");
    services.put("bound.service", "BindsTo=\"new\\\\x20data.mount\"");
    services.put("other.service", "Requires=data.mount\nRequiresMountsFor=\"/new data2\"");

    assertThat(restore(mount("/data"), bind("/data/new", "/new data"), bind("/data/old", "/old")))
        .containsExactly(
            "/new data is not mounted, because it has failed",
            "indirect.service stays stopped, because it needs /new data",
            "path.service stays stopped, because it needs /new data",
            "bound.service stays stopped, because it needs /new data");
    assertThat(restored).containsExactly("/data", "/old", "other.service");
  }

  @Test
  void nothingIsMountedFromOrBeneathAMissingMount() throws IOException {
    mountUnits.add("a.mount");
    broken.add("a.mount");

    assertThat(restore(mount("/a"), bind("/a", "/bound"), mount("/a/inner"), mount("/ab")))
        .containsExactly(
            "/a is not mounted, because it has failed",
            "/bound is not mounted, because it needs /a",
            "/a/inner is not mounted, because it needs /a");
    assertThat(restored).containsExactly("/ab");
  }

  @Test
  void aMountThatTheUserHasMadeReleasesItsServices() throws IOException {
    broken.add("/data");
    restored.add("/data");
    services.put("db.service", "RequiresMountsFor=/data");

    assertThat(restore(mount("/data"))).isEmpty();
    assertThat(restored).containsExactly("/data", "db.service");
  }

  @Test
  void aFailedServiceIsReported() throws IOException {
    broken.add("db.service");
    services.put("db.service", "Requires=");

    assertThat(restore(mount("/data"))).containsExactly("it has failed");
  }
}
