package io.mirrorctl.volume.state;

import static com.google.common.base.Preconditions.checkArgument;
import static java.util.Objects.requireNonNull;

import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.UUID;

/**
 * The record with which a name follows a volume at another site. The components of these records
 * are the keys of the stored form, so none may be renamed.
 *
 * @param series the array UUID of the received snapshots
 */
public record ReplicaRecord(
    Source source, UUID series, Settings settings, Transfers transfers, Handover handover) {

  /**
   * The volume that is followed.
   *
   * @param grant the secret with which the source is reached; empty once the replication has ended
   * @param site the name of its cluster or host
   */
  public record Source(String grant, String site, String volume, UUID array) {

    /** The source of a history whose record was lost. */
    public static final Source NONE = new Source("", "", "", new UUID(0, 0));

    public Source {
      requireNonNull(grant);
      requireNonNull(site);
      requireNonNull(volume);
      requireNonNull(array);
    }

    @Override
    public String toString() {
      return volume + " in " + site;
    }
  }

  /**
   * What the operator has chosen.
   *
   * @param maxBytesPerSecond the limit for the link, or 0
   * @param keep the text of the {@link SnapshotPolicy}
   * @param pools the pools of the snapshots while there is no volume
   */
  public record Settings(
      long intervalMillis, long maxBytesPerSecond, String keep, List<UUID> pools) {

    public static final Settings DEFAULT =
        new Settings(Duration.ofMinutes(15).toMillis(), 0, "hourly=24,daily=7,weekly=4", List.of());

    public Settings {
      checkArgument(!SnapshotPolicy.parse(keep).isOff(), "a replica needs a policy");
      pools = List.copyOf(pools);
    }

    public SnapshotPolicy policy() {
      return SnapshotPolicy.parse(keep);
    }

    public Settings with(SnapshotPolicy policy) {
      return new Settings(intervalMillis, maxBytesPerSecond, policy.toString(), pools);
    }
  }

  /**
   * The state of the transfers.
   *
   * @param number the number of the latest one that has begun
   * @param pending that transfer, unless it has ended
   * @param cycleMillis the shortest interval that the source can sustain
   * @param failure why the latest attempt has failed
   */
  public record Transfers(
      long number, Optional<Pending> pending, long cycleMillis, Optional<String> failure) {

    public static final Transfers NONE = new Transfers(0, Optional.empty(), 0, Optional.empty());

    public Transfers withPending(Optional<Pending> next) {
      return new Transfers(number, next, cycleMillis, failure);
    }

    public Transfers withFailure(Optional<String> next) {
      return new Transfers(number, pending, cycleMillis, next);
    }
  }

  /**
   * A transfer that has begun. Its times are milliseconds since 1970.
   *
   * @param timeMillis a time that is not later than the source's snapshot
   * @param advancedMillis when data was last stored
   */
  public record Pending(long token, UUID pool, long timeMillis, int percent, long advancedMillis) {

    public Pending {
      requireNonNull(pool);
    }
  }

  /**
   * The state of a switch between the sites.
   *
   * @param sinceNumber the latest transfer that had begun when this site's volume was demoted
   * @param sinceMillis when that was, or when the replica was set up
   * @param following whether a demoted volume follows its source
   * @param sourceWritable whether the source has been found in use beside this site's volume
   * @param wantedNumber the transfer for which a command waits
   * @param finalNumber the latest transfer, if the source was demoted before it, and otherwise 0
   */
  public record Handover(
      long sinceNumber,
      long sinceMillis,
      boolean following,
      boolean sourceWritable,
      long wantedNumber,
      long finalNumber) {

    public static Handover since(long number, long millis, boolean following) {
      return new Handover(number, millis, following, false, 0, 0);
    }

    public Handover withSource(boolean isFollowed, boolean isWritable) {
      return new Handover(
          sinceNumber, sinceMillis, isFollowed, isWritable, wantedNumber, finalNumber);
    }

    public Handover withNumbers(long wanted, long last) {
      return new Handover(sinceNumber, sinceMillis, following, sourceWritable, wanted, last);
    }
  }

  public ReplicaRecord {
    requireNonNull(source);
    requireNonNull(series);
    requireNonNull(settings);
    requireNonNull(transfers);
    requireNonNull(handover);
  }

  /** Returns a record for snapshots whose source and settings are unknown. */
  public static ReplicaRecord unknown(UUID series, long sinceNumber) {
    return new ReplicaRecord(
        Source.NONE,
        series,
        Settings.DEFAULT,
        Transfers.NONE,
        Handover.since(sinceNumber, 0, false));
  }

  /** Returns this record without its secret. It still says whose snapshots are kept, and which. */
  public ReplicaRecord ended() {
    return new ReplicaRecord(
        new Source("", source.site(), source.volume(), source.array()),
        series,
        settings,
        Transfers.NONE,
        Handover.since(handover.sinceNumber(), 0, false));
  }

  public boolean hasEnded() {
    return source.grant().isEmpty();
  }

  public ReplicaRecord with(Settings next) {
    return new ReplicaRecord(source, series, next, transfers, handover);
  }

  public ReplicaRecord with(Transfers next) {
    return new ReplicaRecord(source, series, settings, next, handover);
  }

  public ReplicaRecord with(Handover next) {
    return new ReplicaRecord(source, series, settings, transfers, next);
  }
}
