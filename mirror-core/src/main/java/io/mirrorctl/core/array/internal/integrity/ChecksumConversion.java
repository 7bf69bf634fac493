package io.mirrorctl.core.array.internal.integrity;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.internal.member.IoTask;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.format.ChecksumKind;
import java.io.IOException;
import java.util.List;
import java.util.Optional;

/**
 * One attempt to convert an array to combined checksums; see docs/protocols/checksums.md. After it
 * has begun, the caller checks the whole array on this node, which converts the values, and then
 * calls {@link #finish}. An attempt may be abandoned at any point.
 */
public final class ChecksumConversion {
  private final ArrayChecksumManager checksums;
  private final ChecksumSubsystem subsystem;
  private final ClusterPort cluster;
  private final MemberSetManager members;
  private final long skippedBefore;

  ChecksumConversion(
      ArrayChecksumManager checksums,
      ChecksumSubsystem subsystem,
      ClusterPort cluster,
      MemberSetManager members) {
    this.checksums = checksums;
    this.subsystem = subsystem;
    this.cluster = cluster;
    this.members = members;
    this.skippedBefore = checksums.updater().skippedRanges();
  }

  /** Makes all nodes produce combined values. */
  void begin() throws IOException {
    advanceTo(
        ChecksumKind.CONVERTING,
        () -> {
          List<String> earlier = cluster.checksumSupport().earlierReleases();
          if (!earlier.isEmpty()) {
            throw ArrayException.failed(
                "the checksums cannot be converted, because an earlier release runs, or last ran, on %s; upgrade and restart every node and pool server, or remove a node that is gone with mirrorctl eject"
                    .formatted(String.join(", ", earlier)));
          }
          if (!subsystem.writer().mayStore()) {
            throw incomplete();
          }
        });
  }

  /**
   * Records that the conversion is complete.
   *
   * @throws ArrayException if the check could not convert some ranges
   */
  public void finish() throws IOException {
    advanceTo(
        ChecksumKind.COMBINED,
        () -> {
          if (checksums.updater().skippedRanges() != skippedBefore) {
            throw incomplete();
          }
          checksums.damage().save();
          // A page that is still to be stored must not keep its old values after a crash.
          subsystem.table().markReplacedPages();
          subsystem.writer().clearAdoptedMarks(List.of());
        });
  }

  private static ArrayException incomplete() {
    return ArrayException.failed(
        "the conversion needs all members in sync from its start to its end, so that it can compare them; restore any missing member, wait for its rebuild, and run the command again");
  }

  private void advanceTo(ChecksumKind kind, IoTask preparation) throws IOException {
    checksums.runExclusively(() -> {
      cluster.changeChecksums(
          0,
          () -> {
            if (!checksums.subsystem().equals(Optional.of(subsystem))) {
              throw ArrayException.failed(
                  "the checksums were turned off during the conversion; check their state with mirrorctl detail");
            }
            members.current().checkDataComplete("have its checksums converted");
            preparation.run();
            checksums.writeLabel(subsystem, kind);
          });
      if (cluster.isShared()) {
        // A node reads the label once per proposal, and a failed disk may have made it read too
        // early.
        cluster.changeChecksums(0, () -> members.change(set -> set));
      }
    });
  }
}
