package io.mirrorctl.volume.state;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.pool.PoolFile;
import io.mirrorctl.core.pool.PoolStatus;
import io.mirrorctl.core.pool.PoolSuccession;
import io.mirrorctl.volume.state.VolumeReport.PoolState;
import java.util.Comparator;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.stream.Stream;

/**
 * The latest listings of all pools, and the conclusions that can be drawn from them. An unavailable
 * pool is never treated as empty.
 *
 * @param all the pools, in the order of their labels
 */
public record PoolListings(List<PoolState> all) {
  /** Returns the pool with a UUID, and prefers an available one if several hosts announce it. */
  public Optional<PoolState> find(UUID pool) {
    return all.stream()
        .filter(state -> state.pool().uuid().equals(pool))
        .min(Comparator.comparing(state -> state.status().isEmpty()));
  }

  /** Returns the pool that an operator has named as {@code HOST:POOL}. */
  public PoolState labelled(String label) throws ArrayException {
    List<String> labels = all.stream().map(state -> state.pool().label()).toList();
    if (!labels.contains(label)) {
      throw ArrayException.failed(
          "there is no pool %s; %s"
              .formatted(
                  label,
                  labels.isEmpty()
                      ? "add one with mirrorctl setup --pool DISK"
                      : "the pools are " + String.join(", ", labels)));
    }
    return all.get(labels.indexOf(label));
  }

  /**
   * Returns {@code HOST:POOL}, {@code former HOST:POOL} for a pool that this one has replaced, or
   * the UUID of an unknown pool. Labels serve as keys, so a pool never gets that of its successor.
   */
  public String label(UUID pool) {
    return find(pool)
        .map(state -> state.pool().label())
        .or(() ->
            all.stream()
                .filter(state -> PoolSuccession.hasReplaced(state.pool().uuid(), pool))
                .findFirst()
                .map(state -> "former " + state.pool().label()))
        .orElse(pool.toString());
  }

  /** Returns the name by which operators refer to a file. */
  public String describe(VolumeFile file) {
    return label(file.pool()) + "/" + file.name();
  }

  /** Returns the listing of a pool, if exactly one available pool shows its UUID. */
  public Optional<PoolStatus> usable(UUID pool) {
    return find(pool).filter(state -> !state.duplicate()).flatMap(PoolState::status);
  }

  /** Returns a file's entry in the listing of a usable pool. */
  public Optional<PoolFile> listed(VolumeFile file) {
    return usable(file.pool()).flatMap(status -> status.file(file.fileName()));
  }

  /** Returns the path or URL of a file, if its pool is known and is not a duplicate. */
  public Optional<String> location(VolumeFile file) {
    return find(file.pool())
        .filter(state -> !state.duplicate())
        .map(state -> state.pool().pool().location(file.fileName()));
  }

  /** Returns the files of all available pools. */
  public Stream<VolumeFile> files() {
    return all.stream()
        .flatMap(state ->
            state.status().stream()
                .flatMap(status -> status.files().stream())
                .map(file -> VolumeFile.of(state.pool().uuid(), file.name())))
        .distinct();
  }

  /** Returns the files with final names that no record lists. */
  public List<VolumeFile> unclaimedMembers(VolumeRecords.View records) {
    Set<VolumeFile> claimed = records.claimedFiles();
    return files().filter(file -> !claimed.contains(file) && !file.fileName().temporary()).toList();
  }

  /** Returns why nothing can be created or removed in a pool, as a clause that names the pool. */
  public static Optional<String> obstacle(PoolState state) {
    String label = state.pool().label();
    if (state.duplicate()) {
      return Optional.of(label + " has the same UUID as another pool");
    }
    return state.status().isPresent()
        ? Optional.empty()
        : Optional.of(
            label + " is unavailable" + state.failure().map(" (%s)"::formatted).orElse(""));
  }
}
