package io.mirrorctl.cli.setup;

import static com.google.common.base.Preconditions.checkArgument;

import com.google.common.base.Ascii;
import io.mirrorctl.cli.command.base.DurationOptionParser;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.cli.host.MdadmAutoAssemblyExclusion;
import io.mirrorctl.cli.setup.HostPools.Entry;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.PoolMarker;
import io.mirrorctl.core.pool.PoolReserve;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.disks.DiskOpener;
import io.mirrorctl.node.daemon.disks.OpenDiskSet;
import io.mirrorctl.node.daemon.disks.PersistentDeviceNameResolver;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.stream.Stream;

/**
 * The planner that validates the pool options of {@code setup}, and computes the host's pools. It
 * does not modify the host. Invalid options cause an {@link IllegalArgumentException}.
 */
final class PoolPlanner {
  private static final int MAX_NAME_LENGTH = 48;

  private final HostSystem host;
  private final SetupOptions options;
  private final HostSetupSettings settings;
  private final DiskExportPreparer exports;
  private final HostPools previous;
  private final List<Entry> pools;

  /**
   * Creates the planner.
   *
   * @param settings the desired settings apart from the pools
   */
  PoolPlanner(
      SetupOptions options,
      HostSetupSettings settings,
      HostPools previous,
      DiskExportPreparer exports) {
    this.host = exports.host();
    this.options = options;
    this.settings = settings;
    this.exports = exports;
    this.previous = previous;
    this.pools = new ArrayList<>(previous.entries());
  }

  HostPools plan(HostNetwork network) throws IOException {
    checkArgument(
        !settings.witness()
            || (options.pools.isEmpty()
                && options.overcommit.isEmpty()
                && options.replaceAfter.isEmpty()),
        "a witness runs only ZooKeeper, so it has neither pools nor settings for them");
    options.overcommit.ifPresent(factor ->
        checkArgument(
            factor >= 1 && factor <= PoolMarker.MAX_OVERCOMMIT,
            "--overcommit must be a number from 1 to 1000000, such as 2"));
    if (options.replaceAfter.filter(time -> !time.equalsIgnoreCase("off")).isPresent()) {
      var _ = DurationOptionParser.parse("--replace-after", options.replaceAfter.get());
    }
    options.removedPools.forEach(this::remove);
    for (Path typed : options.pools) {
      add(typed.toAbsolutePath().normalize());
    }
    if (settings.cluster().isPresent()) {
      pools.replaceAll(pool -> pool.port() == 0 ? pool.withPort(freePort(network)) : pool);
    }
    return new HostPools(
        pools,
        options.overcommit.or(previous::overcommit),
        options.replaceAfter.or(previous::replaceAfter));
  }

  private void remove(String name) {
    boolean found =
        pools.removeIf(pool ->
            List.of(pool.name(), settings.name() + ":" + pool.name(), pool.directory())
                .contains(name));
    checkArgument(
        found,
        "this host has no pool %s; its pools are %s",
        name,
        pools.stream().map(Entry::name).toList());
  }

  private void add(Path path) throws IOException {
    if (Files.isDirectory(path)) {
      addDirectory(path);
    } else {
      checkArgument(
          MdadmAutoAssemblyExclusion.isBlockDevice(path.toString()),
          "%s %s; --pool takes a blank disk or an empty directory",
          path,
          Files.exists(path) ? "is neither a disk nor a directory" : "does not exist");
      addDisk(path);
    }
  }

  private void addDirectory(Path typed) throws IOException {
    Path directory = typed.toRealPath();
    Optional<UUID> found = PoolMarker.read(directory).map(PoolMarker::uuid);
    for (Entry other : pools) {
      if (directory.equals(Path.of(other.directory()))) {
        if (found.equals(Optional.of(other.uuid())) || !previous.entries().contains(other)) {
          return;
        }
        throw new CommandException(
            ExitCode.PROTECTED,
            "%s is the pool %s, but does not have that pool's marker; mount its disk. If the pool is lost, use another directory, or first run mirrorctl setup --remove-pool %2$s"
                .formatted(directory, other.name()));
      }
      checkArgument(
          !directory.startsWith(other.directory()),
          "%s is inside the pool %s; choose another directory",
          directory,
          other.name());
      checkArgument(
          !found.equals(Optional.of(other.uuid())),
          "%s is a copy of the pool %s, or that pool under another path; to use this path instead, add --remove-pool %s",
          directory,
          other.name(),
          other.name());
    }
    String mountPoint = new PoolStorageCheck(host).checkDirectory(directory);
    if (found.isEmpty()) {
      checkEmpty(directory);
    }
    UUID uuid = found.orElseGet(Env.system()::randomUuid);
    pools.add(
        new Entry(
            freeName(typed, uuid), uuid, directory.toString(), mountPoint, Optional.empty(), 0));
  }

  private static void checkEmpty(Path directory) throws IOException {
    List<String> harmless =
        List.of("lost+found", PoolMarker.FILE_NAME + ".new", PoolReserve.FILE_NAME);
    try (Stream<Path> entries = Files.list(directory)) {
      Optional<Path> other =
          entries.filter(entry -> !harmless.contains(entry.getFileName().toString())).findFirst();
      if (other.isPresent()) {
        throw new CommandException(
            ExitCode.PROTECTED,
            "%s is not a pool, and contains %s; create an empty directory for the pool"
                .formatted(directory, other.get().getFileName()));
      }
    }
  }

  private void addDisk(Path path) throws IOException {
    for (HostSetupSettings.Export export : settings.disks()) {
      checkArgument(
          !exports.isAt(export, path) && !isSameFile(export.path(), path),
          "%s is exported as the whole disk %s, so it cannot be a pool; omit --disk, or first run mirrorctl setup --remove-disk %s",
          path,
          export.name(),
          export.name());
    }
    new PoolStorageCheck(host).checkDisk(path);
    var disk = new PoolDisk(host, path);
    Optional<UUID> found = disk.findPool();
    for (Entry other : pools) {
      boolean isNew = !previous.entries().contains(other);
      if (found.equals(Optional.of(other.uuid()))
          || (isNew && other.disk().isPresent() && isSameFile(other.disk().get().path(), path))) {
        return;
      }
    }
    if (found.isEmpty()) {
      disk.checkFormattable();
    } else if (previous.entries().stream().noneMatch(old -> old.uuid().equals(found.get()))) {
      OpenDiskSet.openForOverwrite(DiskOpener.DEFAULT, List.of(path.toString())).close();
    }
    UUID uuid = found.orElseGet(Env.system()::randomUuid);
    String name = freeName(path, uuid);
    String directory = HostPools.MOUNT_ROOT + "/" + name;
    pools.add(
        new Entry(
            name,
            uuid,
            directory,
            directory,
            Optional.of(
                new HostPools.Disk(
                    PersistentDeviceNameResolver.HOST.preferredName(path.toString()),
                    Files.exists(host.path("/run/udev/control")))),
            0));
  }

  private static boolean isSameFile(String known, Path path) throws IOException {
    return Files.exists(Path.of(known)) && Files.isSameFile(Path.of(known), path);
  }

  /**
   * Returns a name that no disk has, because disks and pools are served by the same unit. Nor does
   * another pool have it, even one that is being removed and may still be mounted.
   */
  private String freeName(Path path, UUID uuid) {
    Stream<Entry> others =
        Stream.concat(pools.stream(), previous.entries().stream())
            .filter(pool -> !pool.uuid().equals(uuid));
    String base =
        String.valueOf(path.getFileName()).replaceAll("[^\\w.-]", "_").replaceFirst("^[_.-]+", "");
    return SetupPlanner.freeName(
        base.isEmpty() ? "pool" : Ascii.truncate(base, MAX_NAME_LENGTH, ""),
        Stream.concat(
                settings.disks().stream().map(HostSetupSettings.Export::name),
                others.map(Entry::name))
            .toList());
  }

  private int freePort(HostNetwork network) {
    int port =
        Stream.concat(settings.disks().stream(), pools.stream().map(Entry::export))
            .mapToInt(export -> export.port() + 1)
            .reduce(ClusterHost.FIRST_DISK_PORT, Math::max);
    while (!network.isPortFree(settings.self().address(), port)) {
      port++;
    }
    return port;
  }
}
