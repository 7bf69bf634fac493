package io.mirrorctl.node.daemon;

import static com.google.common.base.Preconditions.checkArgument;
import static java.util.Objects.requireNonNull;

import com.fasterxml.jackson.annotation.JsonIgnoreProperties;
import com.fasterxml.jackson.annotation.JsonTypeName;
import com.google.common.collect.Range;
import io.mirrorctl.core.env.Api;
import io.mirrorctl.volume.replica.Replicas;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.OptionalLong;
import java.util.UUID;

/**
 * A {@link NodeRequest} about a volume's replica at another site; see docs/replicas.md. Nodes of
 * earlier releases reject these requests.
 *
 * @param <A> the type of the node's response
 */
public sealed interface VolumeReplication<A> extends NodeRequest<A> {

  /** Registers the certificate of a volume's grant in place of any earlier one. */
  @JsonTypeName("grant-replica")
  record Grant(
      String array, OutsideClient.Credentials credentials, Optional<OutsideClient.Port> port)
      implements VolumeReplication<Granted> {
    public Grant {
      ArrayNameValidator.check(array);
      requireNonNull(credentials, "no certificate given");
    }
  }

  /** The public part of a grant. */
  @JsonIgnoreProperties(ignoreUnknown = true)
  record Granted(String site, UUID array, List<String> addresses) {}

  /**
   * Makes a name a replica, or changes its settings. Those that are absent keep their values.
   *
   * @param grant the secret from the source, which a new replica needs
   * @param interval the time between transfers, from a minute to a week; by default 15 minutes
   * @param maxBytesPerSecond the limit for the link, which is at least 64 KiB; or 0 for none
   * @param members the number of copies of each snapshot; by default two, if the pools allow that
   * @param force whether a replica may begin to follow another volume, so that its history expires
   */
  @Api
  @JsonTypeName("replicate")
  record Follow(
      String array,
      Optional<String> grant,
      Optional<Duration> interval,
      OptionalLong maxBytesPerSecond,
      OptionalInt members,
      boolean force)
      implements VolumeReplication<Following> {

    public Follow {
      ArrayNameValidator.check(array);
      checkArgument(
          interval.stream().allMatch(Range.closed(Replicas.MIN_INTERVAL, Replicas.MAX_INTERVAL)),
          "the interval must be between 1 minute and 7 days");
      checkArgument(
          maxBytesPerSecond.stream()
              .allMatch(max -> max == 0 || max >= Replicas.MIN_BYTES_PER_SECOND),
          "the limit for the link must be at least 64K per second, or 0 for none");
      checkArgument(
          members.stream().allMatch(count -> count >= 1 && count <= 8),
          "a replica has 1 to 8 copies");
    }

    /** Returns the request that follows the volume of a grant, and changes no setting. */
    public static Follow of(String array, String grant) {
      return new Follow(
          array,
          Optional.of(grant),
          Optional.empty(),
          OptionalLong.empty(),
          OptionalInt.empty(),
          false);
    }

    /** Returns a copy with the given interval. */
    public Follow withInterval(Duration value) {
      return new Follow(array, grant, Optional.of(value), maxBytesPerSecond, members, force);
    }

    /** Returns a copy with the given limit for the link. */
    public Follow withMaxBytesPerSecond(long value) {
      return new Follow(array, grant, interval, OptionalLong.of(value), members, force);
    }

    /** Returns a text without the grant. */
    @Override
    public String toString() {
      return "replicate " + array;
    }
  }

  /**
   * A replica that has been set up.
   *
   * @param firstBytes about how much data the first transfer has, if this site has none of it
   */
  @Api
  @JsonIgnoreProperties(ignoreUnknown = true)
  record Following(ReplicaStatus replica, OptionalLong firstBytes) {}

  /** Starts a transfer, waits for its end, and reports {@link VolumeCopy.Progress}. */
  @JsonTypeName("await-transfer")
  record AwaitTransfer(String array) implements VolumeReplication<ReplicaStatus> {
    public AwaitTransfer {
      ArrayNameValidator.check(array);
    }
  }

  /** Ends this site's part in the replications of a name. */
  @JsonTypeName("forget-replication")
  record End(String array) implements VolumeReplication<NodeRequest.Outcome> {
    public End {
      ArrayNameValidator.check(array);
    }
  }

  /**
   * Makes a replica a volume that admits clients, and reports {@link VolumeCopy.Progress}.
   *
   * @param snapshot the name of a received snapshot to use instead of the newest, without the
   *     volume
   * @param force whether to omit the last transfer, which needs a demoted source. Writes can be
   *     lost
   * @param noUndo whether the data of a demoted volume is discarded instead of kept as a snapshot
   */
  @Api
  @JsonTypeName("promote")
  record Promote(String array, Optional<String> snapshot, boolean force, boolean noUndo)
      implements VolumeReplication<Promoted> {

    public Promote {
      ArrayNameValidator.check(array);
      if (snapshot.isPresent()) {
        var _ = new SnapshotName(array, snapshot.get());
      }
    }

    /** Returns the request for a planned switch, which loses nothing. */
    public static Promote of(String array) {
      return new Promote(array, Optional.empty(), false, false);
    }

    /** Returns a copy that sets whether the source may be unreachable or in use. */
    public Promote withForce(boolean value) {
      return new Promote(array, snapshot, value, noUndo);
    }
  }

  /**
   * A volume that has been promoted.
   *
   * @param snapshot the snapshot whose data it has received, unless it has kept its own
   * @param time the time of that snapshot
   * @param undo the snapshot of the data that it had before
   */
  @Api
  @JsonIgnoreProperties(ignoreUnknown = true)
  record Promoted(
      String volume, Optional<String> snapshot, Optional<Instant> time, Optional<String> undo) {}

  /**
   * Performs the checks of a {@link Demote}, and changes nothing.
   *
   * @param detaching the host on which the caller will detach the volume after pausing its failover
   */
  @JsonTypeName("check-demotion")
  record CheckDemotion(Demote demotion, Optional<String> detaching)
      implements VolumeReplication<NodeRequest.Nothing> {
    public CheckDemotion {
      requireNonNull(demotion, "no demotion given");
    }
  }

  /**
   * Makes a volume that has no client refuse all clients until it is promoted.
   *
   * @param force whether to do so even if no replica is known
   * @param initiatorsStopped whether the iSCSI initiators that did not log out have been stopped
   */
  @Api
  @JsonTypeName("demote")
  record Demote(String array, boolean force, boolean initiatorsStopped)
      implements VolumeReplication<NodeRequest.Nothing> {

    public Demote {
      ArrayNameValidator.check(array);
    }

    /** Returns the request with all options off. */
    public static Demote of(String array) {
      return new Demote(array, false, false);
    }
  }
}
