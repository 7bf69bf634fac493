package io.mirrorctl.volume.snapshot;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.common.base.Splitter;
import io.mirrorctl.core.pool.SnapshotId;
import io.mirrorctl.volume.state.SnapshotInfo;
import io.mirrorctl.volume.state.SnapshotPolicy;
import io.mirrorctl.volume.state.SnapshotRecord;
import io.mirrorctl.volume.state.VolumeRecord;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.Set;
import java.util.SplittableRandom;
import java.util.UUID;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

class ScheduleRulesTest {
  private static final UUID ARRAY = new UUID(1, 1);

  /** Returns a snapshot with one letter for each copy: intact, damaged, missing or unavailable. */
  private static SnapshotInfo snapshot(
      String name, Instant time, String copies, SplittableRandom random) {
    var record =
        new SnapshotRecord(
            "v",
            name,
            SnapshotId.newScheduledUuid(random),
            ARRAY,
            SnapshotRecord.State.READY,
            time.toEpochMilli(),
            4096,
            512,
            VolumeRecord.NO_OWNER,
            List.of());
    return new SnapshotInfo(
        record, true, copies.chars().mapToObj(ScheduleRulesTest::copy).toList());
  }

  private static SnapshotInfo.Copy copy(int letter) {
    SnapshotInfo.CopyState state =
        switch (letter) {
          case 'm' -> SnapshotInfo.CopyState.MISSING;
          case 'u' -> SnapshotInfo.CopyState.UNAVAILABLE;
          default -> SnapshotInfo.CopyState.PRESENT;
        };
    return new SnapshotInfo.Copy(
        ARRAY, "h:p", state, "", Optional.empty(), OptionalLong.empty(), letter == 'd');
  }

  /** Applies a policy in every hour of a time span, and returns the names that remain. */
  private static List<String> remaining(String policy, String from, String to) {
    var random = new SplittableRandom(1);
    List<SnapshotInfo> all = new ArrayList<>();
    for (Instant now = Instant.parse(from);
        now.isBefore(Instant.parse(to));
        now = now.plus(Duration.ofHours(1))) {
      var rules = new ScheduleRules(ARRAY, SnapshotPolicy.parse(policy), all, Set.of(), now);
      if (rules.isDue()) {
        all.add(snapshot(rules.nextName(), now, "i", random));
        assertThat(all).hasSizeLessThanOrEqualTo(rules.policy().maxSnapshots());
        List<SnapshotRecord> expired = rules.expired();
        all.removeIf(one -> expired.contains(one.record()));
      }
    }
    return all.stream().map(one -> one.record().name()).toList();
  }

  @Test
  void eachRuleKeepsTheFirstSnapshotOfItsNewestPeriods() {
    assertThat(
            remaining(
                "hourly=2,daily=2,weekly=2,monthly=2",
                "2026-12-18T14:20:00Z",
                "2027-01-07T06:00:00Z"))
        .containsExactly(
            "auto-20261218T1400Z",
            "auto-20261228T0000Z",
            "auto-20270101T0000Z",
            "auto-20270104T0000Z",
            "auto-20270106T0000Z",
            "auto-20270107T0000Z",
            "auto-20270107T0400Z",
            "auto-20270107T0500Z");
  }

  @Test
  void aMonthThatBeginsWithinAWeekGetsItsOwnSnapshot() {
    assertThat(remaining("weekly=1,monthly=1", "2026-12-27T23:59:59Z", "2027-01-03T00:00:00Z"))
        .containsExactly("auto-20261228T0000Z", "auto-20270101T0000Z");
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "",
        "24",
        "daily",
        "daily=",
        "daily=0",
        "daily=-1",
        "daily=1,",
        "daily=1,daily=2",
        "off,daily=1",
        "yearly=1",
        "daily=1800",
        "daily=99999999999"
      })
  void aBadPolicyIsRefused(String text) {
    assertThatThrownBy(() -> SnapshotPolicy.parse(text))
        .isExactlyInstanceOf(IllegalArgumentException.class);
  }

  @Test
  void theMarkOfScheduledSnapshotsIsStable() {
    assertThat(SnapshotId.isScheduled(UUID.fromString("12345678-0000-0000-a070-5c4ed01ed5a9")))
        .isTrue();
    assertThat(SnapshotId.isScheduled(UUID.fromString("12345678-0000-0000-a070-5c4ed01ed5a8")))
        .isFalse();
  }

  @ParameterizedTest
  @CsvSource({
    "hourly=2, ii ii ii, 0",
    "hourly=2, ii di ii, 0",
    "hourly=2, ii dd ii, ''",
    "hourly=2, ii dm ii, ''",
    "hourly=2, ii dd dd ii, 1",
    "hourly=2, ii dd dd dd, 1",
    "hourly=2, dd ii ii, 0",
    "hourly=2, du ii ii, ''",
    "daily=1, dd ii ii, 2"
  })
  void aDamagedSnapshotDisplacesNoIntactOne(String policy, String hours, String expired) {
    var random = new SplittableRandom(1);
    List<SnapshotInfo> all = new ArrayList<>();
    Instant now = Instant.EPOCH;
    for (String copies : Splitter.on(' ').split(hours)) {
      now = now.plus(Duration.ofHours(1));
      all.add(snapshot(Integer.toString(all.size()), now, copies, random));
    }

    assertThat(new ScheduleRules(ARRAY, SnapshotPolicy.parse(policy), all, Set.of(), now).expired())
        .extracting(SnapshotRecord::name)
        .containsExactlyElementsOf(Splitter.on(' ').omitEmptyStrings().split(expired));
  }

  @ParameterizedTest
  @CsvSource({"dd, true", "dm, true", "di, false", "du, false"})
  void aSnapshotWithoutAnIntactCopyIsRepeatedUnderAnotherName(String copies, boolean repeated) {
    String name = "auto-19700101T0000Z";
    SnapshotInfo first = snapshot(name, Instant.EPOCH, copies, new SplittableRandom(1));
    var rules =
        new ScheduleRules(
            ARRAY, SnapshotPolicy.parse("daily=1"), List.of(first), Set.of(), Instant.EPOCH);

    assertThat(rules.isDue()).isEqualTo(repeated);
    assertThat(rules.nextName()).isEqualTo(repeated ? name + "-2" : name);
  }
}
