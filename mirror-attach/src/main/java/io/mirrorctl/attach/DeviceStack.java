package io.mirrorctl.attach;

import io.mirrorctl.core.block.MountPoint;
import io.mirrorctl.node.host.ExternalProgramRunner;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.function.Consumer;
import java.util.stream.Collectors;

/**
 * The device-mapper devices that are stacked on an attached device, such as those of LUKS and LVM.
 * They outlive the attachment, and would keep the next one from being opened under the same names.
 *
 * @param layers the devices, each before those on which it is stacked
 */
public record DeviceStack(List<Layer> layers) {
  /** A device, and its name in {@code /dev/mapper}. */
  public record Layer(Path device, String name) {
    /** The kernel reuses the number of a removed device. */
    private boolean exists() throws IOException {
      return name.equals(nameOf(device));
    }

    private void thaw(Consumer<String> notes) throws IOException {
      new DeviceUnmounter(name, device, notes).thawMounted();
    }
  }

  /** Parses the result of {@link #encode}. */
  public static DeviceStack decode(String text) {
    return new DeviceStack(
        text.lines()
            .map(line -> line.split(" ", 2))
            .map(words -> new Layer(Path.of(words[0]), words[1]))
            .toList());
  }

  /** Returns one line for each layer. */
  public String encode() {
    return layers.stream()
        .map(layer -> layer.device() + " " + layer.name())
        .collect(Collectors.joining("\n"));
  }

  static DeviceStack on(Path device) throws IOException {
    List<Layer> layers = new ArrayList<>();
    collect(device, layers);
    return new DeviceStack(layers.stream().distinct().toList());
  }

  private static void collect(Path device, List<Layer> layers) throws IOException {
    try {
      for (Path part : BlockDeviceBackend.withPartitions(device)) {
        for (Path holder : BlockDeviceBackend.holders(part)) {
          collect(holder, layers);
          String name = nameOf(holder);
          if (!name.isEmpty()) {
            layers.add(new Layer(holder, name));
          }
        }
      }
    } catch (NoSuchFileException _) {
      // A unit that is stopping has removed the device.
    }
  }

  private static String nameOf(Path device) throws IOException {
    try {
      return Files.readString(BlockDeviceBackend.sysfsPath(device, "dm/name")).strip();
    } catch (NoSuchFileException _) {
      return "";
    }
  }

  /** Returns the devices that still exist. */
  List<Path> devices() throws IOException {
    List<Path> found = new ArrayList<>();
    for (Layer layer : layers) {
      if (layer.exists()) {
        found.add(layer.device());
      }
    }
    return found;
  }

  /** Writes back the file systems and the caches of the layers. */
  void sync() throws IOException {
    for (Path device : devices()) {
      DeviceSyncer.sync(device);
    }
  }

  /** Thaws the file systems of the layers. */
  void thaw(Consumer<String> notes) throws IOException {
    for (Layer layer : layers) {
      if (layer.exists()) {
        layer.thaw(notes);
      }
    }
  }

  /** Unmounts and removes the layers that are not in use. */
  void close(Consumer<String> notes) {
    remove(List.of(), "--retry", notes);
  }

  /** Removes the layers of a failed device, and kills the programs that still use them. */
  public void discard(Consumer<String> notes) throws IOException {
    try {
      DeviceRelease.usersOf(devices()).forEach(ProcessHandle::destroyForcibly);
    } catch (NoSuchFileException _) {
      // The units have removed a layer meanwhile, so its users have ended.
    }
    remove(List.of("--lazy"), "--deferred", notes);
  }

  private void remove(List<String> unmountOptions, String removeOption, Consumer<String> notes) {
    for (Layer layer : layers) {
      try {
        if (layer.exists()) {
          layer.thaw(notes); // A frozen file system would outlive its mount, and hold the layer.
          for (MountPoint mount : BlockDeviceBackend.mounts(layer.device())) {
            unmount(mount, unmountOptions);
          }
          ExternalProgramRunner.run("dmsetup", "remove", removeOption, "--", layer.name());
        }
      } catch (IOException e) {
        notes.accept("cannot remove /dev/mapper/%s: %s".formatted(layer.name(), e.getMessage()));
      }
    }
  }

  /** Spares a mount with another file system over or inside it, which would be removed too. */
  private static void unmount(MountPoint mount, List<String> options) throws IOException {
    List<MountPoint> all = MountPoint.all();
    if (all.contains(mount) && mount.obstacles(all).isEmpty()) {
      List<String> command = new ArrayList<>(List.of("umount"));
      command.addAll(options);
      command.add(mount.path().toString());
      ExternalProgramRunner.run(command.toArray(String[]::new));
    }
  }
}
