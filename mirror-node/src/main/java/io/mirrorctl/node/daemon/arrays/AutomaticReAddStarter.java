package io.mirrorctl.node.daemon.arrays;

import io.mirrorctl.cluster.ClusterArray;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.readd.DiskId;
import io.mirrorctl.core.readd.DiskLocator;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.disks.DiskOpener;
import io.mirrorctl.node.daemon.disks.DiskSearchPatterns;
import io.mirrorctl.node.daemon.disks.MemberDiskScanner;
import io.mirrorctl.node.daemon.disks.OpenDiskSet;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Stream;

/**
 * The component that starts the automatic re-add of failed members for each array of a node. It
 * gives the re-add task access to the node's disks.
 */
public final class AutomaticReAddStarter {
  /**
   * The minimum interval between searches for a disk. A search reads every configured disk, so it
   * runs less often than the check of the disk's last known address.
   */
  private static final long SEARCH_INTERVAL_MILLIS = 30_000;

  private final NodeConfig config;
  private final RunningArrayRegistry arrays;
  private final DiskOpener disks;
  private final MemberDiskScanner scanner;
  private final Env env;

  public AutomaticReAddStarter(
      NodeConfig config,
      RunningArrayRegistry arrays,
      DiskOpener disks,
      MemberDiskScanner scanner,
      Env env) {
    this.config = config;
    this.arrays = arrays;
    this.disks = disks;
    this.scanner = scanner;
    this.env = env;
  }

  /** Starts the automatic re-add for an array that has just been assembled. */
  public void startFor(RunningArray array) {
    if (!array.mirror().isReadOnly()) {
      array.mirror().reAdd().start(new Locator(array), config.autoReAdd());
    }
  }

  /** Deletes this node's failure record of an array that no longer exists. */
  public void erase(UUID array) throws IOException {
    arrays.failureRecords().erase(array);
  }

  private final class Locator implements DiskLocator {
    private final RunningArray array;

    /** Whether the array is a volume, whose members are searched for only in the pools. */
    private final boolean isVolume;

    private final Map<UUID, Long> searchedAt = new ConcurrentHashMap<>();

    /** The listed disks that the array started without, and that have not responded since. */
    private final Set<String> unread = ConcurrentHashMap.newKeySet();

    Locator(RunningArray array) {
      this.array = array;
      this.isVolume = array.isVolume();
      (isVolume ? Stream.<String>empty() : candidates())
          .filter(name -> NbdUri.hasNbdScheme(name) || !DiskSearchPatterns.hasWildcard(name))
          .filter(name -> !array.hasDisk(name) && !array.isOmitted(name))
          .forEach(unread::add);
    }

    private Stream<String> candidates() {
      return isVolume
          ? arrays.volumes().files(array.uuid()).stream().filter(disks::isAvailable)
          : Stream.concat(array.request().disks().stream(), config.scan().disks().stream());
    }

    @Override
    public boolean isOmitted(String name) {
      return array.isOmitted(name);
    }

    @Override
    public List<DiskId> findListedSpares() {
      List<DiskId> spares = new ArrayList<>();
      for (String name : List.copyOf(unread)) {
        try (BlockDevice device = disks.open(name, new DeviceAccess.ReadOnly())) {
          DiskOpener.readSuperblock(device)
              .filter(own -> own.setUuid().equals(array.uuid()) && !own.isActive())
              .filter(own -> !own.devRoles().isEmpty())
              .ifPresent(own -> spares.add(DiskId.of(own, name)));
          unread.remove(name);
        } catch (IOException stillAbsent) {
          // The next call tries again.
        }
      }
      return spares;
    }

    @Override
    public Optional<DiskId> probe(DiskId disk) {
      if (isVolume) {
        // A file that has moved to the trash must not return, whatever its superblock says.
        return firstMatch(candidates(), disk);
      }
      if (disk.isIdentified()) {
        return readIfMatching(disk.name(), disk).or(() -> searchIfDue(disk));
      }
      return firstMatch(candidates(), disk);
    }

    /**
     * Looks for a disk that the operator deliberately excluded when starting the array. The result
     * is empty for a disk that the assemble request included but that was unavailable at the time.
     */
    @Override
    public Optional<DiskId> findExcluded(DiskId disk) {
      return probe(disk)
          .filter(found ->
              isVolume
                  ? array.isOmitted(found.name())
                  : !array.wasAssemblyCandidate(found.name(), scanner));
    }

    /**
     * Searches for a disk under other names, unless the last search was too recent. This lets the
     * node find a disk whose device name has changed. A matching regular file is probably a copy of
     * the disk, so the search ignores the file unless the configuration names it.
     */
    private Optional<DiskId> searchIfDue(DiskId disk) {
      Long last = searchedAt.get(disk.uuid());
      if (last != null && env.millis() - last < SEARCH_INTERVAL_MILLIS) {
        return Optional.empty();
      }
      searchedAt.put(disk.uuid(), env.millis());
      return firstMatch(
              array.request().disks().stream().filter(name -> !name.equals(disk.name())), disk)
          .or(() ->
              scanner
                  .find(disk.uuid())
                  .filter(name ->
                      config.scan().disks().contains(name) || !Files.isRegularFile(Path.of(name)))
                  .flatMap(name -> readIfMatching(name, disk)));
    }

    private Optional<DiskId> firstMatch(Stream<String> names, DiskId disk) {
      List<String> inUse = array.nonFaultyDisks();
      return names
          .distinct()
          .filter(name -> !inUse.contains(name))
          .flatMap(name -> readIfMatching(name, disk).stream())
          .findFirst();
    }

    private Optional<DiskId> readIfMatching(String name, DiskId wanted) {
      return disks
          .readSuperblock(name)
          .filter(superblock -> superblock.setUuid().equals(array.uuid()))
          .map(superblock -> DiskId.of(superblock, name))
          .filter(wanted::matches);
    }

    @Override
    public void open(String name, DiskLocator.Action action) throws IOException {
      Optional<ClusterArray> shared = array.shared();
      if (shared.isPresent()) {
        openAndApply(name, disk -> shared.get().admit(disk, action));
        return;
      }
      try {
        array.applyChange(() -> openAndApply(name, action));
      } catch (InterruptedException e) {
        Thread.currentThread().interrupt();
        throw new InterruptedIOException("interrupted while re-adding " + name);
      }
    }

    private void openAndApply(String name, DiskLocator.Action action) throws IOException {
      BlockDevice disk = arrays.openFor(array, name, false);
      try {
        action.accept(disk);
      } catch (IOException | RuntimeException | Error e) {
        OpenDiskSet.closeAfterFailure(disk, e);
        throw e;
      }
    }
  }
}
