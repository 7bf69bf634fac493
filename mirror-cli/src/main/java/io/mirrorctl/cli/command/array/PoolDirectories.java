package io.mirrorctl.cli.command.array;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.block.OpenDirectory;
import io.mirrorctl.core.copy.SnapshotCopy;
import io.mirrorctl.core.copy.SnapshotReader;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.ImageFileName;
import io.mirrorctl.core.pool.SnapshotId;
import io.mirrorctl.node.daemon.SnapshotName;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.stream.Collectors;

/**
 * Finds a snapshot in the directories of pools, by the names of its files. This needs no node, no
 * marker and no write access, so it works on the last disk of a cluster.
 */
final class PoolDirectories {
  private PoolDirectories() {}

  /** Opens the snapshot with a name, or with a UUID in place of the part after the {@code @}. */
  static SnapshotReader open(List<Path> directories, SnapshotName name) throws IOException {
    List<SnapshotId> all = new ArrayList<>();
    for (Path path : directories) {
      try (OpenDirectory directory = OpenDirectory.open(path)) {
        directory.entries().stream()
            .flatMap(entry -> ImageFileName.tryParse(entry).stream())
            .filter(file -> file.equals(ImageFileName.image(file.snapshot())))
            .map(ImageFileName::snapshot)
            .forEach(all::add);
      }
    }
    List<SnapshotId> found =
        all.stream()
            .filter(id -> id.volume().equals(name.volume()))
            .filter(id -> id.name().equals(name.name()) || id.uuid().toString().equals(name.name()))
            .distinct()
            .toList();
    String where = directories.stream().map(Path::toString).collect(Collectors.joining(" or "));
    if (found.isEmpty()) {
      List<String> others = all.stream().map(SnapshotId::label).distinct().sorted().toList();
      throw ArrayException.failed(
          "there is no snapshot %s in %s; %s"
              .formatted(
                  name,
                  where,
                  others.isEmpty()
                      ? "name the directory in which the pool's disk is mounted"
                      : "the snapshots there are " + String.join(", ", others)));
    }
    if (found.size() > 1) {
      throw ArrayException.failed(
          "several snapshots in %s are named %s; name one of %s"
              .formatted(
                  where,
                  name,
                  found.stream()
                      .map(id -> id.volume() + "@" + id.uuid())
                      .collect(Collectors.joining(", "))));
    }
    SnapshotId id = found.getFirst();
    return new SnapshotReader(
        id,
        directories.stream()
            .map(directory -> directory.toAbsolutePath().resolve(id.imageFileName()))
            .filter(Files::exists)
            .map(image ->
                new SnapshotCopy(
                    image.toString(),
                    () -> FileDevice.open(image, new DeviceAccess.ReadOnly()),
                    () ->
                        FileDevice.open(
                            image.resolveSibling(id.manifestFileName()),
                            new DeviceAccess.ReadOnly())))
            .toList(),
        Env.system());
  }
}
