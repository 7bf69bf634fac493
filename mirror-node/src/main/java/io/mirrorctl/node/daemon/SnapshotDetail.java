package io.mirrorctl.node.daemon;

import com.fasterxml.jackson.annotation.JsonIgnoreProperties;
import io.mirrorctl.core.env.Api;
import io.mirrorctl.core.pool.SnapshotId;
import java.time.Instant;
import java.util.Collection;
import java.util.List;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.UUID;

/**
 * A snapshot of a volume. It outlives the volume, whose name may since have been used again.
 *
 * @param name {@code VOLUME@NAME}
 * @param time when the snapshot was taken
 * @param state {@link #CREATING}, {@link #READY}, {@link #UNAVAILABLE}, {@link #LOST} or {@link
 *     #DELETING}
 * @param recorded false if the snapshot's record was lost, so that only its files describe it
 */
@Api
@JsonIgnoreProperties(ignoreUnknown = true)
public record SnapshotDetail(
    String name,
    String volume,
    UUID uuid,
    Instant time,
    long sizeBytes,
    int sectorBytes,
    String state,
    boolean recorded,
    List<Copy> copies) {
  /** The snapshot is not complete yet. */
  public static final String CREATING = "creating";

  /** The snapshot is complete, and at least one copy is present. */
  public static final String READY = "ready";

  /** The snapshot is complete, but its remaining copies are in unavailable pools. */
  public static final String UNAVAILABLE = "unavailable";

  /** All copies are missing. */
  public static final String LOST = "lost";

  /** The snapshot has been deleted, but some of its files remain. */
  public static final String DELETING = "deleting";

  /** All states of a snapshot. */
  public static final List<String> STATES = List.of(CREATING, READY, UNAVAILABLE, LOST, DELETING);

  public SnapshotDetail {
    copies = List.copyOf(copies);
  }

  /**
   * One image of a snapshot.
   *
   * @param pool {@code HOST:POOL}, or the UUID of a pool that has been removed
   * @param host the pool's host, unless the pool has been removed
   * @param path the path of the raw image on that host, if the pool is available
   * @param state {@link #PRESENT}, {@link #PENDING}, {@link #UNAVAILABLE} or {@link #MISSING}
   * @param addedBytes the space that the image can retain beyond the previous snapshot of its
   *     volume in that pool, if the pool has measured it. Its deletion can free less
   * @param damaged whether the copy is present, and a check or a reader has found damage in it
   */
  @JsonIgnoreProperties(ignoreUnknown = true)
  public record Copy(
      String pool,
      Optional<String> host,
      Optional<String> path,
      String state,
      OptionalLong addedBytes,
      boolean damaged) {
    /** The pool is available, and has the image. */
    public static final String PRESENT = "present";

    /** The image is being made, or this node has not seen it yet. */
    public static final String PENDING = "pending";

    /** The pool is unavailable. */
    public static final String UNAVAILABLE = "unavailable";

    /** The pool lacks the image, or has been removed. */
    public static final String MISSING = "missing";

    /** Creates a copy without known damage. */
    public Copy(
        String pool,
        Optional<String> host,
        Optional<String> path,
        String state,
        OptionalLong addedBytes) {
      this(pool, host, path, state, addedBytes, false);
    }

    /** Creates a copy whose space is unknown. */
    public Copy(String pool, Optional<String> host, Optional<String> path, String state) {
      this(pool, host, path, state, OptionalLong.empty());
    }

    /** Returns whether the copy can be read now. */
    public boolean present() {
      return state.equals(PRESENT);
    }

    /** Returns whether the copy is known to be lost. */
    public boolean missing() {
      return state.equals(MISSING);
    }
  }

  /** Returns whether a schedule has taken the snapshot, and may therefore delete it. */
  public boolean scheduled() {
    return SnapshotId.isScheduled(uuid);
  }

  /** Returns whether the snapshot has been completed, and has not been deleted. */
  public boolean finished() {
    return !state.equals(CREATING) && !state.equals(DELETING);
  }

  /** Returns whether a finished snapshot has a copy in a pool, even if that is unavailable. */
  public boolean hasCopyIn(String pool) {
    return finished() && copies.stream().anyMatch(one -> one.pool().equals(pool) && !one.missing());
  }

  /**
   * Returns whether the given pools have a copy, and no other pool is known to have an intact one.
   */
  public boolean dependsOn(Collection<String> pools) {
    return pools.stream().anyMatch(this::hasCopyIn)
        && copies.stream()
            .noneMatch(copy -> copy.present() && !copy.damaged() && !pools.contains(copy.pool()));
  }
}
