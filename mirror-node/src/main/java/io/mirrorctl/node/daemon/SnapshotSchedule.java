package io.mirrorctl.node.daemon;

import com.fasterxml.jackson.annotation.JsonIgnoreProperties;
import io.mirrorctl.core.env.Api;
import java.time.Instant;
import java.util.Optional;

/**
 * The schedule by which the snapshots of a volume are taken and deleted automatically.
 *
 * @param keep the policy, such as {@code hourly=24,daily=7} or {@code off}, unless it was lost
 * @param state {@link #ACTIVE}, {@link #MISSED}, {@link #OFF} or {@link #LOST}
 * @param due when the next snapshot is or was due, if any is
 * @param failure why that snapshot has not been taken, if this node has tried to take it
 */
@Api
@JsonIgnoreProperties(ignoreUnknown = true)
public record SnapshotSchedule(
    String volume,
    Optional<String> keep,
    String state,
    Optional<Instant> due,
    Optional<String> failure) {
  /** The policy is in force. */
  public static final String ACTIVE = "active";

  /** The policy is in force, but the snapshot that is due has failed or is overdue. */
  public static final String MISSED = "missed";

  /** An operator has turned the schedule off. */
  public static final String OFF = "off";

  /** The volume has scheduled snapshots, but the record of its policy is missing or unreadable. */
  public static final String LOST = "lost";
}
