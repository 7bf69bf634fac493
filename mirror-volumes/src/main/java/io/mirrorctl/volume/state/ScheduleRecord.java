package io.mirrorctl.volume.state;

/**
 * The record of a volume's schedule. Its components are the keys of the stored form, so none may be
 * renamed.
 *
 * @param keep the text of the {@link SnapshotPolicy}
 * @param sinceMillis when the policy was set, in milliseconds since 1970
 */
public record ScheduleRecord(String keep, long sinceMillis) {
  public ScheduleRecord {
    var _ = SnapshotPolicy.parse(keep);
  }

  public SnapshotPolicy policy() {
    return SnapshotPolicy.parse(keep);
  }
}
