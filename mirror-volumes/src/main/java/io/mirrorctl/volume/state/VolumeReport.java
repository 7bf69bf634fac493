package io.mirrorctl.volume.state;

import io.mirrorctl.core.pool.PoolStatus;
import java.time.Duration;
import java.util.List;
import java.util.Optional;

/**
 * What one node knows about the pools and volumes. The report can be some seconds old.
 *
 * @param pools the pools, in the order of their labels
 * @param volumes the volumes that are ready or being created, in the order of their names
 * @param strayFiles the files that are not members of those volumes
 */
public record VolumeReport(
    List<PoolState> pools, List<Volume> volumes, List<StrayFile> strayFiles) {
  public static final VolumeReport EMPTY = new VolumeReport(List.of(), List.of(), List.of());

  /**
   * One pool.
   *
   * @param status the space and the files, if the pool is available
   * @param failure why the pool is unavailable. It is empty, like the status, until the first
   *     listing has ended or is overdue
   * @param drained whether an operator has run {@code replace --pool}
   * @param duplicate whether another pool shows the same UUID
   * @param lasting whether the pool has been unavailable for longer than a brief error explains
   * @param unreachable whether the pool's server does not answer, so that its disk may be sound
   */
  public record PoolState(
      KnownPool pool,
      Optional<PoolStatus> status,
      Optional<String> failure,
      boolean drained,
      boolean duplicate,
      boolean lasting,
      boolean unreachable) {}

  /**
   * One volume, with the reasons why it is waiting.
   *
   * @param awaitingRetry the files that are about to be tried again after I/O errors
   * @param flawed whether the in-sync copies have errors, so that a lost one may have better data
   * @param claim see {@link VolumeOrigin#claim}
   */
  public record Volume(
      VolumeRecord record,
      List<Wait> waits,
      List<VolumeFile> awaitingRetry,
      boolean flawed,
      Optional<String> claim) {
    /** Creates a volume without known errors. */
    public Volume(VolumeRecord record, List<Wait> waits, Optional<String> claim) {
      this(record, waits, List.of(), false, claim);
    }
  }

  /**
   * Work on a volume that is pending.
   *
   * @param file the file that the wait is about
   * @param remaining the time until the replacement, for {@link WaitKind#REPLACEMENT_DUE}
   * @param detail a human-readable clause without advice
   */
  public record Wait(
      WaitKind kind, Optional<VolumeFile> file, Optional<Duration> remaining, String detail) {
    public static Wait of(WaitKind kind, VolumeFile file, String detail) {
      return new Wait(kind, Optional.of(file), Optional.empty(), detail);
    }
  }

  /** Why a volume is waiting. */
  public enum WaitKind {
    /** An interrupted create needs an unavailable pool. {@code delete} cancels it. */
    CREATE_INTERRUPTED,
    /** An interrupted grow needs all members. */
    GROW_INTERRUPTED,
    /** The file is lost, and is replaced unless it returns first. */
    REPLACEMENT_DUE,
    /** The file is replaced when other rebuilds have finished. */
    REPLACEMENT_QUEUED,
    /** The file is the new copy, and is being rebuilt. */
    REBUILDING,
    /** No pool can take a replacement for the file. */
    NO_ELIGIBLE_POOL,
    /** The file is not replaced automatically. An operator re-adds it, or adds a new one. */
    OPERATOR_NEEDED,
    /** The file is unclaimed, and has this volume's name with another UUID. No node starts it. */
    UNCLAIMED_NAMESAKE,
    /** The last step failed, and is retried. Only the node that attempted it reports this. */
    STEP_FAILED
  }

  /**
   * A file that is not a member of a volume.
   *
   * @param pool {@code HOST:POOL}, or the pool's UUID if the pool is unknown
   * @param sizeBytes the size, or 0 if the pool is unavailable
   * @param reason a human-readable clause without advice
   */
  public record StrayFile(
      String pool, VolumeFile file, long sizeBytes, StrayKind kind, String reason) {}

  /** What becomes of a stray file. */
  public enum StrayKind {
    /** No record lists the file. An operator adopts or deletes it. */
    UNCLAIMED,
    /** The file has left its array, but its data may be needed. An operator can delete it. */
    KEPT,
    /** The file is removed automatically, as soon as its pool allows it. */
    PENDING_REMOVAL
  }
}
