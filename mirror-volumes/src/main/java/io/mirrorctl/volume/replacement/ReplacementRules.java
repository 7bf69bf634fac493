package io.mirrorctl.volume.replacement;

import io.mirrorctl.core.readd.DiskFailureCause;
import io.mirrorctl.volume.state.MemberView;
import io.mirrorctl.volume.state.VolumeFile;
import io.mirrorctl.volume.state.VolumeHost;
import io.mirrorctl.volume.state.VolumeRecord;
import io.mirrorctl.volume.state.VolumeRecord.Copy;
import io.mirrorctl.volume.state.VolumeRecord.Reason;
import io.mirrorctl.volume.state.VolumeRecord.Trash;
import io.mirrorctl.volume.state.VolumeReport.Wait;
import io.mirrorctl.volume.state.VolumeReport.WaitKind;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.function.BiPredicate;
import java.util.function.Function;
import java.util.function.Predicate;
import java.util.stream.Stream;

/**
 * Decides which copies of a running volume are replaced and which are discarded. All methods are
 * pure functions of the record and the members.
 *
 * <p>A member that an operator has failed or excluded is neither replaced nor discarded, and a
 * member whose failure has no recorded cause is not replaced. Once its pool has been replaced, any
 * member is replaced without a delay.
 *
 * @param drainedPools the pools whose members are moved without a delay
 * @param isReplaced whether a pool has been {@linkplain VolumeHost#isReplaced replaced}
 * @param replaceAfter how long a member may be lost, or empty if none is replaced automatically
 * @param lostFor the time for which a file has been out of use
 * @param isOverdue whether an attempt to replace a file has failed since it was lost
 * @param isWorthResuming whether discarding an attempt would neither free its space nor let another
 *     pool take the copy
 */
public record ReplacementRules(
    MemberView members,
    Set<UUID> drainedPools,
    Predicate<UUID> isReplaced,
    Optional<Duration> replaceAfter,
    Function<VolumeFile, Duration> lostFor,
    Predicate<VolumeFile> isOverdue,
    BiPredicate<VolumeRecord, Copy> isWorthResuming) {
  /** The time that a node has to record why a member was absent when the array started. */
  private static final Duration RECORDING_TIME = Duration.ofSeconds(5);

  /** The next step towards full redundancy outside the drained pools. */
  sealed interface Step {
    /** Records a new file that replaces the given one, and adds it to the array. */
    record Replace(VolumeFile old) implements Step {}

    /** Adds a file that is recorded but has not joined the array yet. */
    record Join(Copy copy) implements Step {}
  }

  /**
   * Returns whether a volume has exactly the members that its record lists, all of them in sync.
   */
  public boolean isSettled(VolumeRecord record) {
    return record.sizeBytes() == members.sizeBytes()
        && !members.status().degraded()
        && record.files().size() == members.status().members().size()
        && record.files().stream()
            .allMatch(copy ->
                copy.equals(Copy.of(copy.file()))
                    && members.isInSync(copy.file())
                    && !drainedPools.contains(copy.file().pool()));
  }

  /** Returns the record with the outcome of all finished changes of the members. */
  VolumeRecord updated(VolumeRecord record) {
    VolumeRecord next = record.withSize(Math.max(record.sizeBytes(), members.sizeBytes()));
    for (Trash entry : record.trash()) {
      if (members.isInUse(entry.file())
          || (members.isSpare(entry.file()) && entry.reason() != Reason.REPLACED)) {
        next = next.plus(Copy.of(entry.file()).withReplaces(predecessor(next, entry.file())));
      }
    }
    for (Copy copy : record.files()) {
      Optional<VolumeFile> open =
          copy.formerFile().filter(file -> members.member(file).isPresent());
      next =
          open.isPresent()
              ? next.without(copy.file()).plus(Copy.of(open.get()))
              : next.withCopy(copy.file(), entry -> entry.withExcluded(isExcluded(entry)));
    }
    for (Copy copy : next.files()) {
      if (next.copy(copy.file()).flatMap(Copy::replaces).isPresent()) {
        next = withOutcome(next, copy);
      }
    }
    for (Copy copy : next.files()) {
      if (!members.status().degraded()
          && (members.member(copy.file()).isEmpty() || isGone(copy))
          && (copy.replaces().isEmpty() || copy.excluded())) {
        next = next.withTrash(copy.file(), Reason.KEPT);
      }
    }
    return next;
  }

  /** Returns whether a lost copy cannot return, because its pool has been replaced. */
  private boolean isGone(Copy copy) {
    VolumeFile file = copy.file();
    return !file.marksVacancy()
        && !members.isInUse(file)
        && !members.isSpare(file)
        && isReplaced.test(file.pool());
  }

  /** A copy in a replaced pool counts too, so that it is kept if its disk is adopted later. */
  private boolean isExcluded(Copy copy) {
    return !members.isInUse(copy.file())
        && (copy.excluded()
            || (copy.replaces().isEmpty() && isGone(copy))
            || members
                .cause(copy.file())
                .filter(cause -> cause.isCommand() || cause == DiskFailureCause.EXCLUDED)
                .isPresent());
  }

  /** Ends a replacement that has succeeded, has failed or has become needless. */
  private VolumeRecord withOutcome(VolumeRecord record, Copy fresh) {
    VolumeFile file = fresh.file();
    Optional<Copy> old = fresh.replaces().flatMap(record::copy);
    if (old.isEmpty() || hasFinished(record, file)) {
      // The old member can return to the role of another lost one.
      return old.flatMap(copy ->
              members.isInUse(copy.file()) ? displaced(record, file).flatMap(record::copy) : old)
          .filter(copy -> !copy.excluded() || isGone(copy))
          .map(copy ->
              record.withTrash(copy.file(), copy.excluded() ? Reason.KEPT : Reason.REPLACED))
          .orElseGet(() -> record.withCopy(file, copy -> copy.withReplaces(Optional.empty())));
    }
    if (members.isInUse(file)
        || fresh.excluded()
        || (members.isSpare(file) && members.hasVacantRole())) {
      return record;
    }
    boolean isNeeded =
        members.isInUse(old.get().file())
            ? isUnjoined(file) && drainedPools.contains(old.get().file().pool())
            : members.hasVacantRole()
                && (!old.get().excluded() || isGone(old.get()))
                && (members.ranOutOfSpace(file)
                    ? isWorthResuming.test(record, fresh)
                    : !isDue(fresh))
                && !isStranded(file);
    return isNeeded ? record : withoutAttempt(record, file);
  }

  /** A command can move a new file on before its own replacement is recorded as finished. */
  private boolean hasFinished(VolumeRecord record, VolumeFile fresh) {
    return Stream.iterate(
            Optional.of(fresh),
            Optional::isPresent,
            file -> file.flatMap(record::replacementOf).map(Copy::file))
        .limit(record.files().size())
        .flatMap(Optional::stream)
        .anyMatch(members::isInSync);
  }

  /**
   * Returns the member that a discarded file replaces after all, because a takeover has completed
   * the change that added the file.
   */
  private Optional<VolumeFile> predecessor(VolumeRecord record, VolumeFile revived) {
    return record.memberFiles().stream()
        .filter(file -> record.replacementOf(file).isEmpty() && members.isMoved(file, revived))
        .findFirst()
        .or(() -> displaced(record, revived));
  }

  /** Returns the lost member that a file in use has left without a role and a replacement. */
  private Optional<VolumeFile> displaced(VolumeRecord record, VolumeFile successor) {
    if (members.hasVacantRole() || !members.isInUse(successor)) {
      return Optional.empty();
    }
    return record.files().stream()
        .filter(
            copy -> copy.replaces().isEmpty() && copy.formerName().isEmpty() && !isExcluded(copy))
        .map(Copy::file)
        .filter(file ->
            !members.isInUse(file)
                && !members.isSpare(file)
                && record.replacementOf(file).isEmpty())
        .findFirst();
  }

  /** Returns whether an interruption has left a new file as a member that is never re-added. */
  private boolean isStranded(VolumeFile file) {
    return !isUnjoined(file) && lacksCause(file) && hasHadRecordingTime(file);
  }

  private boolean lacksCause(VolumeFile file) {
    DiskFailureCause cause = members.cause(file).orElse(DiskFailureCause.UNKNOWN);
    return !file.marksVacancy()
        && !members.isInUse(file)
        && !members.isSpare(file)
        && (cause == DiskFailureCause.UNKNOWN || cause == DiskFailureCause.REPLACED);
  }

  private boolean hasHadRecordingTime(VolumeFile file) {
    return lostFor.apply(file).compareTo(RECORDING_TIME) >= 0;
  }

  /**
   * Gives up a replacement. If the array was complete in the meantime, it no longer records why the
   * old member failed. A vacancy then takes that member's place, so that another attempt follows.
   */
  VolumeRecord withoutAttempt(VolumeRecord record, VolumeFile fresh) {
    VolumeRecord next = record.withTrash(fresh, Reason.REPLACED);
    Optional<VolumeFile> old =
        record
            .copy(fresh)
            .flatMap(Copy::replaces)
            .flatMap(record::copy)
            .filter(copy -> !copy.excluded() && lacksCause(copy.file()))
            .map(Copy::file);
    if (old.isEmpty()) {
      return next;
    }
    return hasHadRecordingTime(old.get())
        ? next.withTrash(old.get(), Reason.REPLACED).plus(Copy.of(old.get().vacancy()))
        : record;
  }

  /** Returns whether nothing shows that a file has ever been a member. */
  private boolean isUnjoined(VolumeFile file) {
    return members.member(file).isEmpty() && members.cause(file).isEmpty();
  }

  /** Returns whether the failure of a copy is of a kind that allows an automatic replacement. */
  boolean isReplaceable(Copy copy) {
    if (copy.file().marksVacancy() || isGone(copy)) {
      return true;
    }
    return !isExcluded(copy)
        && !members.isInUse(copy.file())
        && members
            .cause(copy.file())
            .filter(cause ->
                cause.isTransient()
                    || cause == DiskFailureCause.FLAPPING
                    || cause == DiskFailureCause.DISK_ERROR)
            .isPresent();
  }

  /** Returns the time until a lost copy is replaced, or empty if an operator must act. */
  private Optional<Duration> remaining(Copy copy) {
    if (!isReplaceable(copy)) {
      return Optional.empty();
    }
    if (copy.file().marksVacancy() || isGone(copy) || drainedPools.contains(copy.file().pool())) {
      return Optional.of(Duration.ZERO);
    }
    boolean isDefective = members.cause(copy.file()).orElseThrow() == DiskFailureCause.DISK_ERROR;
    return replaceAfter.map(delay -> {
      Duration left = delay.minus(lostFor.apply(copy.file()));
      return isDefective || isOverdue.test(copy.file()) || left.isNegative() ? Duration.ZERO : left;
    });
  }

  private boolean isDue(Copy copy) {
    return remaining(copy).filter(Duration::isZero).isPresent();
  }

  /** Returns the copies that are to be replaced now: first the lost ones, then those that move. */
  public List<VolumeFile> due(VolumeRecord record) {
    List<Copy> candidates =
        record.files().stream()
            .filter(
                copy -> copy.replaces().isEmpty() && record.replacementOf(copy.file()).isEmpty())
            .toList();
    return Stream.concat(
            candidates.stream().filter(copy -> members.hasVacantRole() && isDue(copy)),
            candidates.stream()
                .filter(copy ->
                    members.isInSync(copy.file()) && drainedPools.contains(copy.file().pool())))
        .map(Copy::file)
        .toList();
  }

  /** Returns the possible steps for an {@linkplain #updated updated} record, the best one first. */
  List<Step> steps(VolumeRecord record) {
    if (members.isRebuilding() || !members.hasSource()) {
      return List.of();
    }
    return record.files().stream()
        .filter(copy -> copy.replaces().isPresent() && !copy.excluded() && isUnjoined(copy.file()))
        .findFirst()
        .map(copy -> List.<Step>of(new Step.Join(copy)))
        .orElseGet(() -> due(record).stream().<Step>map(Step.Replace::new).toList());
  }

  /** Returns what the copies that are not {@linkplain #due due} are waiting for. */
  public List<Wait> waits(VolumeRecord record) {
    List<Wait> waits = new ArrayList<>();
    for (Copy copy : record.files()) {
      VolumeFile file = copy.file();
      if (members.isInSync(file) || record.replacementOf(file).isPresent()) {
        continue;
      }
      if (copy.replaces().isPresent()
          && !copy.excluded()
          && (members.isInUse(file) || members.isSpare(file) || lacksCause(file))) {
        waits.add(Wait.of(WaitKind.REBUILDING, file, "a new copy is being rebuilt"));
      } else if (copy.replaces().isPresent() && !copy.excluded() && members.ranOutOfSpace(file)) {
        waits.add(
            Wait.of(WaitKind.NO_ELIGIBLE_POOL, file, "the new copy waits for space in its pool"));
      } else if (members.isSpare(file)) {
        if (drainedPools.contains(file.pool())) {
          waits.add(Wait.of(WaitKind.OPERATOR_NEEDED, file, "a spare is not moved automatically"));
        }
      } else if (!members.isInUse(file) && members.hasVacantRole() && !isDue(copy)) {
        Optional<Duration> remaining = remaining(copy);
        waits.add(
            new Wait(
                remaining.isPresent() ? WaitKind.REPLACEMENT_DUE : WaitKind.OPERATOR_NEEDED,
                Optional.of(file),
                remaining,
                remaining.isEmpty() && isReplaceable(copy)
                    ? "replace-after is off"
                    : causeOf(copy)));
      }
    }
    return waits;
  }

  private String causeOf(Copy copy) {
    DiskFailureCause cause = members.cause(copy.file()).orElse(DiskFailureCause.UNKNOWN);
    return (copy.excluded() && !cause.isCommand() ? DiskFailureCause.EXCLUDED : cause)
        .description();
  }
}
