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
 * has begun, the caller checks the array to its end on this node, which converts the values, and
 * then calls {@link #finish}. An attempt may be abandoned at any point.
 */
public final class ChecksumConversion {
  /** Runs a change while no data is copied, and no other change of the checksums is made. */
  interface Exclusion {
    void run(IoTask change) throws IOException;
  }

  private final ArrayChecksumManager checksums;
  private final ChecksumSubsystem subsystem;
  private final ClusterPort cluster;
  private final MemberSetManager members;
  private final Exclusion exclusion;
  private final long skippedBefore;

  ChecksumConversion(
      ArrayChecksumManager checksums,
      ChecksumSubsystem subsystem,
      ClusterPort cluster,
      MemberSetManager members,
      Exclusion exclusion) {
    this.checksums = checksums;
    this.subsystem = subsystem;
    this.cluster = cluster;
    this.members = members;
    this.exclusion = exclusion;
    this.skippedBefore = checksums.updater().skippedRanges();
  }

  /** Makes all nodes produce combined values. */
  void begin() throws IOException {
    advanceTo(
        ChecksumKind.CONVERTING,
        () -> {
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
          if (hasSkipped()) {
            throw incomplete();
          }
          makeDurable();
        });
  }

  /**
   * Returns whether a check has dropped the values of some range since this attempt was created.
   */
  boolean hasSkipped() {
    return checksums.updater().skippedRanges() != skippedBefore;
  }

  /** Records that all values below the sector are converted. No range may have been skipped. */
  void saveProgress(long sector) throws IOException {
    exclusion.run(() -> {
      checkStillOn();
      makeDurable();
      cluster.exclusively(() -> checksums.writeLabel(subsystem, ChecksumKind.CONVERTING, sector));
    });
  }

  private void makeDurable() throws IOException {
    checksums.damage().save();
    // A page that is still to be stored must not keep its old values after a crash.
    subsystem.table().markReplacedPages();
    subsystem.writer().clearAdoptedMarks(List.of());
  }

  /** Returns whether the array still has the checksums that this attempt converts. */
  boolean isCurrent() {
    return checksums.subsystem().equals(Optional.of(subsystem));
  }

  private void checkStillOn() throws ArrayException {
    if (!isCurrent()) {
      throw ArrayException.failed(
          "the checksums were turned off during the conversion; check their state with mirrorctl detail");
    }
  }

  private static ArrayException incomplete() {
    return ArrayException.failed(
        "the conversion needs all members in sync from its start to its end, so that it can compare them; restore any missing member, wait for its rebuild, and run the command again");
  }

  private void advanceTo(ChecksumKind kind, IoTask preparation) throws IOException {
    exclusion.run(() -> {
      cluster.changeChecksums(
          0,
          () -> {
            checkStillOn();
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
