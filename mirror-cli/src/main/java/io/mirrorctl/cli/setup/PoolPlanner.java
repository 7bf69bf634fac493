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
import io.mirrorctl.core.pool.PoolSuccession;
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
    checkArgument(
        options.replacedPool.isPresent() == options.replacement.isPresent(),
        "--replace-pool and --with require each other, as in --replace-pool sdb --with /dev/sdd");
    options.removedPools.forEach(name -> pools.remove(named(name)));
    if (options.replacedPool.isPresent()) {
      replace(
          named(options.replacedPool.get()),
          options.replacement.orElseThrow().toAbsolutePath().normalize());
    }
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

  private Entry named(String name) {
    Optional<Entry> found =
        pools.stream()
            .filter(pool ->
                List.of(pool.name(), settings.name() + ":" + pool.name(), pool.directory())
                    .contains(name))
            .findFirst();
    checkArgument(
        found.isPresent(),
        "this host has no pool %s; its pools are %s",
        name,
        pools.stream().map(Entry::name).toList());
    return found.get();
  }

  private void add(Path path) throws IOException {
    if (Files.isDirectory(path)) {
      addDirectory(path);
      return;
    }
    checkDisk(path, "--pool");
    Optional<Entry> dead = predecessorOf(path);
    if (dead.isPresent()) {
      replace(dead.get(), path);
    } else {
      addDisk(path);
    }
  }

  /** Returns the dead pool whose disk has been swapped for the blank one at a path. */
  private Optional<Entry> predecessorOf(Path path) throws IOException {
    new PoolStorageCheck(host).checkDisk(path);
    Optional<UUID> found = new PoolDisk(host, path).findPool();
    for (Entry old : previous.entries()) {
      if (old.disk().isPresent()
          && pools.contains(old)
          && !isPlanned(path)
          && found.stream().allMatch(successorOf(old, path)::equals)
          && (isSameFile(old.mountSource().orElseThrow(), path)
              || (path.endsWith(old.name()) && !PoolPreparer.hasDisk(old)))
          && !PoolPreparer.isAlive(old)) {
        return Optional.of(old);
      }
    }
    return Optional.empty();
  }

  /** Derives the new UUID, so that a repeated command recognizes the pool of an interrupted one. */
  private static UUID successorOf(Entry old, Path path) {
    return PoolSuccession.successorOf(old.uuid(), path.toString());
  }

  private void replace(Entry old, Path path) throws IOException {
    if (PoolPreparer.isAlive(old)) {
      throw new CommandException(
          ExitCode.PROTECTED,
          "the pool %1$s works, so it is not replaced; to retire it, add a pool with mirrorctl setup --pool DISK, and run mirrorctl replace --pool %2$s:%1$s --wait. To finish an interrupted replacement, run mirrorctl setup"
              .formatted(old.name(), settings.name()));
    }
    boolean isDirectory = Files.isDirectory(path);
    if (!isDirectory) {
      checkDisk(path, "--with");
    }
    UUID uuid = successorOf(old, path);
    Optional<UUID> found =
        isDirectory
            ? PoolMarker.read(path).map(PoolMarker::uuid)
            : new PoolDisk(host, path).findPool();
    if (found.isPresent()
        && (!found.get().equals(uuid) || pools.stream().anyMatch(one -> one.uuid().equals(uuid)))) {
      throw new CommandException(
          ExitCode.PROTECTED,
          found.get().equals(old.uuid())
              ? "%s still holds the pool %s; choose a blank disk, or try this one again with mirrorctl setup"
                  .formatted(path, old.name())
              : "%s holds another pool; choose a blank disk or an empty directory".formatted(path));
    }
    int index = pools.indexOf(old);
    pools.remove(index);
    if (isDirectory) {
      checkArgument(
          !path.toRealPath().startsWith(HostPools.MOUNT_ROOT),
          "%s is where setup mounts disks; pass the new disk itself, or another directory",
          path);
      addDirectory(path);
    } else {
      addDisk(path);
    }
    Entry added = pools.removeLast();
    checkArgument(
        !isDirectory
            || !Path.of(added.directory()).startsWith(old.mountPoint())
            || Path.of(added.mountPoint()).startsWith(old.mountPoint()),
        "nothing is mounted at %s, so the new pool would fill the file system %s; mount the new disk there, or choose another directory",
        old.mountPoint(),
        added.mountPoint());
    String mount = HostPools.MOUNT_ROOT + "/" + old.name();
    pools.add(
        index,
        new Entry(
            old.name(),
            uuid,
            isDirectory ? added.directory() : mount,
            isDirectory ? added.mountPoint() : mount,
            added.disk(),
            old.port()));
  }

  private static void checkDisk(Path path, String option) {
    checkArgument(
        MdadmAutoAssemblyExclusion.isBlockDevice(path.toString()),
        "%s %s; %s takes a blank disk or an empty directory",
        path,
        Files.exists(path) ? "is neither a disk nor a directory" : "does not exist",
        option);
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
            "%s is the pool %s, but does not have that pool's marker; mount its disk. If the pool is lost, run mirrorctl setup --replace-pool %2$s --with DIRECTORY"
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
    if (isPlanned(path)
        || pools.stream().anyMatch(other -> found.equals(Optional.of(other.uuid())))) {
      return;
    }
    for (Entry other : pools) {
      // Otherwise, two units would mount this disk.
      checkArgument(
          other.disk().isEmpty() || !isSameFile(other.mountSource().orElseThrow(), path),
          "the pool %s is mounted from %s, but that is another disk now; first replace that pool with --replace-pool %s --with DISK, or remove it with --remove-pool",
          other.name(),
          path,
          other.name());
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

  /** Returns whether an earlier option has made a disk a pool. */
  private boolean isPlanned(Path disk) throws IOException {
    for (Entry pool : pools) {
      if (!previous.entries().contains(pool)
          && pool.disk().isPresent()
          && isSameFile(pool.disk().get().path(), disk)) {
        return true;
      }
    }
    return false;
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
