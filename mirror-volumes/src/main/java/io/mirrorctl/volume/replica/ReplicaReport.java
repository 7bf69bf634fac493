package io.mirrorctl.volume.replica;

import java.time.Duration;
import java.time.Instant;
import java.util.Optional;
import java.util.OptionalInt;

/**
 * What one node knows about one side of a replication.
 *
 * @param isSource whether this site sends the snapshots
 * @param peer the volume that a replica follows, and its site
 * @param snapshot the newest snapshot that a replica has received
 * @param time the time of the data in the last complete transfer
 * @param interval the time between transfers, including any stretching by the source
 * @param percent the progress of a replica's transfer
 * @param cause why transfers fail or are late, as a clause
 * @param lackOfSpace why a promotion would not fit, as a clause
 */
public record ReplicaReport(
    String volume,
    boolean isSource,
    State state,
    Optional<String> peer,
    Optional<String> snapshot,
    Optional<Instant> time,
    Duration interval,
    OptionalInt percent,
    Optional<String> cause,
    Optional<String> lackOfSpace) {

  /** The state of a replication. */
  public enum State {
    /** No transfer has finished since the setup or the last switch. */
    STARTING,
    CURRENT,
    LATE,
    /** The replica has been promoted. */
    PROMOTED,
    /** Both sites have a volume that clients can use. */
    BOTH_PROMOTED,
    /** Received snapshots have no record. */
    LOST
  }
}
