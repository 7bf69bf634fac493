package io.mirrorctl.volume.state;

import java.util.Optional;

/**
 * The record of a volume that a replica may follow. Its components are the keys of the stored form,
 * so none may be renamed. Its times are milliseconds since 1970.
 *
 * @param intervalMillis the interval that the replica has last announced
 * @param sinceMillis when the grant was issued, or the volume was promoted
 * @param lastMillis the time of the latest snapshot that the replica has confirmed, or 0
 * @param sentMillis roughly when data was last sent
 * @param peerPromoted whether the replica has reported that it is a volume in use
 * @param refusal why this site has ended the transfers
 */
public record SourceRecord(
    long intervalMillis,
    long sinceMillis,
    long lastMillis,
    long sentMillis,
    boolean peerPromoted,
    Optional<String> refusal) {

  public static SourceRecord since(long millis) {
    return new SourceRecord(
        ReplicaRecord.Settings.DEFAULT.intervalMillis(), millis, 0, 0, false, Optional.empty());
  }

  public SourceRecord withTransfer(long interval) {
    return new SourceRecord(interval, sinceMillis, lastMillis, sentMillis, false, Optional.empty());
  }

  public SourceRecord withTimes(long last, long sent) {
    return new SourceRecord(intervalMillis, sinceMillis, last, sent, peerPromoted, refusal);
  }

  public SourceRecord withPeerPromoted(boolean next) {
    return new SourceRecord(intervalMillis, sinceMillis, lastMillis, sentMillis, next, refusal);
  }

  public SourceRecord withRefusal(String next) {
    return new SourceRecord(
        intervalMillis, sinceMillis, lastMillis, sentMillis, peerPromoted, Optional.of(next));
  }
}
