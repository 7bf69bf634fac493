package io.mirrorctl.volume.space;

import static java.util.stream.Collectors.groupingBy;
import static java.util.stream.Collectors.mapping;
import static java.util.stream.Collectors.toList;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.env.ByteSize;
import io.mirrorctl.core.pool.PoolStatus;
import io.mirrorctl.volume.state.PoolListings;
import io.mirrorctl.volume.state.VolumeFile;
import io.mirrorctl.volume.state.VolumeRecord;
import io.mirrorctl.volume.state.VolumeRecord.Copy;
import io.mirrorctl.volume.state.VolumeRecord.State;
import io.mirrorctl.volume.state.VolumeRecord.Trash;
import io.mirrorctl.volume.state.VolumeRecords;
import io.mirrorctl.volume.state.VolumeReport.PoolState;
import io.mirrorctl.volume.state.VolumeRequest;
import java.util.ArrayList;
import java.util.Collection;
import java.util.Collections;
import java.util.Comparator;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.function.Function;
import java.util.function.Predicate;
import java.util.stream.Stream;

/**
 * Chooses the pools for new files. It prefers the pools with the most unpromised space, and never
 * puts two copies of a volume on one host or, without a cluster, on one disk. All methods are pure
 * functions.
 *
 * @param records the records, whose files count as promised even before they exist
 * @param clustered whether the hosts form a cluster
 */
public record Placement(PoolListings pools, VolumeRecords.View records, boolean clustered) {
  /**
   * The number of files from a volume's failed replacements at which a pool gets no further one.
   */
  private static final int MAX_DISCARDED_FILES = 2;

  /**
   * What a pool must accept.
   *
   * @param sectorBytes the volume's sector size, or 0 if it adapts to the pools
   * @param lackOfRoom returns why an available pool has no room for the data, as a clause
   */
  public record Need(
      long fileBytes, int sectorBytes, Function<PoolState, Optional<String>> lackOfRoom) {}

  /**
   * Chooses the pools of a new volume.
   *
   * @param preferred the pools to try first, even before those of the request's preferred host
   * @param minMembers the number of pools that suffices if there are too few for the request
   */
  public List<PoolState> forNewVolume(
      VolumeRequest request, Need need, Set<UUID> preferred, int minMembers) throws ArrayException {
    List<PoolState> chosen = new ArrayList<>();
    for (String label : request.pools()) {
      PoolState pool = named(label, need);
      if (chosen.contains(pool)) {
        throw ArrayException.failed(
            "%s is named twice, but each copy needs a pool of its own".formatted(label));
      }
      chosen.add(pool);
    }
    List<String> obstacles = new ArrayList<>();
    List<PoolState> candidates = new ArrayList<>(byFreeSpace());
    candidates.sort(
        Comparator.comparing(
            pool -> !request.preferredHost().equals(Optional.of(pool.pool().host()))));
    candidates.sort(Comparator.comparing(pool -> !preferred.contains(pool.pool().uuid())));
    for (PoolState pool : candidates) {
      if (chosen.size() < request.members()) {
        obstacle(pool, need)
            .or(() -> conflict(pool, chosen))
            .ifPresentOrElse(obstacles::add, () -> chosen.add(pool));
      }
    }
    if (chosen.size() < minMembers) {
      throw tooFewPools(request.name(), minMembers, chosen.size(), obstacles);
    }
    return chosen;
  }

  /** Returns the unpromised space of each pool that accepts new files, by host. */
  public Collection<List<Long>> freeBytesByHost() {
    return pools.all().stream()
        .filter(pool -> obstacle(pool, new Need(0, 0, _ -> Optional.empty())).isEmpty())
        .collect(groupingBy(pool -> pool.pool().host(), mapping(this::freeBytes, toList())))
        .values();
  }

  private ArrayException tooFewPools(String name, int needed, int found, List<String> obstacles) {
    if (pools.all().isEmpty()) {
      return ArrayException.failed(
              "%s cannot be placed, because there are no pools; add one with mirrorctl setup --pool DISK, or name the disks of the array"
                  .formatted(name))
          .exceeding(ArrayException.Limit.CAPACITY);
    }
    return ArrayException.failed(
            "%s needs %s, but %s%s; add a pool with mirrorctl setup --pool DISK, free space in one, or choose a smaller --size or fewer --members"
                .formatted(
                    name,
                    needed == 1
                        ? "a pool"
                        : "%d pools on different %s"
                            .formatted(needed, clustered ? "hosts" : "disks"),
                    found == 0
                        ? "none can take a copy"
                        : "only %d can take a copy".formatted(found),
                    obstacles.isEmpty() ? "" : ": " + String.join(", and ", obstacles)))
        .exceeding(ArrayException.Limit.CAPACITY);
  }

  /** Returns a pool that an operator has chosen. It may share a host or disk with other copies. */
  public PoolState named(String label, Need need) throws ArrayException {
    PoolState pool = pools.labelled(label);
    Optional<String> obstacle = obstacle(pool, need);
    if (obstacle.isPresent()) {
      throw ArrayException.failed(obstacle.get() + "; choose another pool");
    }
    return pool;
  }

  /**
   * Chooses the pool for the replacement of a file.
   *
   * @param isSpent whether the old file will not be re-added although its disk is sound. Its own
   *     pool is then the last choice
   * @param failedPools the pools in which earlier attempts have failed, the most recent one last
   * @param isFailedAttempt tests whether a file in the trash counts as left from such an attempt
   * @throws ArrayException if no pool is eligible; the message is a clause that gives the reasons
   */
  public PoolState forReplacement(
      VolumeRecord volume,
      VolumeFile old,
      boolean isSpent,
      Need need,
      List<UUID> failedPools,
      Predicate<Trash> isFailedAttempt)
      throws ArrayException {
    List<PoolState> staying =
        volume.memberFiles().stream()
            .filter(file -> !file.equals(old) && volume.replacementOf(file).isEmpty())
            .flatMap(file -> pools.find(file.pool()).stream())
            .toList();
    List<PoolState> candidates = new ArrayList<>(byFreeSpace());
    candidates.removeAll(staying);
    // A pool that has lost the file, but is available, can take a new one.
    candidates.removeIf(pool ->
        pool.pool().uuid().equals(old.pool())
            && (pool.status().isEmpty() || (pools.listed(old).isPresent() && !isSpent)));
    candidates.sort(Comparator.comparingLong(pool -> discardedFiles(volume, pool).count()));
    candidates.sort(Comparator.comparing(pool -> isSpent && pool.pool().uuid().equals(old.pool())));
    candidates.sort(Comparator.comparingInt(pool -> failedPools.indexOf(pool.pool().uuid())));
    List<String> obstacles = new ArrayList<>();
    for (PoolState pool : candidates) {
      Optional<String> obstacle = obstacle(pool, need).or(() -> conflict(pool, staying));
      if (obstacle.isEmpty()
          && discardedFiles(volume, pool).filter(isFailedAttempt).count() < MAX_DISCARDED_FILES) {
        return pool;
      }
      obstacles.add(
          obstacle.orElse(pool.pool().label() + " already holds discarded files of this volume"));
    }
    throw ArrayException.failed(
        obstacles.isEmpty()
            ? "no other pool exists"
            : "no other pool can take a copy: " + String.join(", and ", obstacles));
  }

  /**
   * Chooses a pool for a further copy of a snapshot that has no volume.
   *
   * @param preferred the pools to try first
   */
  public Optional<PoolState> forSnapshot(List<UUID> holders, Set<UUID> preferred) {
    List<PoolState> staying = holders.stream().flatMap(pool -> pools.find(pool).stream()).toList();
    return byFreeSpace().stream()
        .filter(pool -> !holders.contains(pool.pool().uuid()) && conflict(pool, staying).isEmpty())
        .filter(pool -> obstacle(pool, new Need(0, 0, _ -> Optional.empty())).isEmpty())
        .filter(pool -> pool.status().filter(PoolStatus::reflinks).isPresent())
        .min(Comparator.comparing(pool -> !preferred.contains(pool.pool().uuid())));
  }

  private static Stream<Trash> discardedFiles(VolumeRecord volume, PoolState pool) {
    return volume.trash().stream().filter(entry -> entry.file().pool().equals(pool.pool().uuid()));
  }

  private List<PoolState> byFreeSpace() {
    Map<PoolState, Long> free = new LinkedHashMap<>();
    pools.all().forEach(pool -> free.put(pool, freeBytes(pool)));
    return free.entrySet().stream()
        .sorted(Map.Entry.<PoolState, Long>comparingByValue().reversed())
        .map(Map.Entry::getKey)
        .toList();
  }

  /** Returns the unpromised space of a pool, less the files that other nodes are creating in it. */
  private long freeBytes(PoolState pool) {
    if (pool.status().isEmpty()) {
      return 0;
    }
    PoolStatus status = pool.status().get();
    long free = status.space().unpromisedBytes();
    for (VolumeRecord record : records.all()) {
      for (Copy copy : record.files()) {
        if (copy.file().pool().equals(pool.pool().uuid())
            && (record.state() == State.CREATING || copy.replaces().isPresent())
            && status.file(copy.file().fileName()).isEmpty()
            && status.file(copy.file().fileName().asTemporary()).isEmpty()) {
          free -= record.sizeBytes();
        }
      }
    }
    return Math.max(0, free);
  }

  private Optional<String> obstacle(PoolState pool, Need need) {
    Optional<String> unusable = PoolListings.obstacle(pool);
    if (unusable.isPresent()) {
      return unusable;
    }
    String label = pool.pool().label();
    PoolStatus status = pool.status().orElseThrow();
    if (pool.drained()) {
      return Optional.of(label + " takes no files since replace --pool was run for it");
    }
    if (clustered && need.sectorBytes() != 0 && status.sectorBytes() > need.sectorBytes()) {
      return Optional.of(
          "%s has sectors of %d bytes, and the volume has sectors of %d"
              .formatted(label, status.sectorBytes(), need.sectorBytes()));
    }
    return lackOfSpace(pool, need.fileBytes()).or(() -> need.lackOfRoom().apply(pool));
  }

  /** Returns why an available pool cannot promise further space, as a clause. */
  public Optional<String> lackOfSpace(PoolState pool, long bytes) {
    long free = freeBytes(pool);
    return bytes <= free
        ? Optional.empty()
        : Optional.of(
            "%s has %s of unpromised space instead of %s"
                .formatted(pool.pool().label(), ByteSize.format(free), ByteSize.format(bytes)));
  }

  private Optional<String> conflict(PoolState pool, List<PoolState> others) {
    return others.stream()
        .filter(other ->
            clustered
                ? other.pool().host().equals(pool.pool().host())
                : !Collections.disjoint(disksOf(other), disksOf(pool)))
        .findFirst()
        .map(other ->
            "%s is on the same %s as %s"
                .formatted(pool.pool().label(), clustered ? "host" : "disk", other.pool().label()));
  }

  private static List<String> disksOf(PoolState pool) {
    return pool.status().map(PoolStatus::disks).orElse(List.of());
  }
}
