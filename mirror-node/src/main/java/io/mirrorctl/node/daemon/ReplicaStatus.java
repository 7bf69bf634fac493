package io.mirrorctl.node.daemon;

import com.fasterxml.jackson.annotation.JsonIgnoreProperties;
import com.google.common.collect.Comparators;
import io.mirrorctl.core.env.Api;
import java.time.Duration;
import java.time.Instant;
import java.util.Optional;
import java.util.OptionalInt;

/**
 * This site's side of the replication of a volume.
 *
 * @param role {@link #SOURCE} or {@link #REPLICA}
 * @param state {@link #STARTING}, {@link #CURRENT}, {@link #LATE}, {@link #PROMOTED}, {@link
 *     #BOTH_PROMOTED} or {@link #LOST}
 * @param peer the volume that a replica follows, such as {@code db in lab}
 * @param snapshot the newest snapshot that a replica has received
 * @param time the time of the data in the last complete transfer
 * @param interval the time between transfers, which a slow source can stretch
 * @param percent the progress of a replica's current transfer
 * @param cause why transfers fail or are late, as a human-readable clause
 * @param lackOfSpace why a promotion would not fit, as a human-readable clause
 */
@Api
@JsonIgnoreProperties(ignoreUnknown = true)
public record ReplicaStatus(
    String volume,
    String role,
    String state,
    Optional<String> peer,
    Optional<String> snapshot,
    Optional<Instant> time,
    Duration interval,
    OptionalInt percent,
    Optional<String> cause,
    Optional<String> lackOfSpace) {

  /** This site sends the snapshots. */
  public static final String SOURCE = "source";

  /** This site receives the snapshots. */
  public static final String REPLICA = "replica";

  /** No transfer has finished since the setup or the last switch. */
  public static final String STARTING = "starting";

  /** The last complete transfer is recent. */
  public static final String CURRENT = "current";

  /** No transfer has finished for three intervals, and at least 30 minutes. */
  public static final String LATE = "late";

  /** The replica has been promoted. */
  public static final String PROMOTED = "promoted";

  /** Clients can use the volume at both sites, so its data diverges. */
  public static final String BOTH_PROMOTED = "both-promoted";

  /** The site has received snapshots, but the record of its replica is missing or unreadable. */
  public static final String LOST = "lost";

  /** Returns the age of the last complete transfer, unless the replica has been promoted. */
  public Optional<Duration> ageAt(Instant now) {
    return time.filter(_ -> !state.equals(PROMOTED) && !state.equals(BOTH_PROMOTED))
        .map(then -> Comparators.max(Duration.ZERO, Duration.between(then, now)));
  }
}
